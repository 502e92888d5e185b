//! Shares a limited amount, of bytes or of places, among projects and their participants.
//!
//! A [`Budget`] gives each participant a [`Share`]. A share hands out [`Held`] amounts, which return to the budget when
//! they are dropped. Two rules decide whether an amount is granted:
//!
//! | holder | may always fill the budget to | beyond that, may hold |
//! | --- | --- | --- |
//! | a project | 7/8 | half of what the other projects leave |
//! | a participant | 5/8 | half of what the other participants leave of the project's amount |
//!
//! A lone holder can therefore use most of the budget, and a newcomer still finds room.
//!
//! Work that should wait instead of being refused takes [`Turns`].
//!
//! Finding a share takes a lock. Taking and returning amounts does not.
//!
//! A gateway's [`Memory`] is such a budget, in which each request has a [`Footprint`]. This crate must not know what a
//! request does.

mod connection;
mod footprint;
mod memory;
#[cfg(test)]
mod tests;
mod turns;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

pub use connection::SharedConnection;
pub use footprint::{Charge, Footprint, cuttable};
pub use memory::{Memory, STALLED_AFTER};
pub use turns::{Turn, Turns};

/// Eighths of the limit up to which a project is never refused.
const PROJECT_EIGHTHS: usize = 7;
/// Eighths of the limit up to which a participant is never refused.
const PARTICIPANT_EIGHTHS: usize = 5;

/// A limit that projects share. Clones count together.
#[derive(Clone)]
pub struct Budget {
    limit: usize,
    all: Arc<Holder>,
}

/// One participant's access to a budget. Clones count together, as do all shares with the same names.
#[derive(Clone)]
pub struct Share {
    limit: usize,
    participant: Arc<Holder>,
}

/// An amount that counts until it is dropped.
#[must_use = "the amount returns to the budget when this is dropped"]
pub struct Held {
    share: Share,
    amount: usize,
}

/// The share that has no room for an amount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exceeded {
    Project,
    Participant,
}

/// A node in the tree of the budget, its projects and their participants. It exists while it has a share or a member.
#[derive(Default)]
struct Holder {
    name: Arc<str>,
    used: AtomicUsize,
    parent: Option<Arc<Holder>>,
    members: Mutex<BTreeMap<Arc<str>, Weak<Holder>>>,
}

impl Budget {
    /// Returns a budget whose holders together can take at most `limit`.
    pub fn new(limit: usize) -> Budget {
        Budget { limit, all: Arc::default() }
    }

    /// Returns a budget in which a lone participant can take exactly `amount`. Others can add 60% to that.
    pub fn for_one(amount: usize) -> Budget {
        Budget::new(amount.saturating_mul(8).div_ceil(PARTICIPANT_EIGHTHS))
    }

    /// Returns a participant's share. Any other division of a project, such as a room, can stand for the participant.
    pub fn share(&self, project: &str, participant: &str) -> Share {
        Share { limit: self.limit, participant: self.all.member(project).member(participant) }
    }

    pub fn limit(&self) -> usize {
        self.limit
    }

    pub fn used(&self) -> usize {
        self.all.used.load(Relaxed)
    }

    /// True if some holders may be refused. Until then, every amount that keeps this false is granted.
    pub fn is_tight(&self) -> bool {
        self.used() > eighths(self.limit, PARTICIPANT_EIGHTHS)
    }
}

impl Share {
    /// Takes `amount`, if the shares of the project and of the participant have room for it.
    pub fn take(&self, amount: usize) -> Result<Held, Exceeded> {
        let mut held = self.charge(0);
        held.grow(amount).map(|()| held)
    }

    /// Counts an amount that is already in use, even beyond the limit. The holder's next requests are then refused.
    pub fn charge(&self, amount: usize) -> Held {
        self.add(amount);
        Held { share: self.clone(), amount }
    }

