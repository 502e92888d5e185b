//! The toolkit `messaging`, which maps to presence and ephemeral messages.
//!
//! The requests of one connection run one at a time, so a message that is retried after a failover keeps its place.

mod delivery;
pub mod envelope;
pub mod parcel;
pub mod profile;

use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{AttachParticipantRequest, ErrorReason, SendEphemeralRequest, Subscribe};
use serde_json::Value;
use tokio::sync::{Mutex, oneshot};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Error, Result};
use crate::participant_streams;
use envelope::Outgoing;
use profile::Profile;

/// Time for which the participants of a crashed gateway stay in the room.
const PRESENCE_LEASE_MS: u64 = 15_000;
/// Time for which a message waits for its recipient to return to a new leader, and the interval between attempts.
const RETRY_FOR: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The messaging state of one connection.
#[derive(Default)]
pub struct State(Mutex<Member>);

#[derive(Default)]
struct Member {
    profile: Profile,
    /// The task that delivers messages while messaging is enabled.
    delivery: Option<AbortOnDropHandle<()>>,
}

/// Adds the connection's participant to the room. Other SDKs see it once it has enabled messaging.
pub async fn start(connection: &Connection) -> Result<(), ClientError> {
    attach(connection, &Profile::default()).await
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    if call.tool == "stream" {
        return Box::pin(participant_streams::invoke(call)).await;
    }
    let connection = &call.connection;
    connection.grants.section("messaging")?;
    let mut member = connection.messaging.0.lock().await;
    match call.tool.as_str() {
        "enable" => enable(connection, &mut member).await?,
        "disable" => {
            member.delivery = None;
            member.profile.enabled = false;
            attach(connection, &member.profile).await?;
        }
        "send" => send(connection, call.parse()?).await?,
        "broadcast" => {
            connection.grants.require("messaging", "broadcast")?;
            let message = Some(parcel::pack(connection, call.parse::<Outgoing>()?.encode(&connection.id)?).await?);
            let request = SendEphemeralRequest { parent: connection.room.clone(), message, to: Vec::new() };
            connection.submit(request).await.await?;
        }
        _ => return Err(call.unknown_tool()),
    }
    Ok(Content::empty())
}

/// Merges attributes into the participant's own. The message has no answer, so a refusal becomes a warning.
pub async fn set_attributes(call: &mut Call) -> Result<Content> {
    call.output.omit_answer();
    let connection = &call.connection;
    let mut member = connection.messaging.0.lock().await;
    if let Some(Value::Object(changes)) = call.arguments.header.remove("json")
        && let Err(error) = member.profile.merge(changes, &connection.caller.name)
    {
        connection.warn(&error.text).await?;
    }
    attach(connection, &member.profile).await?;
    Ok(Content::empty())
}

async fn enable(connection: &Arc<Connection>, member: &mut Member) -> Result<()> {
    member.delivery = None;
    let request = Subscribe { resource: format!("{}/ephemeral", connection.room), ..Default::default() };
    // The SDKs do not read the answer, and would wait for ever. After a reconnect they enable messaging again.
    let subscription = connection.session.subscribe(request).await.inspect_err(|_| connection.cut())?;
    let (tx, announced) = oneshot::channel();
    member.delivery = Some(AbortOnDropHandle::new(tokio::spawn(delivery::run(connection.clone(), subscription, tx))));
    member.profile.enabled = true;
    attach(connection, &member.profile).await.inspect_err(|_| connection.cut())?;
    // MeshAgent's command line reads the list of participants as soon as it has the answer.
    announced.await.map_err(|_| Error::disconnected())
}

async fn send(connection: &Connection, mut outgoing: Outgoing) -> Result<()> {
    connection.grants.require("messaging", "send")?;
    let to = outgoing.to_participant_id.take().ok_or_else(|| Error::invalid("to_participant_id is missing"))?;
    let message = Some(parcel::pack(connection, outgoing.encode(&connection.id)?).await?);
    let request = SendEphemeralRequest { parent: connection.room.clone(), message, to: vec![to.clone()] };
    let deadline = Instant::now() + RETRY_FOR;
    loop {
        let sent = if to == connection.id {
            // A session does not receive what it sends.
            Box::pin(connection.client.send_ephemeral(request.clone())).await
        } else {
            connection.submit(request.clone()).await.await
        };
        let Err(error) = sent else { return Ok(()) };
        // A new leader starts without participants, and "not found" makes an SDK forget the recipient for good.
        let may_return = error.reason == Some(ErrorReason::ParticipantNotFound)
            && connection.active_room.roster().borrow().peers.contains_key(to.as_str());
        if !may_return || Instant::now() >= deadline {
            return Err(error.into());
        }
        sleep(RETRY_INTERVAL).await;
    }
}

async fn attach(connection: &Connection, profile: &Profile) -> Result<(), ClientError> {
    let request = AttachParticipantRequest {
        parent: connection.room.clone(),
        participant: connection.id.clone(),
        attributes: profile.encode(),
        lease: Some(duration_of_ms(PRESENCE_LEASE_MS)),
        // An idle session that has expired is replaced when it resumes, and the new session takes over the name.
        replace: true,
        ..Default::default()
    };
    connection.submit(request).await.await.map(drop)
}
