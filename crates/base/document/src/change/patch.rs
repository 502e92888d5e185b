//! Applies a JSON Patch (RFC 6902) to Yjs shared types.
//!
//! The first segment of each JSON Pointer path names a Yjs root type. A root type that was never written counts as
//! existing and empty. A patch can add, replace and remove a root type's content, but not the whole document.

mod exact;
mod place;

use std::collections::HashMap;

use conclave_types::limits::{MAX_UPDATE_BYTES, MAX_UPDATE_NESTING};
use serde::Deserialize;
use serde_json::Value;
use yrs::{Array, ArrayRef, Map, MapRef, Out, Text, TransactionMut, WriteTxn};

use super::shape::{Shape, kept, same, shape_of_root};
use super::text::rewrite;
use super::{Budget, ChangeError, Copied, OVER_BUDGET};
use crate::emptied::Roots;
use crate::places::MAX_NESTED_TYPES;
use crate::view;
use exact::{Inexact, find_number_that_f64_cannot_store};
use place::{Place, emptied};

/// Maximum number of operations in one patch.
pub const MAX_PATCH_OPERATIONS: usize = 1_000;

/// Maximum length of an array in a patch value. Inserting an element scans all earlier elements, so the time to insert
/// an array grows quadratically with its length.
const MAX_ARRAY_ELEMENTS: usize = 10_000;
/// The estimated cost of a patch is counted in operations. This many array elements count as one operation.
const ELEMENTS_PER_OPERATION: usize = 16;

/// A list of operations that are applied in order and atomically.
#[derive(Debug, Clone, PartialEq)]
pub struct Patch(Vec<Step>);

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(tag = "op", rename_all = "lowercase")]
enum Step {
    Add { path: String, value: Value },
    Remove { path: String },
    Replace { path: String, value: Value },
    Move { from: String, path: String },
    Copy { from: String, path: String },
    Test { path: String, value: Value },
}

impl Patch {
    /// Parses a patch. The JSON may be no larger than the maximum update size.
    pub fn parse(json: &str) -> Result<Patch, ChangeError> {
        if json.len() > MAX_UPDATE_BYTES {
            return Err(ChangeError::TooLarge { bytes: json.len() });
        }
        if let Some(Inexact { operation, number }) = find_number_that_f64_cannot_store(json) {
            let rule =
                format!("has the number {number:.40}, which a document does not hold exactly: send it as a text");
            return Err(ChangeError::invalid(format!("operations[{operation}].value"), rule));
        }
        let steps: Vec<Step> = serde_json::from_str(json)
            .map_err(|error| ChangeError::invalid("patch", format!("is no JSON Patch: {error}")))?;
        if steps.len() > MAX_PATCH_OPERATIONS {
            let rule = format!("has {} operations, at most {MAX_PATCH_OPERATIONS} are taken", steps.len());
            return Err(ChangeError::invalid("patch", rule));
        }
        Ok(Patch(steps))
    }

    /// Estimates the cost of applying the patch. The unit is the cost of one simple operation.
    pub(super) fn weight(&self) -> usize {
        let elements = |step: &Step| match step {
            Step::Add { value, .. } | Step::Replace { value, .. } => elements(value),
            _ => 0,
        };
        self.0.len() + self.0.iter().map(elements).sum::<usize>() / ELEMENTS_PER_OPERATION
    }

    pub(super) fn apply(&self, txn: &mut TransactionMut<'_>, roots: &Roots) -> Result<(), ChangeError> {
        let mut patcher = Patcher { txn, roots, budget: Budget(MAX_UPDATE_BYTES), kinds: HashMap::new(), number: 0 };
        for (number, step) in self.0.iter().enumerate() {
            patcher.number = number;
            patcher.step(step)?;
        }
        Ok(())
    }
}

struct Patcher<'a, 'b> {
    txn: &'a mut TransactionMut<'b>,
    /// The root types before the patch.
    roots: &'a Roots,
    budget: Budget,
    /// The kind of each root type that the patch has used: `{}` for a map, `[]` for an array and `""` for a text. The
    /// kind is remembered here because Yjs cannot tell the kind of an empty root type.
    kinds: HashMap<String, Value>,
    /// Index of the patch operation that is being applied.
    number: usize,
}

type Done<T = ()> = Result<T, ChangeError>;

