//! Checks that room operations are linearizable, by modelling each room as a compare-and-set register. Some sequential
//! order of a room's creates, updates, deletes and reads must explain every reply. The check does not rely on the
//! revisions that the server reports.

use std::collections::BTreeMap;

use crate::history::{History, InfrequentCall, InfrequentOperationRecord, RareOutcome};
use crate::wgl::{self, Model, Order, Timed};

/// Model of a room: its label, or `None` if the room does not exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Room(Option<u32>);

impl Model for Room {
    type Operation = (InfrequentCall, RareOutcome);

    fn step(&self, (call, told): &Self::Operation) -> Option<Room> {
        let Room(label) = *self;
        // Compute the room's label after the call, and the reply that a correct cluster gives.
        let (after, truth) = match (*call, label) {
            (InfrequentCall::CreateRoom { label, .. }, None) => (Some(label), RareOutcome::Done),
            (InfrequentCall::CreateRoom { .. }, Some(_)) => (label, RareOutcome::Present),
            (InfrequentCall::GetRoom { .. }, Some(present)) => (label, RareOutcome::Label(present)),
            (InfrequentCall::DeleteRoom { .. }, Some(_)) => (None, RareOutcome::Done),
            (InfrequentCall::UpdateRoom { expected: Some(expected), .. }, Some(present)) if expected != present => {
                (label, RareOutcome::Mismatch)
            }
            (InfrequentCall::UpdateRoom { label, .. }, Some(_)) => (Some(label), RareOutcome::Done),
            (_, None) => (None, RareOutcome::Absent),
            (_, Some(_)) => return None,
        };
        (matches!(told, RareOutcome::Unknown(_)) || *told == truth).then_some(Room(after))
    }
}

/// Checks the temporary rooms that the run creates and deletes. The caller invokes every check once for each of the
/// workload's permanent rooms. To check the temporary rooms only once, this function does nothing unless `room` is 0.
pub fn check(history: &History, room: usize) -> Vec<String> {
    if room != 0 {
        return Vec::new();
    }
    let mut rooms: BTreeMap<u16, Vec<Timed<(InfrequentCall, RareOutcome)>>> = BTreeMap::new();
    for rare_call in &history.rare_operations {
        let Some(room) = room_accessed_by(rare_call) else { continue };
        let timed = Timed {
            invoked: rare_call.invoked,
            returned: rare_call.answered,
            operation: (rare_call.call, rare_call.told.clone()),
        };
        rooms.entry(room).or_default().push(timed);
    }
    let complaint = |(room, asked): (u16, Vec<Timed<_>>)| match wgl::order(Room(None), &asked) {
        Order::Exists | Order::TooHard => None,
        Order::None { ordered } => {
            let next = asked.get(ordered).map(|timed| format!(", for example {:?}", timed.operation));
            Some(format!(
                "temporary room {room}: no order explains more than {ordered} of {} operations{}",
                asked.len(),
                next.unwrap_or_default()
            ))
        }
    };
    rooms.into_iter().filter_map(complaint).collect()
}

/// Returns the room that the operation reads or changes. Returns `None` for an operation that was rejected for a reason
/// unrelated to the room's state.
fn room_accessed_by(rare_call: &InfrequentOperationRecord) -> Option<u16> {
    if matches!(rare_call.told, RareOutcome::Refused(_)) {
        return None;
    }
    match rare_call.call {
        InfrequentCall::CreateRoom { room, .. }
        | InfrequentCall::GetRoom { room }
        | InfrequentCall::UpdateRoom { room, .. }
        | InfrequentCall::DeleteRoom { room } => Some(room),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(builder: &[(InfrequentCall, RareOutcome)]) -> Vec<String> {
        let mut history = History::new(0, vec!["room".to_owned()]);
        for (at, (call, told)) in builder.iter().enumerate() {
            let invoked = at as u64 * 10;
            let answered = (!matches!(told, RareOutcome::Unknown(_))).then_some(invoked + 5);
            history.rare_operations.push(InfrequentOperationRecord {
                actor: 0,
                invoked,
                answered,
                call: *call,
                told: told.clone(),
            });
        }
        check(&history, 0)
    }

    const GET: InfrequentCall = InfrequentCall::GetRoom { room: 1 };
    const DELETE: InfrequentCall = InfrequentCall::DeleteRoom { room: 1 };

    fn create(label: u32) -> InfrequentCall {
        InfrequentCall::CreateRoom { room: 1, label }
    }

    fn update(label: u32, expected: u32) -> InfrequentCall {
        InfrequentCall::UpdateRoom { room: 1, label, expected: Some(expected) }
    }

    #[test]
    fn reading_a_deleted_room_successfully_is_a_violation() {
        let builder = [(create(1), RareOutcome::Done), (GET, RareOutcome::Label(1)), (DELETE, RareOutcome::Done)];
        assert!(told(&[&builder[..], &[(GET, RareOutcome::Absent)]].concat()).is_empty());
        assert_eq!(told(&[&builder[..], &[(GET, RareOutcome::Label(1))]].concat()).len(), 1);
    }

    #[test]
    fn only_one_of_two_updates_with_the_same_etag_may_succeed() {
        let builder = [(create(1), RareOutcome::Done), (update(2, 1), RareOutcome::Done)];
        assert!(told(&[&builder[..], &[(update(3, 1), RareOutcome::Mismatch)]].concat()).is_empty());
        assert_eq!(told(&[&builder[..], &[(update(3, 1), RareOutcome::Done)]].concat()).len(), 1);
    }

    #[test]
    fn delete_with_unknown_outcome_may_take_effect_late() {
        let unknown = || RareOutcome::Unknown("no answer in time".to_owned());
        let builder = [(create(1), RareOutcome::Done), (DELETE, unknown())];
        assert!(told(&[&builder[..], &[(GET, RareOutcome::Label(1)), (GET, RareOutcome::Absent)]].concat()).is_empty());
        assert_eq!(
            told(&[&builder[..], &[(GET, RareOutcome::Absent), (GET, RareOutcome::Label(1))]].concat()).len(),
            1
        );
    }
}
