//! Tests a room's key-value state through `StateService`.

mod conditions;
mod expiry;
mod history;
mod limits;
mod listing;
mod methods;
mod ranges;
pub mod requests;
mod retries;
mod room_topic;
mod scopes;
mod snapshots;
pub mod watcher;
mod watching;

use bytes::Bytes;
use conclave_auth::{Claims, GrantedPath, PathRights, Rights};
use conclave_proto::methods::Framed;
use conclave_proto::status::metadata_of;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::FeatureLevel;
use tonic::Status;

use crate::calls::{Caller, Stream, reason};
use crate::cluster::{Cluster, ClusterConfig, ONE_HOST, eventually};

const LAB: &str = "rooms/lab";

/// Starts one host, waits until it reaches the latest feature level, and creates the room [`LAB`].
pub async fn start_host_with_lab_room() -> (Cluster, Caller) {
    start_cluster_with_lab_room(ONE_HOST).await
}

pub async fn start_cluster_with_lab_room(config: ClusterConfig) -> (Cluster, Caller) {
    let hosts = config.hosts;
    let cluster = Cluster::start(config).await;
    for host in 0..hosts {
        wait_for_latest_feature_level(&cluster, host).await;
    }
    let (_, _, ada) = cluster.with_room("lab", "ada").await;
    (cluster, ada)
}

async fn wait_for_latest_feature_level(cluster: &Cluster, host: usize) {
    let is_latest = || cluster.table_of(host).is_some_and(|table| table.feature_level == FeatureLevel::LATEST);
    eventually("the latest feature level", is_latest).await;
}

/// Returns a caller whose only permission is `state` for these keys. A trailing `*` makes a key a prefix.
pub async fn caller_limited_to_state_keys(cluster: &Cluster, writable: &[&str], read_only: &[&str]) -> Caller {
    let writable = writable.iter().map(|key| GrantedPath { pattern: (*key).into(), read_only: false });
    let read_only = read_only.iter().map(|key| GrantedPath { pattern: (*key).into(), read_only: true });
    let rights = Rights { state: PathRights::Paths(writable.chain(read_only).collect()), ..Rights::default() };
    cluster.caller_at_leader("lab", "bob").await.claiming(Claims { rights, ..cluster.claims("bob") })
}

/// The request of a unary method of `StateService`.
trait UnaryStateRequest: Framed {
    async fn send(self, caller: &Caller) -> Result<Self::Response, Status>;
}

macro_rules! state_requests {
    ($($method:ident($request:ident);)*) => {$(
        impl UnaryStateRequest for v1::$request {
            async fn send(self, caller: &Caller) -> Result<Self::Response, Status> {
                Ok(caller.state().$method(caller.request(self)).await?.into_inner())
            }
        }
    )*};
}

state_requests! {
    put_entry(PutEntryRequest);
    add_to_entry(AddToEntryRequest);
    delete_entry(DeleteEntryRequest);
    get_entry(GetEntryRequest);
    list_entries(ListEntriesRequest);
    list_entry_changes(ListEntryChangesRequest);
    request_progress(RequestProgressRequest);
    describe_state(DescribeStateRequest);
    update_state_limits(UpdateStateLimitsRequest);
}

/// Sends a request as a session frame, and returns its response.
pub async fn send_frame<R: Framed>(session: &mut Stream, sequence: u64, request: R) -> R::Response {
    session.ask(sequence, request.into_body());
    let reply = session.reply(sequence).await;
    R::response_of(reply.clone()).unwrap_or_else(|| panic!("{} was answered with {reply:?}", R::METHOD.name))
}

/// Puts a value, and returns the entry's new revision.
pub async fn write(caller: &Caller, key: &str, value: impl Into<Bytes>) -> u64 {
    requests::put(key, value).send(caller).await.unwrap().revision
}

/// Puts the same value under each key in turn, and returns the revisions.
async fn write_value_to_each_key(
    caller: &Caller,
    keys: impl IntoIterator<Item: AsRef<str>>,
    value: impl Into<Bytes>,
) -> Vec<u64> {
    let (value, mut revisions) = (value.into(), Vec::new());
    for key in keys {
        revisions.push(write(caller, key.as_ref(), value.clone()).await);
    }
    revisions
}

/// Returns the entry of a key, or `None` if it is absent.
pub async fn read(caller: &Caller, key: &str) -> Option<v1::Entry> {
    match requests::get(key).send(caller).await {
        Ok(response) => Some(response.entry.expect("an entry that was found")),
        Err(status) if reason(&status) == ErrorReason::EntryNotFound => None,
        Err(status) => panic!("{status:?}"),
    }
}

/// Lowers the number of changes that the room keeps.
async fn set_max_stored_changes(caller: &Caller, max_changes: u64) {
    requests::update_limits(v1::StateLimits { max_changes, ..Default::default() }).send(caller).await.unwrap();
}

/// Asserts that a call failed for this reason, and that its error has this value under the metadata key.
#[track_caller]
pub fn assert_refused<T>(result: Result<T, Status>, expected: ErrorReason, key: &str, value: impl ToString) {
    let Err(status) = result else { panic!("the call succeeded instead of failing with {expected:?}") };
    assert_eq!((reason(&status), metadata_of(&status).remove(key)), (expected, Some(value.to_string())), "{status:?}");
}

fn keys_of(entries: &[v1::Entry]) -> Vec<&str> {
    entries.iter().map(|entry| entry.key.as_str()).collect()
}

fn revisions_of(events: &[v1::Event]) -> Vec<u64> {
    events.iter().map(|event| event.revision).collect()
}

#[track_caller]
fn expect_entry_change_in_event(event: &v1::Event) -> &v1::EntryChange {
    match &event.kind {
        Some(v1::event::Kind::EntryChange(change)) => change,
        other => panic!("expected a change of an entry, got {other:?}"),
    }
}

fn kinds_and_keys_of(events: &[v1::Event]) -> Vec<(v1::entry_change::Kind, &str)> {
    events.iter().map(expect_entry_change_in_event).map(|change| (change.kind(), change.key.as_str())).collect()
}