impl Patcher<'_, '_> {
    fn step(&mut self, step: &Step) -> Done {
        match step {
            Step::Add { path, value } => self.add(path, value, None),
            Step::Remove { path } => self.remove(path),
            Step::Replace { path, value } => self.replace(path, value),
            Step::Copy { from, path } => {
                let (value, copy) = self.copy(from)?;
                self.add(path, &value, copy)
            }
            Step::Move { from, path } if path == from => {
                let place = self.place("from", from)?;
                self.find("from", &place).map(drop)
            }
            Step::Move { from, path } if path.starts_with(&format!("{from}/")) => {
                Err(self.invalid("path", "lies inside of what is moved"))
            }
            Step::Move { from, path } => {
                let (value, copy) = self.copy(from)?;
                self.remove(from)?;
                self.add(path, &value, copy)
            }
            Step::Test { path, value } => {
                let place = self.place("path", path)?;
                self.assume_kind_of_empty_root_type(&place, value);
                let passed = same(&self.value("path", &place)?, value);
                if passed { Ok(()) } else { Err(ChangeError::TestFailed(self.number)) }
            }
        }
    }

    /// Adds `value` at `path`. If `copy` is given, inserts that Yjs value instead; `value` is then its JSON form.
    fn add(&mut self, path: &str, value: &Value, copy: Option<Copied>) -> Done {
        self.spend(path, value)?;
        match self.place("path", path)? {
            Place::Root(root) => self.set_root(&root, value),
            Place::Entry(map, key) => {
                match copy {
                    Some(copy) => drop(map.insert(self.txn, key, copy)),
                    None => self.set_entry(&map, &key, value),
                }
                Ok(())
            }
            Place::Element(array, at) => {
                let length = array.len(self.txn);
                let at = at.unwrap_or(length);
                if at > length {
                    return Err(self.invalid("path", &format!("is index {at}, beyond the array's {length} elements")));
                }
                array.insert(self.txn, at, copy.unwrap_or_else(|| Copied::Plain(kept(value))));
                Ok(())
            }
        }
    }

    fn replace(&mut self, path: &str, value: &Value) -> Done {
        self.spend(path, value)?;
        match self.place("path", path)? {
            Place::Root(root) => self.set_root(&root, value),
            Place::Entry(map, key) if map.contains_key(self.txn, &key) => {
                self.set_entry(&map, &key, value);
                Ok(())
            }
            Place::Element(array, Some(at)) if at < array.len(self.txn) => {
                self.set_element(&array, at, value);
                Ok(())
            }
            _ => Err(self.missing("path")),
        }
    }

    fn remove(&mut self, path: &str) -> Done {
        match self.place("path", path)? {
            Place::Root(root) => {
                self.kinds.remove(&root);
                self.clear_root(&root)
            }
            Place::Entry(map, key) if map.contains_key(self.txn, &key) => {
                map.remove(self.txn, &key);
                Ok(())
            }
            Place::Element(array, Some(at)) if at < array.len(self.txn) => {
                array.remove(self.txn, at);
                Ok(())
            }
            _ => Err(self.missing("path")),
        }
    }

    /// Returns the value at `from` in two forms: as JSON, and as a deep copy that keeps its Yjs types. For a root type,
    /// only the JSON is returned.
    fn copy(&mut self, from: &str) -> Done<(Value, Option<Copied>)> {
        let place = self.place("from", from)?;
        let value = self.value("from", &place)?;
        let copy = match place {
            Place::Root(_) => None,
            _ => {
                let found = self.find("from", &place)?;
                self.budget.deduct_size_of_formats_and_embeds(&found, self.txn).ok_or(OVER_BUDGET)?;
                Some(Copied::of(&found, self.txn))
            }
        };
        Ok((value, copy))
    }

    fn spend(&mut self, path: &str, value: &Value) -> Done {
        let bytes = value.to_string().len();
        self.budget.spend(bytes).ok_or(OVER_BUDGET)?;
        let depth = path.matches('/').count() + depth(value);
        if depth > MAX_UPDATE_NESTING.min(MAX_NESTED_TYPES) {
            return Err(self.invalid("value", "is nested too deep"));
        }
        let longest = longest_array_length(value);
        if longest > MAX_ARRAY_ELEMENTS {
            let rule = format!("has an array of {longest} elements, at most {MAX_ARRAY_ELEMENTS} are taken at once");
            return Err(self.invalid("value", &rule));
        }
        Ok(())
    }

    fn set_root(&mut self, root: &str, value: &Value) -> Done {
        let kind = emptied(value)
            .ok_or_else(|| self.invalid("value", "must be an object, an array or a text: it is a root type's"))?;
        self.kinds.insert(root.to_owned(), kind);
        let shape = shape_of_root(self.txn, root);
        if self.edit_shared_type_in_place(&shape, value) {
            return Ok(());
        }
        self.clear_root(root)?;
        match value {
            Value::Object(entries) => {
                let map = self.txn.get_or_insert_map(root);
                entries.iter().for_each(|(key, value)| drop(map.insert(self.txn, key.as_str(), kept(value))));
            }
            Value::Array(elements) => {
                let array = self.txn.get_or_insert_array(root);
                elements.iter().for_each(|element| drop(array.push_back(self.txn, kept(element))));
            }
            Value::String(text) => {
                let shared = self.txn.get_or_insert_text(root);
                shared.insert(self.txn, 0, text);
            }
            _ => {}
        }
        Ok(())
    }

