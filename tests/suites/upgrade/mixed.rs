//! Tests a cluster in which some hosts run the released ("old") version and the others the current ("new") version.
//! Each host leads one room, and clients use each room through both an old and a new gateway.

use anyhow::{Context, Result, ensure};
use conclave_client::{Client, ClientError, EventStream, Session, StreamRequest};
use conclave_proto::methods::{Call, METHODS};
use conclave_proto::v1::{self, ErrorReason};
use conclave_tests::cluster::Cluster;
use conclave_tests::site::Site;
use conclave_types::FeatureLevel;
use conclave_workload::patience::eventually;

use crate::upgrade::{HOSTS, REPLICATED_WITHIN, Release, commit, every_method, level, state};

/// Checks that a cluster of old and new hosts serves the methods of the released version, and refuses newer methods.
/// The first `old` hosts run the `released` binary.
pub async fn serve(site: &mut Site, released: &Release, old: usize) -> Result<()> {
    site.wait_until_replicated(REPLICATED_WITHIN).await?;
    let cluster = site.cluster();
    let token = cluster.token("writer").await?;
    let old_gateway = cluster.start_extra_gateway_with_binary(&released.binary)?;
    let new_client = connect(&cluster.address(), &token).await?;
    let old_client = connect(&old_gateway.address, &token).await?;
    let mut old_hosts = Vec::new();
    for host in 0..old {
        let record = cluster.fetch_host_status_record(host).await?;
        old_hosts.push(record["node"].as_str().context("the host has no node id")?.to_owned());
    }
    old_hosts.sort_unstable();
    let old_hosts = old_hosts.join(",");

    for leader in 0..HOSTS {
        // Make the host a leader if it leads no shard. On a busy machine, a host can start too late to win any of the
        // first elections.
        if room_name_led_by_host(site.cluster(), leader, "probe").await.is_err() {
            site.make_leader(leader, "probe").await?;
        }
        let cluster = site.cluster();
        for (gateway, client) in [("new", &new_client), ("old", &old_client)] {
            let room = room_name_led_by_host(cluster, leader, gateway).await?;
            let served = every_method::call_all_released_methods(client, &room).await;
            served.with_context(|| format!("host {leader} leads, {old} hosts are old, the gateway is {gateway}"))?;
            let room = room_name_led_by_host(cluster, leader, &format!("state-{gateway}")).await?;
            client.create_room(v1::CreateRoomRequest { name: room.clone(), ..Default::default() }).await?;
            state::check_state_works(client, &room).await.context(room.clone())?;
            commit::check_commit_works(client, &room).await.context(room)?;
        }
        let room = room_name_led_by_host(cluster, leader, "refusing").await?;
        new_client.create_room(v1::CreateRoomRequest { name: room.clone(), ..Default::default() }).await?;
        let mut refusals = call_methods_added_after_release(&new_client, &room, released.level).await;
        refusals.extend(try_newly_added_streaming_methods(&new_client, &room, released.level).await);
        refusals.extend(send_frames_old_release_lacks(&new_client, &room, released.level).await?);
        let bundle = new_client.stream(v1::CallBundleRequest::default()).await;
        refusals.push((v1::CallBundleRequest::METHOD.name, bundle.err().map(Into::into)));
        let watch = new_client.stream(v1::WatchRoomsRequest::default()).await;
        refusals.push((v1::WatchRoomsRequest::METHOD.name, watch.err().map(Into::into)));
        for method in METHODS.iter().filter(|method| method.feature_level > released.level) {
            ensure!(refusals.iter().any(|(name, _)| *name == method.name), "{} was not tried", method.name);
        }
        refusals.into_iter().try_for_each(|refusal| check(refusal, &old_hosts))?;
        // Also send the new kinds of frames through an old gateway, which does not check them and forwards them to the
        // leader. If the leader runs the new version, it must refuse the frames itself. Unlike a new gateway's error,
        // the leader's error does not list the hosts that run the old version.
        if leader >= old {
            send_frames_old_release_lacks(&old_client, &room, released.level)
                .await?
                .into_iter()
                .try_for_each(|refusal| check(refusal, ""))?;
        }
    }
    // Check that every follower, old or new, has applied all entries, and that none has stopped.
    site.wait_until_replicated(REPLICATED_WITHIN).await?;
    ensure!(level(site).await? == released.level, "the level has risen beside old hosts");
    let panics = site.cluster().panics();
    ensure!(panics.is_empty(), "{panics:?}");
    Ok(())
}

