//! Starts and stops a group's shards as its record changes, and their leader states as its leadership does.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use conclave_raft::{GroupRecord, Holding, LeaderTerm, Leadership};
use tokio::sync::mpsc;
use tracing::{info, warn};

use super::HostedGroup;
use super::entries::EntryLoop;
use crate::shard::Shard;
use crate::shard::leadership::Tenure;
use crate::shard::proposer::GroupInlet;
use crate::shard::time::clock_skew_beyond_tolerance_ms;
use crate::shard::write_throttle::WriteThrottle;

/// Pause between Raft refusing a log entry and the next tenure. Raft usually refuses because of a leadership transfer
/// or an ended lease, and keeps refusing for about this long.
const RETAKE_PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Runner {
    group: Arc<HostedGroup>,
    shards: BTreeMap<Holding, Arc<Shard>>,
    tenure: Option<Tenure>,
}

impl Runner {
    pub fn start(group: Arc<HostedGroup>) -> Runner {
        let mut runner = Runner { group, shards: BTreeMap::new(), tenure: None };
        runner.follow_record(&runner.group.raft.record());
        runner
    }

    pub async fn run(mut self) {
        let cancel = self.group.cancel.clone();
        cancel.run_until_cancelled(self.follow()).await;
        self.end_tenure();
        // The shards of a failed replica stay, and redirect their callers.
        cancel.cancelled().await;
        self.follow_record(&GroupRecord::default());
    }

    /// Returns when the replica has stopped.
    ///
    /// A tenure also ends whenever Raft refuses an entry. This replica may then still be leader in the same term, and
    /// begins another tenure. Otherwise the group would refuse all requests until the next election.
    async fn follow(&mut self) {
        let (mut leadership, mut records) = (self.group.raft.leadership(), self.group.raft.watch_record());
        loop {
            let present = leadership.borrow_and_update().clone();
            let record = records.borrow_and_update().clone();
            self.follow_record(&record);
            match present {
                Leadership::Leader { term } if self.tenure.as_ref().is_some_and(|tenure| tenure.term == term) => {}
                Leadership::Leader { term } => {
                    self.end_tenure();
                    if !self.transfer_leadership_if_clock_skewed().await {
                        self.begin_tenure(term);
                    }
                }
                Leadership::Follower { .. } | Leadership::Stopped => self.end_tenure(),
            }
            tokio::select! {
                changed = leadership.changed() => if changed.is_err() { return },
                changed = records.changed() => if changed.is_err() { return },
                () = self.tenure_has_ended() => {
                    self.end_tenure();
                    self.wait_before_next_tenure().await;
                }
            }
        }
    }

    fn follow_record(&mut self, record: &GroupRecord) {
        let group = &self.group;
        for (_, shard) in self.shards.extract_if(.., |holding, _| !record.holds(*holding)) {
            shard.stop();
        }
        for holding in record.holdings() {
            self.shards.entry(holding).or_insert_with(|| {
                let state = group.states.of(holding, &group.parts);
                let shard = Shard::start(holding, group.raft.clone(), group.parts.clone(), state, group.tasks.clone());
                self.tenure.iter().for_each(|tenure| shard.begin_leading(tenure));
                shard
            });
        }
        group.states.forget_unused();
        if self.tenure.is_some() {
            group.parts.leadership_changed.send_replace(());
        }
    }

    fn begin_tenure(&mut self, term: LeaderTerm) {
        let group = &self.group;
        #[expect(clippy::disallowed_methods, reason = "bounded by the room that each proposal holds in its shard")]
        let (queue, proposals) = mpsc::unbounded_channel();
        let (engine, raft) = (group.parts.engine.clone(), group.raft.clone());
        let pressure = move || engine.pressure().max(raft.log_pressure());
        let write_throttle = WriteThrottle::new(pressure, group.parts.instruments.clone());
        let inlet = GroupInlet { queue, write_throttle, upload_pace: Arc::default() };
        let tenure = self.tenure.insert(Tenure { term, inlet, ended: Default::default() });
        group.tasks.spawn(EntryLoop { group: group.clone(), term, proposals, ended: tenure.ended.clone() }.run());
        self.shards.values().for_each(|shard| shard.begin_leading(tenure));
        self.announce();
        info!(group = self.group.raft.id().0, shards = self.shards.len(), term = term.term, "leading");
    }

    fn end_tenure(&mut self) {
        let Some(tenure) = self.tenure.take() else { return };
        self.shards.values().for_each(|shard| shard.end_leading());
        tenure.ended.cancel();
        self.announce();
        info!(group = self.group.raft.id().0, term = tenure.term.term, "leadership ended");
    }

    fn announce(&self) {
        self.group.is_led_here.store(self.tenure.is_some(), Ordering::SeqCst);
        self.group.parts.leadership_changed.send_replace(());
    }

    async fn tenure_has_ended(&self) {
        match &self.tenure {
            Some(tenure) => tenure.ended.cancelled().await,
            None => pending().await,
        }
    }

    /// Waits for [`RETAKE_PAUSE`], and then until no leadership transfer is in progress. If this replica served again
    /// during a transfer, it would announce itself to the gateways as the leader, but would have to refuse their calls.
    async fn wait_before_next_tenure(&self) {
        loop {
            tokio::time::sleep(RETAKE_PAUSE).await;
            if !self.group.raft.is_handing_over() {
                return;
            }
        }
    }

    /// Transfers leadership to another replica if this node's wall clock is far from the other voters' clocks. Called
    /// before a new leader timestamps any entry. Returns true if leadership was transferred. If the transfer fails,
    /// this node leads anyway, and its timestamps start close to the median of the voters' clocks.
    async fn transfer_leadership_if_clock_skewed(&self) -> bool {
        let HostedGroup { raft, parts, .. } = &*self.group;
        // Ignore a read error here. `Shard::begin_leading` reads the same value again and logs the error.
        let applied = self.shards.values().filter_map(|shard| shard.last_applied_timestamp().ok()).max();
        let skew = clock_skew_beyond_tolerance_ms(applied.unwrap_or_default(), &*parts.clock, &*(parts.voters)(raft));
        let Some(skewed_ms) = skew else { return false };
        warn!(group = raft.id().0, skewed_ms, "this node's wall clock is far from its peers'; transferring leadership");
        raft.transfer_leader().await.is_ok()
    }
}
