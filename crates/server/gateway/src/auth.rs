//! Authenticates callers. The gateway verifies a caller's credential, and sends hosts signed claims in its place.

mod admit;
mod caller;
mod file_urls;
mod links;
mod made;
mod room_keys;
mod signal_urls;
mod signatures;
mod tethers;

use std::sync::Arc;
use std::time::Duration;

use conclave_access::{Credential, Identity, Verified, Verifier};
use conclave_auth::{EdgeGrant, Rank, RootKey};
use conclave_cluster::{ClusterTable, MetaClient, TableWatch};
use conclave_proto::status::ApiError;
use tokio::sync::watch;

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
    /// False while the table may lack a revocation, see [`crate::Gateway::distrust_table`].
    pub is_table_current: watch::Sender<bool>,
    /// `None` if the gateway has no object store.
    pub file_objects: Option<FileObjects>,
}

impl Authority {
    pub fn new(core: Arc<Core>, meta: MetaClient, table: TableWatch) -> Self {
        let verifier = Verifier::new(meta.cluster_token().clone(), core.options.token_audience.clone());
        let file_objects = FileObjects::new(&core, &table);
        let revocations = Arc::new(Revocations {
            table,
            token: meta.cluster_token().clone(),
            room_keys: Default::default(),
            tethers: Default::default(),
            signatures: Default::default(),
        });
        Authority {
            core,
            meta,
            verifier,
            revocations,
            gone_room_keys: Default::default(),
            is_table_current: watch::Sender::new(true),
            file_objects,
        }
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

    /// Verifies a credential of any kind. A room key is looked up on every call, so that revoking the key takes effect
    /// at once.
    pub async fn authenticate(&self, credential: &str) -> Result<Caller, ApiError> {
        self.core.clock_offset.check()?;
        let table = self.table()?;
        let identity = match self.core.options.edge_key.as_ref().and_then(|key| key.verify(credential)) {
            None => self.identify(credential).await?,
            Some(EdgeGrant::System { project, participant }) => {
                Identity::of_system(&project, &participant, &table)?.into()
            }
            Some(EdgeGrant::Owner { project, participant }) => {
                Identity::of_edge(&project, &participant, &table)?.into()
            }
            Some(EdgeGrant::OwnerForToken { project, participant, room, issued_ms }) => {
                Identity::of_edge(&project, &participant, &table)?.for_token(&room, issued_ms)?.into()
            }
            Some(EdgeGrant::CallerInRoom { credential, scopes, room }) => {
                let identity = self.identify(&credential).await?.with_scopes(&scopes)?.in_room(&room)?;
                identity.check(&*self.table()?, self.core.clock.wall())?;
                identity.into()
            }
            Some(EdgeGrant::Made { project, makers, room, uid }) => {
                Box::pin(self.identify_made(&project, &makers, &room, &uid)).await?.into()
            }
            Some(EdgeGrant::Caller { credential, scopes }) => {
                self.identify(&credential).await?.with_scopes(&scopes)?.into()
            }
        };
        self.caller(identity, &table)
    }

    /// Verifies an operator's credential against a table that may lack its revocation.
    async fn authenticate_operator_without_majority(&self, credential: &str) -> Option<Caller> {
        self.core.clock_offset.check().ok()?;
        let table = self.table().ok()?;
        match self.verifier.verify(credential, &table, self.core.clock.wall()).await.ok()? {
            Verified::Caller(identity) if identity.rank() == Rank::Operator => self.caller(identity, &table).ok(),
            _ => None,
        }
    }

    pub fn tethers(&self) -> &tethers::TetherChecks {
        &self.revocations.tethers
    }

    fn root_key(&self, table: &ClusterTable) -> RootKey {
        self.meta.cluster_token().keyring(table)
    }

    /// Waits up to `KEYS_TIMEOUT` for a table that has all revocations from before the gateway's start.
    async fn current_table(&self) -> Result<Arc<ClusterTable>, ApiError> {
        if !*self.is_table_current.borrow() {
            let mut is_current = self.is_table_current.subscribe();
            let waited = Box::pin(tokio::time::timeout(KEYS_TIMEOUT, is_current.wait_for(|is| *is))).await;
            waited.map(drop).map_err(|_| ApiError::no_leader())?;
        }
        self.table()
    }

    async fn identify(&self, credential: &str) -> Result<Arc<Identity>, ApiError> {
        // The holder of the cluster token cannot be revoked, and must be able to examine a cluster without a majority.
        if !*self.is_table_current.borrow()
            && let Ok(identity) = Box::pin(self.verify(credential, &*self.table()?)).await
            && matches!(identity.credential, Credential::OperatorToken)
        {
            return Ok(identity);
        }
        let table = self.current_table().await?;
        let identity = self.verify(credential, &table).await?;
        self.tethers().check(&identity).await?;
        Ok(identity.without_revoked_rooms(&table))
    }

    async fn verify(&self, credential: &str, table: &ClusterTable) -> Result<Arc<Identity>, ApiError> {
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
