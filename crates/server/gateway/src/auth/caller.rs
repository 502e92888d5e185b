//! Tracks an authenticated caller while its calls are open. Signs the caller's claims for the hosts, and notices when
//! its credential expires or is revoked.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use conclave_access::{Credential, Identity};
use conclave_auth::{CLAIMS_HEADER, Claims, RootKey};
use conclave_budget::Footprint;
use conclave_cluster::{ClusterToken, TableWatch};
use conclave_network::Peer;
use conclave_proto::status::ApiError;
use conclave_types::{Clock, ProjectId};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http::{HeaderMap, HeaderName, HeaderValue};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::room_keys::RoomKeysInUse;
use super::signatures::Signatures;
use super::tethers::TetherChecks;
use crate::wire::Onward;

/// Longest single sleep. A credential may be valid for longer than a timer can run.
const MAX_SLEEP_MS: u64 = 30 * 24 * 60 * 60 * 1_000;

/// The sources from which a call in progress learns that its credential was revoked, and what signs its claims.
pub(super) struct Revocations {
    pub table: TableWatch,
    pub token: ClusterToken,
    pub room_keys: RoomKeysInUse,
    pub tethers: TetherChecks,
    pub signatures: Signatures,
}

/// A verified caller.
#[derive(Clone)]
pub struct Caller {
    pub claims: Arc<Claims>,
    pub peer: Peer,
    /// True if the call continues a request that is already counted.
    pub is_continuation: bool,
    /// True if an edge or a worker calls over an in-memory connection.
    pub is_in_this_process: bool,
    /// The memory of the request in which the caller was verified.
    pub footprint: Footprint,
    signer: ClaimsSigner,
}

/// Signs the claims of a caller's credential, so that a host can trust the claims without verifying the credential.
#[derive(Clone)]
pub struct ClaimsSigner(Arc<Shared>);

struct Shared {
    secret: [u8; 32],
    /// The identity from the caller's newest credential, which is the one that expires last.
    identity: Mutex<Arc<Identity>>,
    /// Notified when `identity` is replaced.
    renewed: Notify,
    clock: Arc<dyn Clock>,
    revocations: Arc<Revocations>,
}

impl Caller {
    pub(super) fn new(
        identity: Arc<Identity>,
        secret: [u8; 32],
        clock: Arc<dyn Clock>,
        revocations: Arc<Revocations>,
    ) -> Caller {
        let claims = identity.claims.clone();
        let shared = Shared { secret, identity: Mutex::new(identity), renewed: Notify::new(), clock, revocations };
        let (footprint, signer) = (Footprint::current(), ClaimsSigner(Arc::new(shared)));
        footprint.assign(claims.project.as_str(), claims.participant.as_str());
        Caller { claims, peer: Peer::current(), is_continuation: false, is_in_this_process: false, footprint, signer }
    }

    /// Returns a caller for tests, whose credential is never revoked.
    #[cfg(test)]
    pub fn of(claims: Claims, clock: Arc<dyn Clock>) -> Caller {
        let credential = Credential::ApiKey { kid: String::new(), operator: false };
        let token = ClusterToken::random().unwrap();
        let revocations = Revocations {
            table: tokio::sync::watch::channel(None).1,
            token,
            room_keys: Default::default(),
            tethers: Default::default(),
            signatures: Default::default(),
        };
        Caller::new(Arc::new(Identity::new(claims, credential)), [0; 32], clock, revocations.into())
    }

    pub fn project(&self) -> &ProjectId {
        &self.claims.project
    }

    /// Returns the caller's identity and rights. If the caller has renewed its credential, they come from the newest
    /// credential.
    pub fn identity(&self) -> Arc<Identity> {
        self.signer.0.identity.lock().clone()
    }

    /// Waits until the caller's credential has expired or is revoked, and returns the error for the caller. After a
    /// [renewal](Self::prolong), only the newer credential counts.
    pub async fn wait_for_end_of_access(&self) -> ApiError {
        let end = async {
            tokio::select! {
                biased;
                () = self.wait_for_expiry() => ApiError::token_expired(),
                error = self.wait_for_revocation() => error,
            }
        };
        // A stream polls this future for each of its messages, and polling `end` takes locks that all streams of the
        // gateway share. `FuturesUnordered` avoids that cost: it polls `end` only if `end` itself was woken.
        FuturesUnordered::from_iter([end]).select_next_some().await
    }

    /// Waits until the caller's credential expires. Reads the wall clock only once and then uses timers, so that a jump
    /// of the wall clock does not close open streams.
    async fn wait_for_expiry(&self) {
        let mut counted = self.signer.0.clock.wall();
        loop {
            let left_ms = self.identity().claims.expires.0.saturating_sub(counted.0).min(MAX_SLEEP_MS);
            if left_ms == 0 {
                return;
            }
            tokio::time::sleep(Duration::from_millis(left_ms)).await;
            counted = counted.plus_ms(left_ms);
        }
    }

