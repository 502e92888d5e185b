//! Extracts the parts of an update that the server can store, and reports the parts that it leaves out.
//!
//! An editor sends everything the room lacks in one update, and its later edits depend on that update. If the server
//! rejected the whole update for one oversized picture, the editor could never sync again. Each part is therefore
//! checked separately:
//!
//! | part | result |
//! |---|---|
//! | too large for an update, or of an unsupported kind | replaced by a deleted element and listed in [`Accepted::left_out`] |
//! | after a clock gap, or dependent on such a part | not applied yet; [`Accepted::missing`] lists the clocks it needs |
//! | everything else | kept, in updates that can be pushed one after the other |
//!
//! The server replaces omitted content with a deleted element that has the same clocks. Edits that depend on those
//! clocks can therefore still be applied. The update [`Accepted::repair`] deletes the omitted content from the editor's
//! copy too, so that the copy matches the room's document.

mod dependencies;
mod left_out;

use bytes::Bytes;
use conclave_types::limits::{MAX_UPDATE_BYTES, UPDATE_PART_BYTES};
use conclave_types::{Clocks, RequiredClock};

use crate::admission::{Survey, UpdateError, survey};
use crate::deletions::{joined, write_deletions};
use crate::order::visit_blocks_in_causal_order;
use crate::places::{MAX_NESTED_TYPES, Places};
use crate::split::part::{Parts, Sizes};
use crate::structure::Bounds;
use dependencies::Applicable;
pub use left_out::LeftOut;
use left_out::RootTypeNameFinder;

/// The result of [`accept`] for one update.
#[derive(Debug, Default)]
pub struct Accepted {
    /// The updates to store, in order. No update in the list depends on a later update.
    pub parts: Vec<Bytes>,
    /// Elements of the update that the server refuses permanently, whatever the document contains.
    pub left_out: Vec<LeftOut>,
    /// An update that deletes the elements in `left_out`. Applying it makes the sender's copy of the document match the
    /// server's copy.
    pub repair: Option<Bytes>,
    /// The clocks that the document must reach, one per Yjs client, before the blocks that were held back can be
    /// applied. Empty if no block was held back.
    pub missing: Vec<RequiredClock>,
}

/// Splits an editor's update into smaller updates that the server can store. Elements that the server cannot store are
/// left out and reported. The update may be as large as a whole document.
///
/// `known` is the state vector of the document that will receive the update, or a subset of that state vector. Blocks
/// whose dependencies are in neither `known` nor the update are held back. If `known` is `None`, the document is
/// assumed to have all dependencies. None of the returned updates exceeds `max_bytes` or the maximum update size.
///
/// The running time is nearly linear in the update's size. The update's Yjs blocks are copied unchanged into the
/// returned parts.
///
/// # Errors
///
/// - The errors of [`admit`](crate::admit) if the update is malformed or its blocks have cyclic dependencies.
/// - The errors of [`split`](crate::split()) if the update has more bytes or elements than one client message may have.
pub fn accept(update: &Bytes, known: Option<&Clocks>, max_bytes: usize) -> Result<Accepted, UpdateError> {
    let largest = max_bytes.min(MAX_UPDATE_BYTES);
    let sizes = Sizes { usual: largest.min(UPDATE_PART_BYTES), largest };
    let Applicable { update: applicable, flawed, missing } = dependencies::applicable(update, known)?;
    let mut finder = RootTypeNameFinder::new(update);
    let mut left_out: Vec<LeftOut> = flawed.into_iter().map(|flawed| finder.flawed(flawed)).collect();
    let (applicable, survey) = shallow(applicable, &mut finder, &mut left_out)?;

    let is_small = applicable.len() <= sizes.usual && Bounds::UPDATE.check_client_count(survey.clients()).is_ok();
    if left_out.is_empty() && is_small {
        let says_something = !survey.clocks.added.is_empty() || survey.clocks.deletes;
        let parts = if says_something { vec![applicable] } else { Vec::new() };
        return Ok(Accepted { parts, missing, ..Accepted::default() });
    }
    let mut parts = Parts::new(&applicable, sizes);
    visit_blocks_in_causal_order(&applicable, &survey, |block| parts.add(block))?;
    left_out.extend(parts.take_oversized_elements().into_iter().map(|part| finder.too_large(part, largest)));
    let mut deleted = survey.deleted;
    let mut repair = None;
    if !left_out.is_empty() {
        let clocks = || left_out.iter().map(|part| part.clocks);
        let mut deletion = vec![0];
        write_deletions(clocks().collect(), &mut deletion);
        repair = Some(Bytes::from(deletion));
        // Other editors may have received the omitted elements directly from their author. Also store a deletion of the
        // omitted elements, so that those editors remove them when they sync with the room.
        deleted.extend(clocks());
        deleted = joined(deleted);
    }
    deleted.iter().try_for_each(|range| parts.delete(range))?;
    Ok(Accepted { parts: parts.finish(), left_out, repair, missing })
}

/// Removes the shared types that are nested deeper than `MAX_NESTED_TYPES` from the update.
fn shallow(
    update: Bytes,
    finder: &mut RootTypeNameFinder<'_>,
    left_out: &mut Vec<LeftOut>,
) -> Result<(Bytes, Survey), UpdateError> {
    let surveyed = survey(&update, Bounds::MESSAGE)?;
    if surveyed.types <= MAX_NESTED_TYPES {
        return Ok((update, surveyed));
    }
    let mut places = Places::for_stored_document();
    let shallow = places.add(&update, &surveyed)?;
    let too_deep = places.take_too_deeply_nested_elements();
    let shallow = (!too_deep.is_empty()).then(|| Bytes::from(shallow.into_owned()));
    let Some(shallow) = shallow else { return Ok((update, surveyed)) };
    left_out.extend(too_deep.into_iter().map(|clocks| finder.describe_too_deeply_nested_elements(clocks)));
    let surveyed = survey(&shallow, Bounds::MESSAGE)?;
    Ok((shallow, surveyed))
}
