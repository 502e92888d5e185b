//! A linearizability checker for one object: Wing and Gong's search, with Lowe's memoisation of visited configurations.
//!
//! This checker ignores the revisions that the server reports, so it is independent of the revision-based checks. An
//! operation with an unknown outcome may take effect at any time after its invocation, even after all other operations.
//! The search can take time exponential in the number of concurrent operations, so [`MAX_CHECKED_OPERATIONS`] and
//! [`MAX_CONFIGURATIONS`] bound it. If the search exceeds its limit, the result is `Order::TooHard`, not success.

use std::collections::HashSet;
use std::hash::Hash;

/// Maximum number of operations checked per object. A longer history is truncated to this length.
pub const MAX_CHECKED_OPERATIONS: usize = 400;
/// Maximum number of configurations that the linearizability search explores. A configuration is a set of operations
/// that are already linearized, together with the resulting state. Beyond this limit, the history is reported as too
/// hard to check.
pub const MAX_CONFIGURATIONS: usize = 400_000;

/// The sequential model of an object; each value is one state.
pub trait Model: Clone + Eq + Hash {
    type Operation;

    /// Returns the state after `operation`, or `None` if its recorded result is impossible in this state.
    fn step(&self, operation: &Self::Operation) -> Option<Self>;
}

/// An operation with its invocation and return times. `returned` is `None` if the outcome is unknown.
#[derive(Debug, Clone)]
pub struct Timed<O> {
    pub invoked: u64,
    pub returned: Option<u64>,
    pub operation: O,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    Exists,
    /// The history is not linearizable. `ordered` is the largest number of operations that the search could put in a
    /// valid order.
    None {
        ordered: usize,
    },
    TooHard,
}

/// The invocation or the return of an operation that the search has not yet placed in the linear order.
#[derive(Clone, Copy)]
struct Event {
    operation: usize,
    is_return: bool,
    before: usize,
    after: usize,
}

/// A doubly linked list whose elements can be removed and restored. Index 0 is the head.
struct Events(Vec<Event>);

impl Events {
    fn of<O>(history: &[Timed<O>]) -> (Events, Vec<usize>) {
        let mut times: Vec<(u64, bool, usize)> = Vec::with_capacity(history.len() * 2);
        for (operation, timed) in history.iter().enumerate() {
            times.push((timed.invoked, false, operation));
            times.push((timed.returned.unwrap_or(u64::MAX), true, operation));
        }
        // If one operation is invoked at the same time as another returns, the invocation sorts first. The two
        // operations then count as concurrent.
        times.sort_unstable();
        let head = Event { operation: usize::MAX, is_return: false, before: 0, after: 1 };
        let mut events = vec![head];
        let mut returns = vec![0; history.len()];
        for (place, (_, is_return, operation)) in times.into_iter().enumerate() {
            events.push(Event { operation, is_return, before: place, after: place + 2 });
            if is_return {
                returns[operation] = place + 1;
            }
        }
        (Events(events), returns)
    }

    fn take(&mut self, place: usize) {
        let Event { before, after, .. } = self.0[place];
        self.0[before].after = after;
        if after < self.0.len() {
            self.0[after].before = before;
        }
    }

    fn relink_removed_event(&mut self, place: usize) {
        let Event { before, after, .. } = self.0[place];
        self.0[before].after = place;
        if after < self.0.len() {
            self.0[after].before = place;
        }
    }

    fn first(&self) -> usize {
        self.0[0].after
    }

    fn get(&self, place: usize) -> Option<Event> {
        self.0.get(place).copied()
    }
}

/// Returns the operations to check. One that had not returned when an omitted operation began may have seen its effect,
/// so it counts as unanswered.
fn truncate<O>(history: &[Timed<O>]) -> Vec<Timed<&O>> {
    let (kept, omitted) = history.split_at(history.len().min(MAX_CHECKED_OPERATIONS));
    let end = omitted.iter().map(|timed| timed.invoked).min().unwrap_or(u64::MAX);
    kept.iter()
        .map(|Timed { invoked, returned, operation }| Timed {
            invoked: *invoked,
            returned: returned.filter(|returned| *returned < end),
            operation,
        })
        .collect()
}

