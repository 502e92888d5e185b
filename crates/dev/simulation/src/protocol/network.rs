//! Carries peer calls between hosts. Unlike a real network, it can hold up one group, or one kind of call.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_raft::peers::PeerFuture;
use conclave_raft::{Lane, PeerAddress, PeerCall, PeerError, PeerHandler, PeerTransport};
use conclave_types::GroupId;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

/// The values of `PeerFrame.kind`.
const SNAPSHOT: u32 = 5;
pub const PREPARE: u32 = 7;
pub const CONFIRM: u32 = 8;
const DECIDE: u32 = 9;
pub const SNAPSHOTS: &[u32] = &[SNAPSHOT];
pub const DECISIONS: &[u32] = &[DECIDE];
pub const ENTRIES: &[u32] = &[1, SNAPSHOT];

const MAX_WAITING_CALLS: usize = 1_024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Harm {
    LoseCall,
    LoseAnswer,
    /// The call arrives even if its sender has given up.
    Delay(Duration),
}

/// Harms the calls of some kinds to the replica of `group` on `host`.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    pub group: GroupId,
    pub host: usize,
    pub kinds: &'static [u32],
    pub harm: Harm,
    pub until: Duration,
}

type Letter = (PeerCall, Duration, oneshot::Sender<Result<Bytes, PeerError>>);

#[derive(Default)]
pub struct Network {
    mailboxes: Mutex<BTreeMap<usize, mpsc::Sender<Letter>>>,
    pub rules: Mutex<Vec<Rule>>,
    /// The hosts that have answered a call of a reassignment, each with the kind of the call.
    pub answered: Mutex<BTreeSet<(usize, u32)>>,
}

impl Network {
    pub fn expire_rules(&self, now: Duration) {
        self.rules.lock().retain(|rule| rule.until > now);
    }

    pub fn has_no_rules(&self) -> bool {
        self.rules.lock().is_empty()
    }

    /// Answers the calls to `host` until its process ends.
    pub async fn serve(self: Arc<Self>, host: usize, handler: Arc<dyn PeerHandler>) {
        let (sender, mut mailbox) = mpsc::channel(MAX_WAITING_CALLS);
        self.mailboxes.lock().insert(host, sender);
        while let Some(letter) = mailbox.recv().await {
            tokio::spawn(self.clone().deliver(host, handler.clone(), letter));
        }
    }

    async fn deliver(self: Arc<Self>, host: usize, handler: Arc<dyn PeerHandler>, (call, limit, answer): Letter) {
        let kind = call.kind;
        let applies = |rule: &&Rule| (rule.group, rule.host) == (call.group, host) && rule.kinds.contains(&kind);
        let harm = self.rules.lock().iter().find(applies).map(|rule| rule.harm);
        match harm {
            Some(Harm::LoseCall) => return,
            Some(Harm::Delay(delay)) => sleep(delay).await,
            Some(Harm::LoseAnswer) | None => {}
        }
        let Ok(result) = timeout(limit, handler.handle(call)).await else { return };
        if result.is_ok() && kind >= PREPARE {
            self.answered.lock().insert((host, kind));
        }
        if harm != Some(Harm::LoseAnswer) {
            // The caller may have given up.
            let _ = answer.send(result);
        }
    }
}

impl PeerTransport for Network {
    fn call(&self, target: PeerAddress, _: Lane, call: PeerCall, limit: Duration) -> PeerFuture {
        let (answer, answered) = oneshot::channel();
        if let Some(mailbox) = target.node.and_then(|node| self.mailboxes.lock().get(&node.0[0].into()).cloned()) {
            // A host that is down drops `answer`.
            let _ = mailbox.try_send((call, limit, answer));
        }
        Box::pin(async move {
            let answered = timeout(limit, answered).await.map_err(|_| PeerError::Timeout(limit))?;
            answered.unwrap_or(Err(PeerError::Unreachable(target.address)))
        })
    }
}