/// Connects to the gateway at `address`, retrying until the gateway answers a request.
pub async fn connect(address: &str, token: &str) -> Result<Client> {
    eventually("a gateway", async || {
        let client = Client::connect(address, token).await?;
        client.list_rooms(v1::ListRoomsRequest::default()).await?;
        Ok(client)
    })
    .await
}

/// Returns the name of a room that does not exist yet, in a shard that this host leads.
async fn room_name_led_by_host(cluster: &Cluster, host: usize, prefix: &str) -> Result<String> {
    for number in 0..200 {
        let room = format!("{prefix}-{host}-{number}");
        if cluster.leader_of(&room).await? == host {
            return Ok(format!("rooms/{room}"));
        }
    }
    anyhow::bail!("host {host} leads no shard")
}

/// The name of a new method that the previous release of Conclave lacks, and the error that a call of the method
/// returned.
type Refusal = (&'static str, Option<ClientError>);

fn check((method, error): Refusal, old_hosts: &str) -> Result<()> {
    let error = error.with_context(|| format!("{method} is served beside old hosts"))?;
    ensure!(error.reason == Some(ErrorReason::NotYetAvailable), "{method}: {error}");
    ensure!(error.metadata["method"] == method && error.metadata["old_hosts"] == old_hosts, "{method}: {error:?}");
    Ok(())
}

/// Returns a minimal request for a method that was added after `level`, or `None` for an older method.
/// The request sets only its resource name.
fn minimal_request_if_method_is_new<R: Call>(room: &str, level: FeatureLevel) -> Option<R> {
    // Use a resource name that is valid for the method's service. An invalid name would be refused before the feature
    // level is checked.
    let resource = match R::METHOD.path {
        path if path.contains("QueueService") => format!("{room}/queues/jobs"),
        path if path.contains("StreamService") && path.ends_with("Stream") => format!("{room}/streams/answer"),
        path if path.contains("Document") => format!("{room}/documents/notes"),
        path if path.contains("StateService") && path.ends_with("Entry") => format!("{room}/state/game/phase"),
        _ => room.to_owned(),
    };
    let mut bytes = Vec::new();
    prost::encoding::string::encode(1, &resource, &mut bytes);
    (R::METHOD.feature_level > level).then(|| R::decode(&bytes[..]).expect("field 1 is a string"))
}

macro_rules! calls {
    ($($method:ident($request:ident) -> $response:ident;)*) => {
        async fn call_methods_added_after_release(client: &Client, room: &str, level: FeatureLevel) -> Vec<Refusal> {
            let mut refusals = Vec::new();
            $(if let Some(request) = minimal_request_if_method_is_new::<v1::$request>(room, level) {
                refusals.push((v1::$request::METHOD.name, client.call(request).await.err()));
            })*
            refusals
        }
    };
}

conclave_proto::for_each_unary!(calls);

macro_rules! streams {
    ($($method:ident($request:ident) -> $element:ident in $module:ident;)*) => {
        async fn try_newly_added_streaming_methods(client: &Client, room: &str, level: FeatureLevel) -> Vec<Refusal> {
            let mut refusals = Vec::new();
            $(if let Some(request) = minimal_request_if_method_is_new::<v1::$request>(room, level) {
                refusals.push(open_stream(client, request).await);
            })*
            refusals
        }
    };
}

conclave_proto::for_each_stream!(streams);

async fn open_stream<R: StreamRequest>(client: &Client, request: R) -> Refusal {
    (R::METHOD.name, EventStream::open(client, request).await.err())
}

macro_rules! frames {
    ($($variant:ident: $method:ident($request:ident) -> $response:ident;)*) => {
        async fn send_frames_old_release_lacks(client: &Client, room: &str, level: FeatureLevel) -> Result<Vec<Refusal>> {
            let (session, mut refusals) = (Session::open(client, room).await?, Vec::new());
            $(if let Some(request) = minimal_request_if_method_is_new::<v1::$request>(room, level) {
                refusals.push((v1::$request::METHOD.name, session.call(request).await.err()));
            })*
            let request = v1::GetRoomRequest { name: room.to_owned(), ..Default::default() };
            session.get_room(request).await.context("the session after its refused frames")?;
            ensure!(session.resumes() == 0, "a refused frame has ended the session's stream");
            Ok(refusals)
        }
    };
}

conclave_proto::for_each_frame!(frames);
