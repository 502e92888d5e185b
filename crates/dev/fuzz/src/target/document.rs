//! Fuzzes sequences of updates to one document. If the server accepts an update and has all its dependencies, yrs must
//! apply it completely and keep nothing pending.

use bytes::Bytes;
use conclave_document::{Replica, ReplicaError, admit};
use conclave_types::{Fit, YjsClient};

use super::held::Held;
use super::{Outcome, Target};
use crate::corpus;
use crate::grammar::World;
use crate::input::Input;
use crate::random::Random;

/// Number of consecutive updates from a recorded editing session that form one seed input of the fuzzer.
const WINDOW: usize = 8;

pub struct Documents;

impl Target for Documents {
    fn seeds(&self) -> Vec<Input> {
        let mut seeds = vec![
            Input { parts: corpus::orphans(8_000) },
            // Several updates that are each within the nesting limit but exceed it together.
            Input { parts: [0, 200, 400].map(|from| Bytes::from(corpus::update_with_nested_arrays(from, 200))).into() },
        ];
        for session in corpus::sessions().into_iter().chain([corpus::typed()]) {
            for from in (0..session.len().saturating_sub(WINDOW)).step_by(session.len() / 12 + 1) {
                let mut parts = Vec::with_capacity(WINDOW + 1);
                if from > 0 {
                    parts.push(corpus::whole(&session[..from]));
                }
                parts.extend_from_slice(&session[from..from + WINDOW]);
                seeds.push(Input { parts });
            }
        }
        seeds
    }

    fn make(&self, random: &mut Random) -> Input {
        let mut world = World::default();
        Input { parts: (0..2 + random.below(10)).map(|_| world.update(random)).collect() }
    }

    fn run(&self, input: &Input) -> Outcome {
        let (mut held, mut replica) = (Held::default(), Some(Replica::new(YjsClient(99))));
        let mut outcome = Outcome::Refused;
        for update in &input.parts {
            let Ok(clocks) = admit(update) else { continue };
            if held.fit(&clocks) != Fit::New {
                continue;
            }
            let mut next = held.clone();
            next.keep(update.clone(), &clocks);
            // Skip the update if applying it would make the document impossible to read or compact.
            if next.check().is_err() {
                outcome = Outcome::Unread;
                continue;
            }
            held = next;
            if outcome == Outcome::Refused {
                outcome = Outcome::Passed;
            }
            follow(&mut replica, update, &held);
        }
        outcome
    }
}

/// Applies an accepted update to a client's copy of the document. Sets the copy to `None` once the document's types are
/// nested too deeply for the client to read.
fn follow(replica: &mut Option<Replica>, update: &[u8], held: &Held) {
    let Some(follower) = replica else { return };
    match follower.apply(update) {
        Ok(_) => {
            assert!(!follower.has_updates_awaiting_dependencies(), "what fits is kept aside");
            assert_eq!(follower.clocks(), held.clocks, "a client counts other clocks");
        }
        Err(ReplicaError::OutOfRange { .. } | ReplicaError::SplitsCharacter { .. }) => panic!("an update is no edit"),
        // The update failed on the client's copy, although the server accepted it. This can happen because the copy
        // still holds deleted content that the server has garbage-collected. Rebuild the copy from all updates.
        Err(ReplicaError::Document(_)) => {
            let mut anew = Replica::new(YjsClient(99));
            let applied = held.log.iter().try_for_each(|update| anew.apply(update).map(drop));
            *replica = applied.is_ok().then_some(anew);
        }
    }
}
