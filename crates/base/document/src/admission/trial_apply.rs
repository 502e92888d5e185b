//! Tests a small update before it is stored, by applying it to a stub document.
//!
//! The check does not load the real document. The stub document contains exactly the elements that the update depends
//! on. If the update uses an element as a parent, the stub holds that element as a shared type. The stub holds all
//! other elements as deleted elements. The check catches updates that yrs cannot apply or encode in any document.
//! Errors that depend on the real document's content appear only when that document is read.

use std::borrow::Cow;

use conclave_types::{Clocks, YjsClient};
use yrs::updates::decoder::Decode;
use yrs::{ReadTxn, StateVector, Update};

use super::{Survey, UpdateError};
use crate::guard;
use crate::load::{DocumentError, Loaded};
use crate::places::Places;
use crate::structure::Bounds;

/// Maximum size of an update that is tested by applying it to a small stand-in document. Edits typed by hand are
/// smaller than this limit. Larger updates are whole documents or pasted text, and testing them would be too slow.
const MAX_TRIAL_BYTES: usize = 4 << 10;

pub fn test_update_on_stub_document(update: &[u8], survey: &Survey, decoded: Update) -> Result<(), UpdateError> {
    if update.len() > MAX_TRIAL_BYTES {
        return Ok(());
    }
    let refused = |error: DocumentError| UpdateError::Inapplicable(error.to_string());
    let (stage, known) = stage(survey);
    let decoded = if survey.is_structured { placed(&stage, update, survey)?.unwrap_or(decoded) } else { decoded };
    let stage = decode(&stage)?;
    let mut loaded = Loaded::empty(YjsClient(0));
    loaded.set_nesting_depth(survey.types);
    if survey.subdocuments > 0 {
        loaded.mark_as_having_subdocuments();
    }
    loaded.apply([stage, decoded], |txn| txn.gc(None)).map_err(refused)?;
    let encoded = loaded.read(|txn| txn.encode_state_as_update_v1(&StateVector::default()));
    let encoded = encoded.map_err(|panic| refused(panic.into()))?;
    let clocks = loaded.clocks().map_err(|panic| refused(panic.into()))?;
    let again = super::survey(&encoded, Bounds::DOCUMENT)?;
    let complete =
        clocks == expected(known, survey) && again.clocks.added.iter().map(|added| (added.client, added.to)).eq(clocks);
    if complete { Ok(()) } else { Err(UpdateError::Inapplicable("clocks are lost".to_owned())) }
}

/// Corrects the elements of `update` that name a neighbour or parent that cannot be right. `stage` is the encoded
/// stand-in document on which `update` is tested. Returns the corrected update, or `None` if no element needs
/// correction.
fn placed(stage: &[u8], update: &[u8], survey: &Survey) -> Result<Option<Update>, UpdateError> {
    let mut places = Places::for_stored_document();
    places.add(stage, &super::survey(stage, Bounds::DOCUMENT)?)?;
    match places.add(update, survey)? {
        Cow::Borrowed(_) => Ok(None),
        Cow::Owned(amended) => decode(&amended).map(Some),
    }
}

fn decode(update: &[u8]) -> Result<Update, UpdateError> {
    let decoded = guard::catch(|| Update::decode_v1(update));
    let decoded = decoded.map_err(|panic| UpdateError::Inapplicable(panic.to_string()))?;
    decoded.map_err(|error| UpdateError::Inapplicable(error.to_string()))
}

fn expected(mut known: Clocks, survey: &Survey) -> Clocks {
    survey.clocks.raise(&mut known);
    known
}

/// Builds a stub document on which the server can try out the update that it is validating. The stub contains every
/// element that this update depends on. Returns the stub, encoded as a Yjs update, and the stub's state vector.
///
/// The stub's elements form one sequence in one root type. They are ordered by descending Yjs client id, because yrs
/// applies them in that order.
fn stage(survey: &Survey) -> (Vec<u8>, Clocks) {
    let clocks = &survey.clocks;
    let mut known = Clocks::new();
    let before = clocks.added.iter().map(|added| (added.client, added.from));
    let built_on = clocks.required.iter().map(|required| (required.client, required.clock));
    for (client, clock) in before.chain(built_on).filter(|(_, clock)| *clock > 0) {
        let end = known.entry(client).or_default();
        *end = clock.max(*end);
    }
    let mut parents = survey.parents.clone();
    parents.sort_unstable();
    parents.dedup();
    let mut bytes = Vec::with_capacity(64);
    number(&mut bytes, known.len() as u64);
    let mut last = None;
    for (client, end) in known.iter().rev() {
        let first = parents.partition_point(|parent| parent.client < *client);
        let types = parents[first..].iter().take_while(|parent| parent.client == *client && parent.clock < *end);
        section(&mut bytes, *client, *end, types.map(|parent| parent.clock), &mut last);
    }
    bytes.push(0);
    (bytes, known)
}

/// Encodes one Yjs client's elements of the stub document, which stands in for the real document when an update is
/// applied as a test. The elements at the clocks in `types` are encoded as nested arrays. All other elements are
/// encoded as deleted.
fn section(
    bytes: &mut Vec<u8>,
    client: YjsClient,
    end: u64,
    types: impl Iterator<Item = u64>,
    last: &mut Option<(YjsClient, u64)>,
) {
    const DELETED: u8 = 1;
    const TYPE: u8 = 7;
    const ARRAY: u8 = 0;
    let mut blocks = Vec::with_capacity(32);
    let (mut clock, mut count) = (0, 0_u64);
    let mut block = |blocks: &mut Vec<u8>, clock: u64, content: u8, len: u64| {
        match last.replace((client, clock + len - 1)) {
            Some((client, clock)) => {
                blocks.push(0b1000_0000 | content);
                number(blocks, client.0);
                number(blocks, clock);
            }
            // The first element of the stub document has no left neighbour, so Yjs requires it to name its parent. Use
            // the root type with the empty name.
            None => blocks.extend([content, 1, 0]),
        }
        match content {
            TYPE => blocks.push(ARRAY),
            _ => number(blocks, len),
        }
        count += 1;
    };
    for at in types {
        if at > clock {
            block(&mut blocks, clock, DELETED, at - clock);
        }
        block(&mut blocks, at, TYPE, 1);
        clock = at + 1;
    }
    if end > clock {
        block(&mut blocks, clock, DELETED, end - clock);
    }
    number(bytes, count);
    number(bytes, client.0);
    number(bytes, 0);
    bytes.extend(blocks);
}

fn number(bytes: &mut Vec<u8>, number: u64) {
    crate::state_vector::write_varint(bytes, number);
}