    /// Fails if the project or the participant would hold too much with `more` added. Takes nothing.
    pub fn check(&self, more: usize) -> Result<(), Exceeded> {
        let [own, project, all] = self.holders().map(|holder| holder.used.load(Relaxed));
        if all.saturating_add(more) <= eighths(self.limit, PARTICIPANT_EIGHTHS) {
            return Ok(());
        }
        let others = all.saturating_sub(project);
        let for_project =
            eighths(self.limit, PROJECT_EIGHTHS).saturating_sub(others).max(half_left(self.limit, others));
        if own.saturating_add(more) > half_left(for_project, project.saturating_sub(own)) {
            let is_project_full = project.saturating_add(more) > for_project;
            return Err(if is_project_full { Exceeded::Project } else { Exceeded::Participant });
        }
        Ok(())
    }

    /// Returns the amount that the participant holds.
    pub fn used(&self) -> usize {
        self.participant.used.load(Relaxed)
    }

    /// Returns the amount that the participant's project holds.
    pub fn used_by_project(&self) -> usize {
        self.holders()[1].used.load(Relaxed)
    }

    pub fn project(&self) -> &str {
        &self.holders()[1].name
    }

    pub fn participant(&self) -> &str {
        &self.participant.name
    }

    /// Returns the participant, its project and the whole budget.
    fn holders(&self) -> [&Holder; 3] {
        let project = self.participant.parent.as_deref().expect("a participant has a project");
        [&self.participant, project, project.parent.as_deref().expect("a project has a budget")]
    }

    fn add(&self, amount: usize) {
        if amount > 0 {
            self.holders().iter().for_each(|holder| _ = holder.used.fetch_add(amount, Relaxed));
        }
    }

    fn subtract(&self, amount: usize) {
        if amount > 0 {
            self.holders().iter().for_each(|holder| _ = holder.used.fetch_sub(amount, Relaxed));
        }
    }
}

impl Held {
    /// Takes `more` like [`Share::take`]. After a refusal, the amount is unchanged.
    pub fn grow(&mut self, more: usize) -> Result<(), Exceeded> {
        // The first check keeps a refused amount from displacing others, even briefly. The second decides between
        // threads that both passed the first.
        self.share.check(more)?;
        self.set(self.amount + more);
        self.share.check(0).inspect_err(|_| self.set(self.amount - more))
    }

    /// Changes the amount, even beyond the limit, like [`Share::charge`].
    pub fn set(&mut self, amount: usize) {
        self.share.add(amount.saturating_sub(self.amount));
        self.share.subtract(self.amount.saturating_sub(amount));
        self.amount = amount;
    }

    pub fn amount(&self) -> usize {
        self.amount
    }

    pub fn share(&self) -> &Share {
        &self.share
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.share.subtract(self.amount);
    }
}

impl Holder {
    fn member(self: &Arc<Self>, name: &str) -> Arc<Holder> {
        let mut members = self.members.lock();
        members.get(name).and_then(Weak::upgrade).unwrap_or_else(|| {
            let (used, parent) = (AtomicUsize::new(0), Some(self.clone()));
            let member = Arc::new(Holder { name: name.into(), used, parent, members: Mutex::default() });
            members.insert(member.name.clone(), Arc::downgrade(&member));
            member
        })
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let Some(parent) = &self.parent else { return };
        let mut members = parent.members.lock();
        // Another thread may already have put a new holder under this name.
        if members.get(&self.name).is_some_and(|member| member.strong_count() == 0) {
            members.remove(&self.name);
        }
    }
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Exceeded::Project => "project",
            Exceeded::Participant => "participant",
        })
    }
}

impl fmt::Debug for Budget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.used(), self.limit)
    }
}

impl fmt::Debug for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} held by {}/{}", self.used(), self.project(), self.participant())
    }
}

impl fmt::Debug for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {:?}", self.amount, self.share)
    }
}

fn eighths(limit: usize, count: usize) -> usize {
    limit / 8 * count + limit % 8 * count / 8
}

/// Rounds up, so that the last unit can be taken.
fn half_left(limit: usize, taken: usize) -> usize {
    limit.saturating_sub(taken).div_ceil(2)
}
