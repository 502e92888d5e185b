//! Fuzzes single Yjs updates. If the server accepts an update, then all later uses of the update must work: applying,
//! encoding, compacting, exporting as JSON, splitting and resending.

use bytes::Bytes;
use conclave_document::{CompactionError, UpdateError, admit, split, validate};
use conclave_types::{Clocks, Fit, UpdateClocks};

use super::held::Held;
use super::{Outcome, Target};
use crate::corpus;
use crate::grammar::World;
use crate::input::Input;
use crate::mutate::put_number;
use crate::random::Random;

/// Size up to which the server validates an update by applying it as a trial. If such an update passes validation, the
/// resulting document must be readable.
const REHEARSED_BYTES: usize = 4 << 10;
/// To apply a fuzzed update, this target first generates a document with the elements that the update depends on. The
/// generated document has at most `MAX_TYPES` arrays per Yjs client, and at most `MAX_CLIENTS` clients.
const MAX_TYPES: u64 = 40;
const MAX_CLIENTS: usize = 100;

pub struct Updates;

impl Target for Updates {
    fn seeds(&self) -> Vec<Input> {
        let typed = corpus::typed();
        let sessions = corpus::sessions();
        let wholes = sessions.iter().map(|session| corpus::whole(session));
        let mut updates = corpus::hostile_updates();
        updates.extend(wholes.chain([corpus::whole(&typed)]));
        updates.extend(typed.iter().step_by(10).cloned());
        updates.extend(sessions.into_iter().flatten());
        updates.into_iter().map(Input::of).collect()
    }

    fn make(&self, random: &mut Random) -> Input {
        let mut world = World::default();
        let before = if random.true_once_in_n_times(2) { 0 } else { random.below(6) };
        (0..before).for_each(|_| drop(world.update(random)));
        Input::of(world.update(random))
    }

    fn run(&self, input: &Input) -> Outcome {
        let update = Bytes::copy_from_slice(input.first());
        let validated = validate(&update);
        let clocks = match admit(&update) {
            Ok(clocks) => clocks,
            Err(error) => {
                assert!(
                    validated.is_err() || is_undetectable_by_validate(&error),
                    "{error} is said by admission alone"
                );
                return Outcome::Refused;
            }
        };
        assert_eq!(validated.as_ref(), Ok(&clocks), "two readings differ");
        for max_bytes in [16, 100] {
            check_split(&update, &clocks, max_bytes);
        }
        let Some(mut held) = ground(&clocks) else { return Outcome::Passed };
        assert_ne!(held.fit(&clocks), Fit::Gap, "what it builds on is there");
        let alone = held.log.is_empty();
        let rehearsed = update.len() <= REHEARSED_BYTES;
        held.keep(update, &clocks);
        match held.check() {
            Ok(_) => Outcome::Passed,
            Err(CompactionError::Different) => Outcome::Unread,
            Err(error) if alone && rehearsed => panic!("it was admitted and cannot be read: {error:?}"),
            Err(_) => Outcome::Unread,
        }
    }
}

/// True for errors that [`validate`] does not check for.
fn is_undetectable_by_validate(error: &UpdateError) -> bool {
    matches!(error, UpdateError::Unreadable(_) | UpdateError::Inapplicable(_) | UpdateError::TypeNesting { .. })
}

/// Splits `update`, and checks that the parts together add the same elements as `update`. Also checks that no part
/// depends on a later part.
fn check_split(update: &Bytes, whole: &UpdateClocks, max_bytes: usize) {
    let parts = match split(update, max_bytes) {
        Ok(parts) => parts,
        Err(UpdateError::TooLarge { bytes, limit }) => {
            return assert!(limit == max_bytes && bytes > max_bytes);
        }
        Err(error) => panic!("what is admitted is not split: {error}"),
    };
    let mut held = Held { log: Vec::new(), clocks: required_state_vector(whole) };
    for part in parts {
        let clocks = validate(&part).unwrap_or_else(|error| panic!("a part is not valid: {error}"));
        assert!(part.len() <= max_bytes, "a part is too large");
        assert_ne!(held.fit(&clocks), Fit::Gap, "a part builds on what comes after it");
        held.keep(part, &clocks);
    }
    for added in &whole.added {
        assert!(held.clocks[&added.client] >= added.to, "the parts leave something out");
    }
}

fn required_state_vector(clocks: &UpdateClocks) -> Clocks {
    let before = clocks.added.iter().map(|added| (added.client, added.from));
    let mut known = Clocks::new();
    for (client, clock) in before.chain(clocks.required.iter().map(|required| (required.client, required.clock))) {
        let end = known.entry(client).or_default();
        *end = clock.max(*end);
    }
    known.retain(|_, clock| *clock > 0);
    known
}

/// Builds a document to which an update with these `clocks` can be applied: it contains every element that the update
/// depends on. For each Yjs client, the first `MAX_TYPES` elements are arrays, and any further elements are marked as
/// deleted. Returns `None` if the document would be too large.
fn ground(clocks: &UpdateClocks) -> Option<Held> {
    let known = required_state_vector(clocks);
    if known.is_empty() {
        return Some(Held::default());
    }
    if known.len() > MAX_CLIENTS {
        return None;
    }
    let mut bytes = Vec::new();
    put_number(&mut bytes, known.len() as u64);
    for (client, end) in known.iter().rev() {
        let types = (*end).min(MAX_TYPES);
        put_number(&mut bytes, types + u64::from(types < *end));
        put_number(&mut bytes, client.0);
        bytes.push(0);
        for clock in 0..types {
            encode_element_header_after_previous(&mut bytes, 7, client.0, clock);
            bytes.push(0);
        }
        if types < *end {
            encode_element_header_after_previous(&mut bytes, 1, client.0, types);
            put_number(&mut bytes, end - types);
        }
    }
    bytes.push(0);
    let clocks = admit(&bytes).expect("a document of nested arrays is admitted");
    let mut held = Held::default();
    held.keep(Bytes::from(bytes), &clocks);
    Some(held)
}

/// Writes the kind and position of a Yjs element. The element at clock 0 goes into the root type `t`. Every other
/// element goes after the same client's previous element.
fn encode_element_header_after_previous(bytes: &mut Vec<u8>, kind: u8, client: u64, clock: u64) {
    match clock.checked_sub(1) {
        None => bytes.extend([kind, 1, 1, b't']),
        Some(left) => {
            bytes.push(kind | 0x80);
            put_number(bytes, client);
            put_number(bytes, left);
        }
    }
}
