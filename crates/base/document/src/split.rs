//! Splits an oversized update into smaller updates that can be sent in sequence.
//!
//! A client that was offline for a long time sends all its edits in one update of many MiB. The parts are in causal
//! order: first the blocks, then the delete set. A document that can apply the whole update can therefore apply the
//! parts one by one, with the same result.

pub(crate) mod part;

use bytes::Bytes;
use conclave_types::limits::MAX_UPDATE_BYTES;

use crate::admission::{UpdateError, parse_update_and_check_nesting};
use crate::order::visit_blocks_in_causal_order;
use crate::structure::Bounds;
use part::{Parts, Sizes};

/// Splits `update` into parts, and returns them in the order in which they must be applied. A part has at most
/// `max_bytes`, and never exceeds the maximum size of an update. An update that needs no splitting is returned without
/// copying. For an empty update, the result may be empty.
///
/// Accepts input up to the maximum document size and takes nearly linear time. Blocks are copied unchanged. Only a
/// block too large for any part is split, between two characters or values, as Yjs would split it.
///
/// # Errors
///
/// - The parsing errors of [`admit`](crate::admit).
/// - [`UpdateError::TooManyElements`] if the update has implausibly many blocks.
/// - [`UpdateError::TooLarge`] if the update exceeds the maximum document size. The error reports that limit.
/// - [`UpdateError::TooLarge`] if a single value, embed, format, binary or name exceeds the maximum size of a part. The
///   error reports that limit. [`accept`](crate::accept()) omits such an element instead.
pub fn split(update: &Bytes, max_bytes: usize) -> Result<Vec<Bytes>, UpdateError> {
    split_with_size_limits(update, Sizes { usual: max_bytes, largest: max_bytes })
}

/// Like [`split`], but accepts an element that is larger than `usual_bytes` and cannot be split, such as a picture.
/// That element starts a new part, which may be as large as the maximum update size.
pub fn split_allowing_large_elements(update: &Bytes, usual_bytes: usize) -> Result<Vec<Bytes>, UpdateError> {
    split_with_size_limits(update, Sizes { usual: usual_bytes, largest: MAX_UPDATE_BYTES })
}

fn split_with_size_limits(update: &Bytes, sizes: Sizes) -> Result<Vec<Bytes>, UpdateError> {
    let sizes = Sizes { usual: sizes.usual.min(MAX_UPDATE_BYTES), largest: sizes.largest.min(MAX_UPDATE_BYTES) };
    if update.len() <= sizes.usual {
        match parse_update_and_check_nesting(update, Bounds::UPDATE) {
            Ok(_) => return Ok(vec![update.clone()]),
            // An update with too many clients is not an error here: split it into parts with fewer clients each.
            Err(UpdateError::TooManyClients { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    let survey = parse_update_and_check_nesting(update, Bounds::MESSAGE)?;
    let mut parts = Parts::new(update, sizes);
    visit_blocks_in_causal_order(update, &survey, |block| parts.add(block))?;
    if let Some(part) = parts.take_oversized_elements().first() {
        return Err(UpdateError::TooLarge { bytes: part.bytes, limit: sizes.largest });
    }
    survey.deleted.iter().try_for_each(|range| parts.delete(range))?;
    Ok(parts.finish())
}
