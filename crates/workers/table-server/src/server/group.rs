//! Holds the replies of calls that ran one after the other, until one commit has made all their changes durable.
//!
//! Invariant: no reply leaves before the changes of its call and of all earlier calls have passed the fence.

use std::time::Duration;

use conclave_proto::internal::v1::TableReply;
use prost::Message;
use tokio::time::Instant;
use tracing::debug;

use super::Failure;
use super::caller::Caller;
use super::receipts::Receipts;
use crate::storage::{Storage, Writes};

/// Longest time for which a reply waits for later calls.
const MAX_DELAY: Duration = Duration::from_millis(50);
/// Size of the held replies at which a group ends.
const MAX_REPLY_BYTES: usize = 1 << 20;

/// The result of a call in the engine.
pub(super) struct Execution {
    pub reply: TableReply,
    /// The name of the call's receipt and its writes, if it has changed a database.
    pub change: Option<(String, Writes)>,
}

#[derive(Default)]
pub(super) struct Group {
    members: Vec<(Caller, TableReply)>,
    receipts: Vec<String>,
    writes: Writes,
    /// `None` while the group is empty.
    deadline: Option<Instant>,
}

impl Group {
    pub fn add(&mut self, caller: Caller, Execution { reply, change }: Execution) {
        self.deadline.get_or_insert_with(|| Instant::now() + MAX_DELAY);
        self.members.push((caller, reply));
        if let Some((receipt, writes)) = change {
            self.receipts.push(receipt);
            self.writes.append(writes);
        }
    }

    /// Returns the time at which the group must be settled, unless it is empty.
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    pub fn writes(&self) -> &Writes {
        &self.writes
    }

    pub fn has_receipt(&self, name: &str) -> bool {
        self.receipts.iter().any(|receipt| receipt == name)
    }

    /// True if the group has members, and can wait for one more call.
    pub fn is_open(&self) -> bool {
        let reply_bytes: usize = self.members.iter().map(|(_, reply)| reply.encoded_len()).sum();
        self.deadline.is_some_and(|deadline| Instant::now() < deadline)
            && reply_bytes < MAX_REPLY_BYTES
            && self.writes.has_space_for(&[], &TableReply::default())
    }

    /// Commits the changes, or reads the fence if there are none, and answers all members.
    ///
    /// The error is for a later call, which has seen changes that may not exist.
    pub async fn settle(&mut self, storage: &Storage, stored: &mut Receipts) -> Result<(), Failure> {
        let Group { mut members, receipts, writes, .. } = std::mem::take(self);
        if members.is_empty() {
            return Ok(());
        }
        let passed = if receipts.is_empty() {
            storage.confirm().await.map_err(Failure::from)
        } else {
            // A deletion ends a generation, so it joins no group, and can only be the first member.
            storage.commit(writes).await.map(|trash_id| members[0].1.trash_id = trash_id)
        };
        let Err(mut failure) = passed else {
            debug!(calls = members.len(), writes = receipts.len(), "calls have passed the fence");
            receipts.iter().for_each(|name| stored.add(name, Instant::now()));
            members.into_iter().for_each(|(caller, reply)| caller.reply(&reply));
            return Ok(());
        };
        if members.len() > 1 {
            // Perhaps only one call is to blame. A repeated call shares no commit, and so gets its own result.
            failure = failure.into_repeat();
        } else if matches!(failure, Failure::Refused(_))
            && let Err(error) = storage.confirm().await
        {
            failure = error.into();
        }
        members.into_iter().for_each(|(caller, _)| caller.fail(&failure));
        Err(failure.into_repeat())
    }
}
