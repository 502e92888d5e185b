//! Checks the tethers of credentials, on each call and while streams are open.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use conclave_access::Identity;
use conclave_auth::tether::{Tether, Tethers};
use conclave_proto::status::ApiError;
use conclave_types::ProjectId;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// Time for which the verdict on a container's tether, or on a disabled room, is used again. Streams ask as often.
const FRESH_FOR: Duration = Duration::from_secs(1);
/// Time for which a call waits for a new verdict, if it can go on with the last one.
const PATIENCE: Duration = Duration::from_secs(5);
/// Time after which an unused verdict is forgotten.
const KEPT_FOR: Duration = Duration::from_secs(60);

type Verdict = Arc<tokio::sync::Mutex<Option<(Instant, bool)>>>;

#[derive(Default)]
pub struct TetherChecks {
    /// The reference is weak, because the port is a client of the same gateway.
    port: OnceLock<Weak<dyn Tethers>>,
    verdicts: Mutex<HashMap<(ProjectId, Tether), Verdict>>,
}

impl TetherChecks {
    pub fn set(&self, port: &Arc<dyn Tethers>) {
        self.port.get_or_init(|| Arc::downgrade(port));
    }

    pub fn port(&self) -> Result<Arc<dyn Tethers>, ApiError> {
        self.port.get().and_then(Weak::upgrade).ok_or_else(ApiError::no_leader)
    }

    pub async fn check(&self, identity: &Identity) -> Result<(), ApiError> {
        // A gateway without native services has no MeshAgent edge either.
        let may_be_disabled = identity.bounds.may_be_disabled && self.port.get().is_some();
        let enabled = may_be_disabled.then(|| Tether::Enabled { room: identity.claims.rooms.to_string() });
        for tether in identity.bounds.tethers.iter().chain(&enabled) {
            if !Box::pin(self.holds(&identity.claims.project, tether)).await? {
                return Err(identity.attribute(tether.refusal()));
            }
        }
        Ok(())
    }

    /// Waits until a tether no longer holds, and returns the error for the caller.
    pub async fn wait_for_cut(&self, identity: &Identity) -> ApiError {
        while !identity.bounds.tethers.is_empty() || identity.bounds.may_be_disabled {
            sleep(FRESH_FOR).await;
            if let Err(error) = self.check(identity).await
                && error.reason == conclave_proto::v1::ErrorReason::TokenRevoked
            {
                return error;
            }
        }
        std::future::pending().await
    }

    async fn holds(&self, project: &ProjectId, tether: &Tether) -> Result<bool, ApiError> {
        let port = self.port()?;
        let ask = || port.holds(project.as_str(), tether);
        if !tether.is_of_container() && !matches!(tether, Tether::Enabled { .. }) {
            return ask().await;
        }
        let verdict = self.verdict(project, tether);
        let mut verdict = verdict.lock().await;
        let holds = match *verdict {
            Some((time, holds)) if time.elapsed() < FRESH_FOR => return Ok(holds),
            // The shard with the services' records must not stop the services of all rooms.
            Some((_, held)) => timeout(PATIENCE, ask()).await.ok().and_then(Result::ok).unwrap_or(held),
            None => ask().await?,
        };
        *verdict = Some((Instant::now(), holds));
        Ok(holds)
    }

    fn verdict(&self, project: &ProjectId, tether: &Tether) -> Verdict {
        let mut verdicts = self.verdicts.lock();
        if verdicts.len() == verdicts.capacity() {
            let is_recent = |(time, _): (Instant, bool)| time.elapsed() < KEPT_FOR;
            verdicts.retain(|_, verdict| verdict.try_lock().map_or(true, |verdict| verdict.is_some_and(is_recent)));
            let kept = verdicts.len();
            verdicts.reserve(kept + 1);
        }
        verdicts.entry((project.clone(), tether.clone())).or_default().clone()
    }
}