    fn clear_root(&mut self, root: &str) -> Done {
        match shape_of_root(self.txn, root) {
            Shape::Nothing => {}
            Shape::Map(map) => map.clear(self.txn),
            Shape::Array(array) => {
                let length = array.len(self.txn);
                array.remove_range(self.txn, 0, length);
            }
            Shape::Text(text) => {
                let length = text.len(self.txn);
                text.remove_range(self.txn, 0, length);
            }
            Shape::Plain => return Err(self.invalid("path", "names XML, which a patch does not change")),
        }
        Ok(())
    }

    fn set_entry(&mut self, map: &MapRef, key: &str, value: &Value) {
        let present = map.get(self.txn, key);
        if !present.is_some_and(|present| self.try_update_in_place(present, value)) {
            map.insert(self.txn, key, kept(value));
        }
    }

    fn set_element(&mut self, array: &ArrayRef, at: u32, value: &Value) {
        let present = array.get(self.txn, at);
        if !present.is_some_and(|present| self.try_update_in_place(present, value)) {
            array.remove(self.txn, at);
            array.insert(self.txn, at, kept(value));
        }
    }

    /// True if `present` already equals `value`, or was edited in place to equal it.
    fn try_update_in_place(&mut self, present: Out, value: &Value) -> bool {
        let shape = Shape::of(&present);
        same(&view::value(present, self.txn), value) || self.edit_shared_type_in_place(&shape, value)
    }

    fn edit_shared_type_in_place(&mut self, shape: &Shape, value: &Value) -> bool {
        match (shape, value) {
            (Shape::Map(map), Value::Object(wanted)) => {
                let present: Vec<String> = map.keys(self.txn).map(str::to_owned).collect();
                for key in present.iter().filter(|key| !wanted.contains_key(*key)) {
                    map.remove(self.txn, key);
                }
                wanted.iter().for_each(|(key, value)| self.set_entry(map, key, value));
                true
            }
            (Shape::Array(array), Value::Array(wanted)) => {
                self.edit_array_to_match(array, wanted);
                true
            }
            (Shape::Text(text), Value::String(wanted)) => rewrite(text, self.txn, wanted),
            _ => false,
        }
    }

    /// Changes the array to `wanted`, leaving the common prefix and suffix untouched.
    fn edit_array_to_match(&mut self, array: &ArrayRef, wanted: &[Value]) {
        let present: Vec<Value> = array.iter(self.txn).map(|element| view::value(element, self.txn)).collect();
        let prefix = present.iter().zip(wanted).take_while(|(one, other)| same(one, other)).count();
        let (old, new) = (&present[prefix..], &wanted[prefix..]);
        let suffix = old.iter().rev().zip(new.iter().rev()).take_while(|(one, other)| same(one, other)).count();
        let (old, new) = (old.len() - suffix, &new[..new.len() - suffix]);
        let both = old.min(new.len());
        for (at, value) in new[..both].iter().enumerate() {
            self.set_element(array, (prefix + at) as u32, value);
        }
        if old > both {
            array.remove_range(self.txn, (prefix + both) as u32, (old - both) as u32);
        }
        for (at, value) in new.iter().enumerate().skip(both) {
            array.insert(self.txn, (prefix + at) as u32, kept(value));
        }
    }

    fn invalid(&self, field: &str, rule: &str) -> ChangeError {
        ChangeError::invalid(format!("operations[{}].{field}", self.number), rule)
    }

    fn missing(&self, field: &str) -> ChangeError {
        self.invalid(field, "names nothing that is there")
    }
}

/// Counts the elements of all arrays in a value, including nested arrays.
fn elements(value: &Value) -> usize {
    match value {
        Value::Object(entries) => entries.values().map(elements).sum(),
        Value::Array(inner) => inner.len() + inner.iter().map(elements).sum::<usize>(),
        _ => 0,
    }
}

fn longest_array_length(value: &Value) -> usize {
    match value {
        Value::Object(entries) => entries.values().map(longest_array_length).max().unwrap_or_default(),
        Value::Array(inner) => inner.iter().map(longest_array_length).max().unwrap_or_default().max(inner.len()),
        _ => 0,
    }
}

fn depth(value: &Value) -> usize {
    // The recursion is bounded: serde_json parses at most 128 levels.
    match value {
        Value::Object(entries) => 1 + entries.values().map(depth).max().unwrap_or_default(),
        Value::Array(elements) => 1 + elements.iter().map(depth).max().unwrap_or_default(),
        _ => 0,
    }
}
