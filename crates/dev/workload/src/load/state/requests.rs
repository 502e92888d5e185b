//! Sends requests for a room's key-value state, as unary calls or as session frames, and records them in the history.

use conclave_client::{ClientError, FromResponse};
use conclave_proto::methods::Framed;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::entry_condition::Kind;
use conclave_proto::v1::{
    AddToEntryRequest, DeleteEntryRequest, EntryCondition, ErrorReason, GetEntryRequest, ListEntriesRequest,
    PutEntryRequest,
};
use tonic::Code;

use super::records;
use crate::history::{Answer, Call, EntryAction, EntryWrite};
use crate::load::actor::{Actor, Attached};
use crate::load::reply::{CallResult, revision_from_error};

/// The revision that a successful request returned, and the rest of its reply as the history records it.
type Reply = (u64, Answer);

/// The way in which a request is sent: through a session, or as a unary call.
#[derive(Clone, Copy)]
pub enum Route<'a> {
    Session(&'a Attached),
    /// A unary call, which is sent again if the cluster was unavailable.
    Call,
    /// A unary call that is also sent again after a success, as if its response had been lost.
    RepeatedCall,
}

/// Writes an entry. `number` must differ from that of every other write; a unary call uses it as its request id.
pub async fn write(actor: &Actor, route: Route<'_>, write: EntryWrite, number: i64) -> CallResult<Reply> {
    let (name, action, ttl) = (entry_name(actor, &write.key), write.action, write.ttl_ms.map(duration_of_ms));
    let request_id = if matches!(route, Route::Session(_)) { String::new() } else { format!("state-{number}") };
    let kind =
        write.if_revision.map(|revision| if revision == 0 { Kind::Absent(true) } else { Kind::Revision(revision) });
    let condition = kind.map(|kind| EntryCondition { kind: Some(kind) });
    let request = async move {
        match action {
            EntryAction::Put(value) => {
                let value = value.to_string().into();
                let request = PutEntryRequest { name, value, ttl, condition, request_id, ..Default::default() };
                send(actor, route, request).await.map(|put| (put.revision, Answer::Done))
            }
            EntryAction::Add(delta) => {
                let request = AddToEntryRequest { name, delta, ttl, condition, request_id, ..Default::default() };
                send(actor, route, request).await.map(|added| (added.revision, Answer::Added { sum: added.sum }))
            }
            EntryAction::Delete => {
                let request = DeleteEntryRequest { name, condition, request_id, ..Default::default() };
                let response = send(actor, route, request).await;
                response.map(|response| (response.revision, Answer::Deleted { existed: response.deleted }))
            }
        }
    };
    actor.ask(route.session(), Call::WriteEntry(write), || Box::pin(request), Reply::clone).await
}

/// Reads an entry. ENTRY_NOT_FOUND is recorded as a successful read without entries.
pub async fn get(actor: &Actor, route: Route<'_>, key: &str) -> CallResult<Reply> {
    let request = async move {
        match send(actor, route, GetEntryRequest { name: entry_name(actor, key), ..Default::default() }).await {
            Ok(read) => {
                Ok((read.revision, Answer::Entries { entries: read.entry.iter().map(records::entry).collect() }))
            }
            Err(error) => match revision_from_error(&error, ErrorReason::EntryNotFound) {
                Some(revision) => Ok((revision, Answer::Entries { entries: Vec::new() })),
                None => Err(error),
            },
        }
    };
    actor.ask(route.session(), Call::GetEntry { key: key.to_owned() }, || Box::pin(request), Reply::clone).await
}

/// Lists the entries under a prefix. All entries of the workload fit on one page.
pub async fn list(actor: &Actor, route: Route<'_>, prefix: &str) -> CallResult<Reply> {
    let request = async move {
        let request =
            ListEntriesRequest { parent: actor.name.clone(), prefix: prefix.to_owned(), ..Default::default() };
        let page = send(actor, route, request).await;
        page.map(|page| (page.revision, Answer::Entries { entries: page.entries.iter().map(records::entry).collect() }))
    };
    actor
        .ask(route.session(), Call::ListEntries { prefix: prefix.to_owned() }, || Box::pin(request), Reply::clone)
        .await
}

/// Sends a request. A unary call may be sent a second time. The second result is returned only if it is a success or a
/// failed condition. After any other error the first result is returned, because that error does not show whether the
/// first attempt took effect.
async fn send<R>(actor: &Actor, route: Route<'_>, request: R) -> Result<R::Response, ClientError>
where
    R: Framed + Clone,
    R::Response: FromResponse,
{
    if let Route::Session(attached) = route {
        return attached.session.call(request).await;
    }
    let first = actor.client.call(request.clone()).await;
    let is_sent_again = match &first {
        Ok(_) => matches!(route, Route::RepeatedCall),
        Err(error) => error.code == Code::Unavailable,
    };
    if !is_sent_again {
        return first;
    }
    match actor.client.call(request).await {
        Err(error) if error.reason != Some(ErrorReason::ConditionFailed) => first,
        second => second,
    }
}

fn entry_name(actor: &Actor, key: &str) -> String {
    format!("{}/state/{key}", actor.name)
}

impl Route<'_> {
    fn session(self) -> Option<u32> {
        if let Route::Session(attached) = self { Some(attached.number) } else { None }
    }
}