    /// Waits until the caller's credential is revoked, or until the key that issued the credential expires. Returns the
    /// error to send to the caller.
    pub async fn wait_for_revocation(&self) -> ApiError {
        let Shared { renewed, revocations, .. } = &*self.signer.0;
        let mut revoked = std::pin::pin!(self.wait_for_revocation_record());
        loop {
            let renewed = renewed.notified();
            let identity = self.identity();
            tokio::select! {
                biased;
                () = renewed => {}
                error = &mut revoked => return error,
                error = revocations.tethers.wait_for_cut(&identity) => return error,
            }
        }
    }

    /// Waits for a revocation in the cluster table, or in the room of a room key.
    async fn wait_for_revocation_record(&self) -> ApiError {
        let Shared { renewed, clock, revocations, .. } = &*self.signer.0;
        let mut tables = revocations.table.clone();
        let mut room_key;
        loop {
            let renewed = renewed.notified();
            let (identity, now) = (self.identity(), clock.wall());
            let checked = tables.borrow_and_update().as_ref().map(|table| {
                let key_end = identity.check_revocation(table, now)?;
                identity.check_has_all_its_rooms(table).map(|()| key_end)
            });
            let key_left_ms = match checked {
                Some(Err(error)) => return error,
                Some(Ok(Some(end))) => end.0.saturating_sub(now.0).min(MAX_SLEEP_MS),
                Some(Ok(None)) | None => MAX_SLEEP_MS,
            };
            // Watch for a revocation of the room key. Assigning to `room_key` creates the new watch before it drops the
            // old one, so no revocation is missed between two iterations.
            room_key = match identity.credential {
                Credential::RoomKey(id) => Some(revocations.room_keys.watch(id)),
                _ => None,
            };
            let room_key_revoked = async {
                match &room_key {
                    Some(revoked) => revoked.cancelled().await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                () = renewed => {}
                () = room_key_revoked => return ApiError::token_revoked("room key"),
                Ok(()) = tables.changed() => {}
                () = tokio::time::sleep(Duration::from_millis(key_left_ms)) => {}
            }
        }
    }

    /// Replaces the caller's credential with `newer` for all of the caller's open streams, unless `newer` expires
    /// earlier. The two must have the same claims, apart from their times. If other claims differ, or `newer` is an
    /// older token for one room, returns false and changes nothing.
    pub fn prolong(&self, newer: &Caller) -> bool {
        let newer = newer.identity();
        let mut newest = self.signer.0.identity.lock();
        let Claims { expires, ref issued_for, .. } = *newer.claims;
        // An older token may have ended with an earlier room.
        let issued = |claims: &Claims| claims.issued_for.as_ref().map_or(conclave_auth::NEVER, |issued| issued.time);
        let is_the_same = issued(&newer.claims) >= issued(&newest.claims)
            && *newer.claims == Claims { expires, issued_for: issued_for.clone(), ..(*newest.claims).clone() };
        if is_the_same && newer.claims.expires >= newest.claims.expires {
            *newest = newer;
            self.signer.0.renewed.notify_waiters();
        }
        is_the_same
    }

    /// Returns the key from which the cluster derives its secrets.
    pub fn root_key(&self) -> Result<RootKey, ApiError> {
        let Revocations { table, token, .. } = &*self.signer.0.revocations;
        table.borrow().as_ref().map(|table| token.keyring(table)).ok_or_else(ApiError::no_leader)
    }

    /// Returns the makers to record in what the caller makes.
    pub fn makers(&self) -> Result<Vec<String>, ApiError> {
        let table = self.signer.0.revocations.table.borrow().clone().ok_or_else(ApiError::no_leader)?;
        self.identity().makers(&table, self.signer.0.clock.wall())
    }

    pub fn signer(&self) -> ClaimsSigner {
        self.signer.clone()
    }

    /// Returns the headers and claims to forward to hosts for this caller.
    pub fn onward(&self, headers: &HeaderMap) -> Onward {
        Onward::new(headers, self.signer.clone())
    }
}

impl ClaimsSigner {
    /// Returns the header that passes the caller's claims to a host, with the gateway's signature. A host accepts the
    /// signature for only one minute, so each retry asks for the header again.
    pub fn header(&self) -> (HeaderName, HeaderValue) {
        let Shared { secret, identity, clock, .. } = &*self.0;
        // The cluster token may have changed since the caller was verified.
        let key = match self.0.revocations.table.borrow().as_deref() {
            Some(table) if table.secret.bytes() == secret => self.0.revocations.token.claims_key(table),
            _ => *secret,
        };
        let value = self.0.revocations.signatures.header(key, &identity.lock().claims, clock.wall());
        (HeaderName::from_static(CLAIMS_HEADER), value)
    }
}
