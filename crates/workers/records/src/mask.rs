//! Decides which fields an update changes.

use prost_types::FieldMask;

use crate::Result;
use crate::fields::{invalid, unknown_path};

/// Takes each field's name and whether the request sets it. Returns for each whether it changes: if the mask names it, or
/// without a mask if it is set.
pub fn select<const N: usize>(mask: Option<&FieldMask>, fields: [(&str, bool); N]) -> Result<[bool; N]> {
    let Some(mask) = mask.filter(|mask| !mask.paths.is_empty()) else { return Ok(fields.map(|(_, is_set)| is_set)) };
    match mask.paths.iter().find(|path| fields.iter().all(|(name, _)| name != path)) {
        Some(path) => Err(unknown_path(path)),
        None => Ok(fields.map(|(name, _)| mask.paths.iter().any(|path| path == name))),
    }
}

/// Applies [`select`] to a request's `settings`. Returns them, and the names of the fields to take from them.
pub fn changes<S: Default, const N: usize>(
    settings: Option<S>,
    mask: Option<&FieldMask>,
    fields: fn(&S) -> [(&'static str, bool); N],
) -> Result<(S, Vec<&'static str>)> {
    let is_given = settings.is_some();
    let settings = settings.unwrap_or_default();
    let fields = fields(&settings);
    let selected = fields.iter().zip(select(mask, fields)?);
    let paths: Vec<_> = selected.filter_map(|((name, _), changes)| changes.then_some(*name)).collect();
    if is_given && paths.is_empty() {
        return Err(invalid("update_mask", "must name the fields of settings to clear"));
    }
    Ok((settings, paths))
}
