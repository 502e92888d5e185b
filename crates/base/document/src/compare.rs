//! Computes the difference between two states of a document, in a form that does not require Yjs.
//!
//! Texts are compared as character ranges. Everything else is compared as the JSON that [`crate::view`] produces.
//! If that leaves out a change to a root type, its tree view is compared too.

mod formats;

use std::collections::{BTreeSet, HashMap};

use serde_json::{Map, Value, json};

use crate::hunks::{hunks, text_hunks};
use crate::load::DocumentError;
use crate::restore::State;
use crate::view;
use crate::view::rich::TREE;

/// The changes that turn the older state into the newer state.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Comparison {
    /// Changes to each root type that is a text or XML. XML is compared as a string.
    pub texts: Vec<(String, Vec<TextChange>)>,
    /// JSON Patch operations for the root types that are neither text nor XML. Operations below `/$tree` follow. They
    /// refer to the tree view, and hold all changes of each root type whose strings omit a change.
    pub patch: Vec<Value>,
}

/// A replaced range of a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextChange {
    /// Position in the newer text, in UTF-16 code units.
    pub at: u32,
    pub deleted: String,
    pub inserted: String,
}

pub fn compare(from: State<'_>, to: State<'_>) -> Result<Comparison, DocumentError> {
    let (from, from_trees) = views(from)?;
    let (to, to_trees) = views(to)?;
    let mut comparison = Comparison::default();
    for root in from.keys().chain(to.keys()).collect::<BTreeSet<_>>() {
        match (from.get(root), to.get(root)) {
            (old, new) if old == new => {}
            (None | Some(Value::String(_)), None | Some(Value::String(_))) => {
                let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or_default().to_owned();
                let changes = text_changes(&text(from.get(root)), &text(to.get(root)));
                comparison.texts.push((root.clone(), changes));
            }
            (old, new) => change_root(&format!("/{}", token(root)), old, new, &mut comparison.patch),
        }
    }
    for root in from_trees.keys().chain(to_trees.keys()).collect::<BTreeSet<_>>() {
        let (old, new) = (from_trees.get(root), to_trees.get(root));
        let has_other_formats = || formats::differ(old.unwrap_or_default(), new.unwrap_or_default());
        if old != new && (from.get(root) == to.get(root) || has_other_formats()) {
            change_root(&format!("/{TREE}/{}", token(root)), old, new, &mut comparison.patch);
        }
    }
    Ok(comparison)
}

type RootTypes = Map<String, Value>;

/// Returns the root types in the plain view and in the tree view.
fn views(state: State<'_>) -> Result<(RootTypes, RootTypes), DocumentError> {
    let (plain, tree) = view::both(state.base, state.tail)?;
    Ok((non_empty_roots(plain), non_empty_roots(tree)))
}

/// Omits empty root types, because Yjs does not record whether they are maps, arrays or texts.
fn non_empty_roots(document: Value) -> RootTypes {
    let Value::Object(mut roots) = document else { return Map::new() };
    roots.retain(|_, value| match value {
        Value::Array(elements) => !elements.is_empty(),
        Value::Object(entries) => !entries.is_empty(),
        Value::String(text) => !text.is_empty(),
        _ => true,
    });
    roots
}

fn change_root(path: &str, old: Option<&Value>, new: Option<&Value>, patch: &mut Vec<Value>) {
    match (old, new) {
        (Some(old), Some(new)) => change(path, old, new, patch),
        (None, Some(new)) => patch.push(json!({"op": "add", "path": path, "value": new})),
        (_, None) => patch.push(json!({"op": "remove", "path": path})),
    }
}

fn text_changes(old: &str, new: &str) -> Vec<TextChange> {
    let [old, new] = [old, new].map(|text| text.chars().collect::<Vec<char>>());
    let numbers = |text: &[char]| text.iter().copied().map(u32::from).collect::<Vec<_>>();
    let (mut at, mut counted) = (0, 0);
    let change = |hunk: crate::hunks::Hunk| {
        at += new[counted..hunk.new.start].iter().map(|character| character.len_utf16() as u32).sum::<u32>();
        counted = hunk.new.start;
        TextChange { at, deleted: old[hunk.old].iter().collect(), inserted: new[hunk.new].iter().collect() }
    };
    text_hunks(&numbers(&old), &numbers(&new), Vec::new()).into_iter().map(change).collect()
}

/// Appends the operations that turn `old` into `new`. The document nesting limit bounds the recursion.
fn change(path: &str, old: &Value, new: &Value, patch: &mut Vec<Value>) {
    match (old, new) {
        _ if old == new => {}
        (Value::Object(old), Value::Object(new)) => {
            for (key, value) in old {
                let path = format!("{path}/{}", token(key));
                match new.get(key) {
                    Some(new) => change(&path, value, new, patch),
                    None => patch.push(json!({"op": "remove", "path": path})),
                }
            }
            for (key, value) in new.iter().filter(|(key, _)| !old.contains_key(*key)) {
                patch.push(json!({"op": "add", "path": format!("{path}/{}", token(key)), "value": value}));
            }
        }
        (Value::Array(old), Value::Array(new)) => change_array(path, old, new, patch),
        _ => patch.push(json!({"op": "replace", "path": path, "value": new})),
    }
}

/// Appends the JSON Patch operations that turn the array `old` into `new`. The operations start at the end of the
/// array, so that no operation shifts the indexes used by the following operations.
fn change_array(path: &str, old: &[Value], new: &[Value], patch: &mut Vec<Value>) {
    let mut names: HashMap<String, u32> = HashMap::new();
    let mut named = |values: &[Value]| -> Vec<u32> {
        let name = |value: &Value| {
            let next = names.len() as u32;
            *names.entry(value.to_string()).or_insert(next)
        };
        values.iter().map(name).collect()
    };
    let (old_names, new_names) = (named(old), named(new));
    for hunk in hunks(&old_names, &new_names).into_iter().rev() {
        let (found, wanted) = (&old[hunk.old.clone()], &new[hunk.new]);
        let both = found.len().min(wanted.len());
        let at = |index: usize| format!("{path}/{}", hunk.old.start + index);
        for index in (both..found.len()).rev() {
            patch.push(json!({"op": "remove", "path": at(index)}));
        }
        for (index, value) in wanted.iter().enumerate().skip(both) {
            patch.push(json!({"op": "add", "path": at(index), "value": value}));
        }
        (0..both).for_each(|index| change(&at(index), &found[index], &wanted[index], patch));
    }
}

/// Escapes a key for use in a JSON Pointer.
fn token(key: &str) -> String {
    key.replace('~', "~0").replace('/', "~1")
}
