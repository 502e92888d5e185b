//! Admits one request on a route, and accompanies its answer to the end.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_edge::budget::Held;
use conclave_edge::{Account, Actor, Body, Caller, refusal, web};
use conclave_proto::v1::{CredentialKind, Route};
use futures::StreamExt;
use futures::future::OptionFuture;
use http::request::Parts;
use http::{HeaderValue, Response, StatusCode, header};
use http_body::Body as _;
use http_body_util::{BodyExt, StreamBody};
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

use super::awake::BusyRoom;
use super::failure::{Failure, Result};
use super::{Shared, login};
use crate::directory::Record;

/// The name of a request in quotas and usage.
pub const OPERATION: &str = "route";
/// Maximum time for which a service may be silent before and within an answer.
pub const SILENCE: Duration = Duration::from_secs(5 * 60);
/// Time in which open answers may finish when the gateway stops.
const GRACE: Duration = Duration::from_secs(2);
/// Interval at which a long answer checks its credential. No signal announces an expiry or a revoked room key.
const RECHECK: Duration = Duration::from_secs(2);

pub struct Visit {
    pub(super) shared: Arc<Shared>,
    pub route: Route,
    pub head: Parts,
    /// The request's [normalized](crate::rules::normalize) path.
    pub path: String,
    /// Has all permissions in the route's project.
    pub owner: Actor,
    /// `None` for a public target.
    pub caller: Option<Caller>,
    pub account: Arc<dyn Account>,
    /// Set once the request is admitted.
    pub room: Option<Arc<BusyRoom>>,
    /// See [`BusyRoom::begin_request`].
    pub request_mark: Option<Arc<()>>,
    /// True if a cookie has named the caller.
    pub has_login: bool,
    _permit: Held,
}

/// The clients that a target serves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    Public,
    /// The room's members who send their credential.
    Bearers,
    /// These, and members with a login on the route's own pages.
    Members,
    /// The same on a page whose origin the route trusts.
    MembersOnOtherSite,
}

impl Visit {
    pub(super) fn new(shared: Arc<Shared>, record: Record, head: Parts, path: String, permit: Held) -> Box<Visit> {
        let Record { project, route } = record;
        let owner = shared.edge.own_actor(&project);
        let account = shared.edge.account(&project, &route.room, "");
        Box::new(Visit {
            shared,
            route,
            head,
            path,
            owner,
            caller: None,
            account,
            room: None,
            request_mark: None,
            has_login: false,
            _permit: permit,
        })
    }

    /// Checks the credential and the quotas, and only then wakes the room.
    pub async fn admit(&mut self, audience: Audience) -> Result<()> {
        if audience != Audience::Public {
            let caller = Box::pin(self.authenticate(audience)).await?;
            self.account = self.shared.edge.account_of(&caller, &self.route.room);
            self.caller = Some(caller);
        }
        self.account.request(OPERATION).map_err(refusal)?;
        self.room = Some(self.shared.awake.enter(&self.owner, &self.route));
        Ok(())
    }

    /// Acts with the caller's permissions, or for a public target with all.
    pub fn actor(&self) -> Actor {
        self.caller.as_ref().map_or_else(|| self.owner.clone(), Caller::actor)
    }

    /// Completes when the answer must end, because the gateway stops or the credential has ended.
    pub fn interrupted(&self) -> impl Future<Output = ()> + Send + Unpin + use<> {
        let closing = self.shared.edge.closing().clone();
        let ended = OptionFuture::from(self.caller.clone().map(credential_end));
        Box::pin(async move {
            tokio::select! {
                () = closing.cancelled() => sleep(GRACE).await,
                Some(()) = ended => {}
            }
        })
    }

    /// Passes each piece of an answer on as it arrives. An answer that is cut off ends with an error, so that the client
    /// cannot take it for complete.
    pub fn stream(self: Box<Self>, mut response: Response<Body>) -> Response<Body> {
        if self.has_login {
            // Shared caches spare a request with `Authorization`, but not one with a cookie.
            response.headers_mut().append(header::CACHE_CONTROL, HeaderValue::from_static("private"));
        }
        if response.body().is_end_stream() {
            return response;
        }
        let (head, body) = response.into_parts();
        let frames =
            futures::stream::try_unfold((body, self.interrupted(), self), |(mut body, mut end, visit)| async move {
                let next = tokio::select! {
                    next = timeout(SILENCE, body.frame()) => next.ok(),
                    () = &mut end => None,
                };
                let frame = next.ok_or_else(|| Status::unavailable("the answer broke off"))?.transpose()?;
                visit.account.sent(frame.as_ref().and_then(|frame| frame.data_ref()).map_or(0, Bytes::len));
                Ok::<_, Status>(frame.map(|frame| (frame, (body, end, visit))))
            });
        Response::from_parts(head, Body::new(StreamBody::new(frames.boxed())))
    }

    async fn authenticate(&mut self, audience: Audience) -> Result<Caller> {
        let refused = match web::bearer(&self.head.headers) {
            None => Failure::new(StatusCode::UNAUTHORIZED, "send a token of the room as Authorization: Bearer TOKEN"),
            Some(credential) => match self.shared.edge.authenticate(credential).await {
                // An application behind a login may have bearer tokens of its own.
                Err(error) if error.code == Code::Unauthenticated => error.into(),
                caller => return self.as_member(caller?).await,
            },
        };
        if audience == Audience::Bearers {
            return Err(refused);
        }
        self.has_login = true;
        Box::pin(login::member(self, audience, refused)).await
    }

    /// Refuses a caller that does not belong to the route's room.
    pub async fn as_member(&self, caller: Caller) -> Result<Caller> {
        // Edges issue room keys without scopes for their own protocols.
        let is_member = caller.is_member() && (caller.kind != CredentialKind::RoomKey || !caller.scopes.is_empty());
        let foreign = || Failure::new(StatusCode::FORBIDDEN, "the credential does not cover the route's room");
        if !is_member || *caller.project != *self.owner.project {
            return Err(foreign());
        }
        if let Some(person) = (self.shared.options.by_grant)(&caller, &self.route.room, &self.route.room_uid).await? {
            return Ok(person);
        }
        match (self.shared.options.sign_in)(caller).await {
            Err(error) if error.code == Code::NotFound => Err(foreign()),
            caller => Some(caller?).filter(|caller| caller.covers(&self.route.room)).ok_or_else(foreign),
        }
    }
}

async fn credential_end(caller: Caller) {
    loop {
        sleep(RECHECK).await;
        if caller.check().await.is_err_and(|error| error.code == Code::Unauthenticated) {
            return;
        }
    }
}
