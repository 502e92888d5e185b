//! Authenticates callers. The gateway verifies a caller's credential, and sends hosts signed claims in its place.

mod admit;
mod caller;
mod file_urls;
mod room_keys;

use std::sync::Arc;
use std::time::Duration;

use conclave_access::{Identity, Verified, Verifier};
use conclave_auth::EdgeGrant;
use conclave_cluster::{ClusterTable, MetaClient, TableWatch};
use conclave_proto::status::ApiError;
use conclave_types::FeatureLevel;

use crate::core::Core;
use crate::files::FileObjects;
pub use admit::{Admit, bearer};
use caller::Revocations;
pub use caller::{Caller, ClaimsSigner};

/// Maximum time that a call waits for the gateway to receive its first token keys.
const KEYS_TIMEOUT: Duration = Duration::from_secs(10);

/// Verifies clients' credentials against the cluster table.
pub struct Authority {
    core: Arc<Core>,
    meta: MetaClient,
    verifier: Verifier,
    revocations: Arc<Revocations>,
    gone_room_keys: room_keys::NonexistentRoomKeyCache,
    /// `None` if the gateway has no object store.
    pub file_objects: Option<FileObjects>,
}

impl Authority {
    pub fn new(core: Arc<Core>, meta: MetaClient, table: TableWatch) -> Self {
        let verifier = Verifier::new(meta.cluster_token().clone(), core.options.token_audience.clone());
        let file_objects = FileObjects::new(&core, &table);
        let revocations =
            Arc::new(Revocations { table, token: meta.cluster_token().clone(), room_keys: Default::default() });
        Authority { core, meta, verifier, revocations, gone_room_keys: Default::default(), file_objects }
    }

    /// Returns the client that proposes changes of the cluster table to the metadata Raft group.
    pub fn meta(&self) -> &MetaClient {
        &self.meta
    }

    /// Returns the gateway's newest cluster table.
    pub fn table(&self) -> Result<Arc<ClusterTable>, ApiError> {
        self.revocations.table.borrow().clone().ok_or_else(ApiError::no_leader)
    }

    /// Waits up to `timeout` for a cluster table that meets the condition. Returns false if none has arrived.
    pub async fn wait_for_table(&self, timeout: Duration, condition: impl Fn(&ClusterTable) -> bool) -> bool {
        let mut table = self.revocations.table.clone();
        let found = table.wait_for(|table| table.as_deref().is_some_and(&condition));
        matches!(tokio::time::timeout(timeout, found).await, Ok(Ok(_)))
    }

    /// Waits up to `KEYS_TIMEOUT` for a newly started gateway to receive the cluster's keys.
    pub async fn wait_for_token_verification_keys(&self) {
        if self.revocations.table.borrow().is_none() {
            self.wait_for_table(KEYS_TIMEOUT, |_| true).await;
        }
    }

    /// Returns the feature level from the cluster table.
    pub fn feature_level(&self) -> FeatureLevel {
        self.table().map_or(FeatureLevel::FIRST, |table| table.feature_level)
    }

    /// Verifies a credential of any kind. A room key is looked up on every call, so that revoking the key takes effect
    /// at once.
    pub async fn authenticate(&self, credential: &str) -> Result<Caller, ApiError> {
        self.core.clock_offset.check()?;
        let table = self.table()?;
        let identity = match self.core.options.edge_key.as_ref().and_then(|key| key.verify(credential)) {
            None => self.identify(credential, &table).await?,
            Some(EdgeGrant::System { project, participant }) => {
                Identity::of_system(&project, &participant, &table)?.into()
            }
            Some(EdgeGrant::Owner { project, participant }) => {
                Identity::of_edge(&project, &participant, &table)?.into()
            }
            Some(EdgeGrant::CallerInRoom { credential, scopes, room }) => {
                self.identify(&credential, &table).await?.with_scopes(&scopes)?.in_room(&room)?.into()
            }
            Some(EdgeGrant::Caller { credential, scopes }) => {
                self.identify(&credential, &table).await?.with_scopes(&scopes)?.into()
            }
        };
        self.caller(identity, &table)
    }

    async fn identify(&self, credential: &str, table: &ClusterTable) -> Result<Arc<Identity>, ApiError> {
        match self.verifier.verify(credential, table, self.core.clock.wall()).await? {
            Verified::Caller(identity) => Ok(identity),
            Verified::RoomKey(id) => {
                let grant = Box::pin(self.gone_room_keys.look_up(self, table, id)).await?;
                let identity = Identity::of_room_key(id, &grant)?;
                identity.check(table, self.core.clock.wall())?;
                Ok(Arc::new(identity))
            }
        }
    }

    /// Periodically checks whether the room keys with which open streams authenticated are still valid. Never returns.
    pub async fn poll_for_revoked_room_keys(&self) {
        self.revocations.room_keys.poll(self).await;
    }

    /// Looks up all room keys again from now on. A restored cluster may have keys that did not exist before.
    pub fn forget_nonexistent_room_keys(&self) {
        self.gone_room_keys.clear();
    }

    fn caller(&self, identity: Arc<Identity>, table: &ClusterTable) -> Result<Caller, ApiError> {
        let secret = table.secret.bytes().try_into().map_err(|_| ApiError::internal("cluster secret"))?;
        Ok(Caller::new(identity, secret, self.core.clock.clone(), self.revocations.clone()))
    }
}
