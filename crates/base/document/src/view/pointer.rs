//! Renders the value at a JSON Pointer, without the rest of the document.

use serde_json::Value;
use yrs::branch::BranchPtr;
use yrs::{Any, Array, ArrayRef, BranchID, Map, MapRef, Out, ReadTxn};

use super::rich::{Renderer, TREE};
use super::{document, has_entries, is_json_array, named_root, value};
use crate::emptied::Roots;
use crate::load::DocumentError;

/// Returns what `pointer` selects in the JSON of the whole document, or below [`TREE`] in its tree view. A root type
/// of that name hides the tree view.
pub fn find(txn: &impl ReadTxn, roots: &Roots, pointer: &str) -> Result<Option<Value>, DocumentError> {
    match split(pointer) {
        Some((name, rest)) if name == TREE && BranchID::get_root(txn, TREE).is_none() => in_tree(txn, roots, rest),
        _ => Ok(in_plain_view(txn, roots, pointer)),
    }
}

fn in_tree(txn: &impl ReadTxn, roots: &Roots, pointer: &str) -> Result<Option<Value>, DocumentError> {
    let mut renderer = Renderer::new(txn, roots);
    let Some((name, rest)) = split(pointer) else { return renderer.document().map(Some) };
    let Some(root) = BranchID::get_root(txn, name.as_str()) else { return Ok(None) };
    Ok(renderer.root(&name, root)?.pointer_mut(rest).map(Value::take))
}

fn in_plain_view(txn: &impl ReadTxn, roots: &Roots, pointer: &str) -> Option<Value> {
    if pointer.is_empty() {
        return Some(document(txn, roots));
    }
    let (name, mut rest) = split(pointer)?;
    let branch = BranchID::get_root(txn, name.as_str())?;
    if rest.is_empty() {
        return Some(named_root(&name, branch, txn, roots));
    }
    let mut found = typed(branch, txn);
    while let Some((token, after)) = split(rest) {
        found = match &found {
            Out::YMap(map) => map.get(txn, &token)?,
            Out::YArray(array) if is_json_array(array, txn) => array.iter(txn).nth(index(&token)?)?,
            Out::Any(Any::Map(entries)) => Out::Any(entries.get(&token)?.clone()),
            Out::Any(Any::Array(elements)) => Out::Any(elements.get(index(&token)?)?.clone()),
            _ => return value(found, txn).pointer_mut(rest).map(Value::take),
        };
        rest = after;
    }
    Some(value(found, txn))
}

/// Gives a root type the kind that its JSON has, unless that has both attributes and children.
fn typed(branch: BranchPtr, txn: &impl ReadTxn) -> Out {
    let (map, array) = (MapRef::from(branch), ArrayRef::from(branch));
    if !has_entries(&map, txn) {
        Out::YArray(array)
    } else if array.iter(txn).next().is_none() {
        Out::YMap(map)
    } else {
        Out::UndefinedRef(branch)
    }
}

/// Returns the first token of a pointer, and the pointer that remains.
fn split(pointer: &str) -> Option<(String, &str)> {
    let tokens = pointer.strip_prefix('/')?;
    let (token, rest) = tokens.split_at(tokens.find('/').unwrap_or(tokens.len()));
    Some((token.replace("~1", "/").replace("~0", "~"), rest))
}

/// Parses an array index, which has no sign and no leading zeros.
fn index(token: &str) -> Option<usize> {
    token.parse().ok().filter(|index: &usize| index.to_string() == token)
}
