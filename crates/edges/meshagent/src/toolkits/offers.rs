//! Registers a connection's toolkits with the room, and accepts their calls.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_client::{IncomingCall, Offer};
use conclave_proto::v1::{ErrorReason, GetToolkitRequest, Toolkit};
use futures::FutureExt;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::{Mutex, oneshot};
use tokio::time::sleep;
use uuid::Uuid;

use super::description::Registration;
use super::provider;
use crate::connection::Connection;
use crate::content::Content;
use crate::dispatch::is_built_in;
use crate::error::{Code, Error, Result, quoted};
use crate::limits::FINISH_TIMEOUT;
use crate::{participant_streams, secrets};

/// The toolkit through which every connection receives participant streams and requests for secrets.
pub const PARTICIPANT_TOOLKIT: &str = "conclave.participant";
const RESERVED_PREFIX: &str = "conclave.";
/// Interval between attempts to offer [`PARTICIPANT_TOOLKIT`], which fail until the cluster's upgrade is complete.
const OFFER_RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The client's toolkits, by name. The lock keeps registrations in the order of their requests.
#[derive(Default)]
pub struct Offers(Mutex<HashMap<String, Registered>>);

struct Registered {
    id: String,
    /// Dropping this sender stops the task that accepts calls.
    stop: oneshot::Sender<()>,
    /// Receives the offer back from that task.
    stopped: oneshot::Receiver<Offer>,
}

/// The request `room.unregister_toolkit`.
#[derive(Deserialize)]
pub struct Unregister {
    id: String,
}

/// Offers [`PARTICIPANT_TOOLKIT`] for a new connection. The client may join even if the cluster has no calls yet.
pub async fn start(connection: &Arc<Connection>) -> Result<()> {
    let toolkit = || Toolkit { name: PARTICIPANT_TOOLKIT.to_owned(), private: true, ..Default::default() };
    let mut offered = connection.session.offer(toolkit()).await;
    let own = connection.clone();
    connection.spawn(async move {
        loop {
            match offered {
                Ok(mut offer) => return accept(&own, &mut offer).await,
                Err(error) => tracing::debug!(%error, "participant toolkit was not registered"),
            }
            sleep(OFFER_RETRY_INTERVAL).await;
            offered = own.session.offer(toolkit()).await;
        }
    });
    Ok(())
}

pub async fn register(connection: &Arc<Connection>, registration: Registration) -> Result<Content> {
    let toolkit = registration.into_toolkit()?;
    let switch = if toolkit.private { "register_private_toolkit" } else { "register_public_toolkit" };
    connection.grants.require("agents", switch)?;
    let name = toolkit.name.clone();
    check_not_reserved(&name)?;
    let mut offers = connection.toolkits.offers.0.lock().await;
    let mut offer = connection.session.offer(toolkit).await?;
    let (stop, must_stop) = oneshot::channel();
    let (give_back, stopped) = oneshot::channel();
    let own = connection.clone();
    connection.spawn(async move {
        tokio::select! {
            () = accept(&own, &mut offer) => {}
            _ = must_stop => drop(give_back.send(offer)),
        }
    });
    let id = Uuid::new_v4().to_string();
    offers.insert(name, Registered { id: id.clone(), stop, stopped });
    Ok(Content::json(json!({"id": id})))
}

/// Removes a toolkit of this connection, if it has one with that id.
pub async fn unregister(connection: &Connection, request: Unregister) -> Result<Content> {
    let mut offers = connection.toolkits.offers.0.lock().await;
    let name = offers.iter().find(|(_, registered)| registered.id == request.id).map(|(name, _)| name.clone());
    if let Some(Registered { stop, stopped, .. }) = name.and_then(|name| offers.remove(&name)) {
        drop(stop);
        if let Ok(offer) = stopped.await {
            offer.withdraw().await;
        }
    }
    Ok(Content::empty())
}

/// Refuses the names of toolkits whose grants the edge checks itself.
pub fn check_not_reserved(name: &str) -> Result<()> {
    if is_built_in(name) || name.starts_with(RESERVED_PREFIX) {
        return Err(Error::invalid(format!("the toolkit name {} is reserved: choose another", quoted(name))));
    }
    Ok(())
}

/// Looks for a toolkit in the connection's room.
pub async fn find(connection: &Connection, request: GetToolkitRequest) -> Result<Option<Toolkit>> {
    match connection.submit(GetToolkitRequest { parent: connection.room.clone(), ..request }).await.await {
        Err(error) if error.reason == Some(ErrorReason::ToolkitNotFound) => Ok(None),
        found => Ok(found?.toolkit),
    }
}

/// Returns the name in the token of a participant that offers [`PARTICIPANT_TOOLKIT`].
pub async fn identity_of(connection: &Connection, participant: &str) -> Result<String> {
    let toolkit = PARTICIPANT_TOOLKIT.to_owned();
    let request = GetToolkitRequest { toolkit, provider: participant.to_owned(), ..Default::default() };
    find(connection, request).await?.map(|toolkit| toolkit.identity).ok_or_else(|| {
        Error::new(Code::NotFound, format!("no SDK is connected as the participant {}", quoted(participant)))
    })
}

/// Serves the calls of an offer until it ends.
async fn accept(connection: &Arc<Connection>, offer: &mut Offer) {
    loop {
        match offer.next().await {
            Ok(call) => drop(connection.toolkits.served_calls.spawn(serve(connection.clone(), call))),
            Err(error) if error.reason == Some(ErrorReason::Superseded) => return,
            // The protocol cannot report a lost registration, but a client that reconnects registers again.
            Err(_) => return connection.cut(),
        }
    }
}

async fn serve(connection: Arc<Connection>, mut call: IncomingCall) {
    let served = match (call.open.toolkit.as_str(), call.open.tool.as_str()) {
        (PARTICIPANT_TOOLKIT, participant_streams::TOOL) => participant_streams::serve(&connection, &mut call).boxed(),
        (PARTICIPANT_TOOLKIT, _) => secrets::serve_request(&connection, &mut call).boxed(),
        _ => provider::serve(&connection, &mut call).boxed(),
    };
    let result = tokio::select! {
        result = served => result,
        () = connection.closed.cancelled().then(|()| sleep(FINISH_TIMEOUT)) => Err(Error::disconnected()),
    };
    match result {
        // Dropping the call tells its caller that the outcome is unknown.
        Err(_) if connection.closed.is_cancelled() => {}
        result => provider::finish(call.output, result.unwrap_or_else(|error| Content::error(&error))),
    }
}