/// Searches for a linearization of `history`, starting from the state `initial`.
pub fn order<M: Model>(initial: M, history: &[Timed<M::Operation>]) -> Order {
    let history = truncate(history);
    let (mut events, returns) = Events::of(&history);
    let mut ordered = vec![0_u64; history.len().div_ceil(64)];
    let mut tried: HashSet<(Vec<u64>, M)> = HashSet::new();
    let (mut state, mut most) = (initial, 0);
    let mut stack: Vec<(usize, M)> = Vec::new();
    let mut place = events.first();
    let known = history.iter().filter(|timed| timed.returned.is_some()).count();
    let mut known_ordered = 0;
    while known_ordered < known {
        let Some(event) = events.get(place) else { return Order::None { ordered: most } };
        if event.is_return {
            // The search has reached the return of an operation that it has not yet placed in the linear order. An
            // operation must take effect before it returns, so an earlier choice was wrong. Undo the last choice.
            let Some((call, before)) = stack.pop() else { return Order::None { ordered: most } };
            let operation = events.0[call].operation;
            state = before;
            ordered[operation / 64] &= !(1 << (operation % 64));
            known_ordered -= usize::from(history[operation].returned.is_some());
            events.relink_removed_event(returns[operation]);
            events.relink_removed_event(call);
            place = events.0[call].after;
            continue;
        }
        let next = state.step(history[event.operation].operation);
        let is_new = next.filter(|next| {
            let mut with = ordered.clone();
            with[event.operation / 64] |= 1 << (event.operation % 64);
            tried.insert((with, next.clone()))
        });
        let Some(next) = is_new else {
            place = event.after;
            continue;
        };
        if tried.len() > MAX_CONFIGURATIONS {
            return Order::TooHard;
        }
        stack.push((place, std::mem::replace(&mut state, next)));
        ordered[event.operation / 64] |= 1 << (event.operation % 64);
        known_ordered += usize::from(history[event.operation].returned.is_some());
        most = most.max(stack.len());
        events.take(place);
        events.take(returns[event.operation]);
        place = events.first();
    }
    Order::Exists
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A number that can be set and read.
    #[derive(Clone, PartialEq, Eq, Hash)]
    struct Register(u32);

    #[derive(Clone, Copy)]
    enum Do {
        Set(u32),
        Read(u32),
    }

    impl Model for Register {
        type Operation = Do;

        fn step(&self, operation: &Do) -> Option<Register> {
            match operation {
                Do::Set(value) => Some(Register(*value)),
                Do::Read(value) => (self.0 == *value).then(|| self.clone()),
            }
        }
    }

    fn linearize_register_history(history: &[(u64, u64, Do)]) -> Order {
        let timed = |(invoked, returned, operation): &(u64, u64, Do)| Timed {
            invoked: *invoked,
            returned: (*returned > 0).then_some(*returned),
            operation: *operation,
        };
        order(Register(0), &history.iter().map(timed).collect::<Vec<_>>())
    }

    #[test]
    fn linearizable_history_is_accepted() {
        assert_eq!(linearize_register_history(&[]), Order::Exists);
        assert_eq!(linearize_register_history(&[(1, 2, Do::Set(1)), (3, 4, Do::Read(1))]), Order::Exists);
        // Concurrent operations may take effect in either order: here the write takes effect between the two reads.
        assert_eq!(
            linearize_register_history(&[(1, 9, Do::Set(1)), (2, 3, Do::Read(0)), (4, 5, Do::Read(1))]),
            Order::Exists
        );
        assert_eq!(
            linearize_register_history(&[(1, 9, Do::Set(1)), (2, 8, Do::Set(2)), (10, 11, Do::Read(1))]),
            Order::Exists
        );
    }

    #[test]
    fn read_of_an_overwritten_value_is_not_linearizable() {
        assert_eq!(linearize_register_history(&[(1, 2, Do::Set(1)), (3, 4, Do::Read(0))]), Order::None { ordered: 1 });
        let back = [(1, 9, Do::Set(1)), (2, 3, Do::Read(1)), (4, 5, Do::Read(0))];
        assert!(matches!(linearize_register_history(&back), Order::None { .. }));
        let twice = [(1, 2, Do::Set(1)), (3, 4, Do::Set(2)), (5, 9, Do::Read(2)), (6, 8, Do::Read(1))];
        assert!(matches!(linearize_register_history(&twice), Order::None { .. }));
    }

    #[test]
    fn write_with_unknown_outcome_may_take_effect_late_or_never() {
        assert_eq!(
            linearize_register_history(&[(1, 0, Do::Set(1)), (3, 4, Do::Read(0)), (5, 6, Do::Read(1))]),
            Order::Exists
        );
        assert_eq!(linearize_register_history(&[(1, 0, Do::Set(1)), (3, 4, Do::Read(0))]), Order::Exists);
        let back = [(1, 0, Do::Set(1)), (3, 4, Do::Read(1)), (5, 6, Do::Read(0))];
        assert!(matches!(linearize_register_history(&back), Order::None { .. }));
    }

    #[test]
    fn last_checked_read_may_see_an_omitted_write_only_if_they_overlap() {
        let last = MAX_CHECKED_OPERATIONS as u64;
        for (write_invoked, expected) in [(1, Order::Exists), (3, Order::None { ordered: MAX_CHECKED_OPERATIONS - 1 })]
        {
            let mut history: Vec<_> = (1..last).map(|at| (at, at, Do::Read(0))).collect();
            history.extend([(last, last + 2, Do::Read(1)), (last + write_invoked, last + 4, Do::Set(1))]);
            assert_eq!(linearize_register_history(&history), expected);
        }
    }

    #[test]
    fn search_that_exceeds_its_state_limit_reports_the_history_as_too_hard() {
        // The read returns 99, which no write stores. To prove the read wrong, the search would have to try all orders
        // of the 40 concurrent writes.
        let mut history: Vec<(u64, u64, Do)> = (0..40).map(|at| (at, 1_000, Do::Set(at as u32 + 1))).collect();
        history.push((500, 900, Do::Read(99)));
        assert_eq!(linearize_register_history(&history), Order::TooHard);
    }
}
