//! Resolves a JSON Pointer to a location in the document.

use conclave_types::limits::MAX_UPDATE_NESTING;
use serde_json::{Value, json};
use yrs::{Array, ArrayRef, Map, MapRef, Out, WriteTxn};

use super::{Done, Patcher};
use crate::change::shape::{Shape, branch, shape_of_root};
use crate::view;
use crate::view::rich::TREE;

/// The location that a path refers to: a root type, a map entry or an array element.
pub enum Place {
    Root(String),
    Entry(MapRef, String),
    Element(ArrayRef, Option<u32>),
}

impl Patcher<'_, '_> {
    pub fn value(&self, field: &str, place: &Place) -> Done<Value> {
        match place {
            Place::Root(root) if self.kinds.contains_key(root) && self.is_empty(root) => Ok(self.kinds[root].clone()),
            _ => Ok(view::value(self.find(field, place)?, self.txn)),
        }
    }

    pub fn find(&self, field: &str, place: &Place) -> Done<Out> {
        let found = match place {
            Place::Root(root) => branch(self.txn, root).map(Out::UndefinedRef),
            Place::Entry(map, key) => map.get(self.txn, key),
            Place::Element(array, at) => at.and_then(|at| array.get(self.txn, at)),
        };
        found.ok_or_else(|| self.missing(field))
    }

    /// Resolves the JSON Pointer `path` to a root type, a map entry or an array element.
    pub fn place(&mut self, field: &str, path: &str) -> Done<Place> {
        let tokens = self.tokens(field, path)?;
        let Some((root, rest)) = tokens.split_first() else {
            return Err(self.invalid(field, "names the whole document; name a root type, as in /text"));
        };
        if root == TREE && branch(self.txn, root).is_none() {
            return Err(self.invalid(field, "names the tree view, which is only read; name a root type, as in /text"));
        }
        let Some((last, between)) = rest.split_last() else { return Ok(Place::Root(root.clone())) };
        let mut shape = self.root(root, &rest[0]);
        for token in between {
            let out = match &shape {
                Shape::Map(map) => map.get(self.txn, token),
                Shape::Array(array) => index(token).flatten().and_then(|at| array.get(self.txn, at)),
                _ => None,
            };
            shape = Shape::of(&out.ok_or_else(|| self.missing(field))?);
        }
        match shape {
            Shape::Map(map) => Ok(Place::Entry(map, last.clone())),
            Shape::Array(array) => {
                let at = index(last)
                    .ok_or_else(|| self.invalid(field, "must end in an index, or - for the end, inside an array"))?;
                Ok(Place::Element(array, at))
            }
            _ => Err(self.invalid(field, "leads into something that is neither object nor array")),
        }
    }

    /// Prepares a JSON Patch `test` operation that compares an empty root type with `{}`, `[]` or `""`. Yjs does not
    /// record whether an empty root type is a map, an array or a text. This function therefore assumes that the root
    /// type is of the same kind as `value`, unless an earlier operation of the patch has already determined the kind.
    pub fn assume_kind_of_empty_root_type(&mut self, place: &Place, value: &Value) {
        match place {
            Place::Root(root) if emptied(value).as_ref() == Some(value) && self.is_empty(root) => {
                self.kinds.entry(root.clone()).or_insert_with(|| value.clone());
            }
            _ => {}
        }
    }

    fn is_empty(&self, root: &str) -> bool {
        matches!(shape_of_root(self.txn, root), Shape::Nothing)
    }

    /// Returns the root type named `root`, the first segment of a JSON Pointer. If the root type is empty, the
    /// pointer's second segment, `token`, helps to infer whether it is a map or an array.
    fn root(&mut self, root: &str, token: &str) -> Shape {
        let shape = shape_of_root(self.txn, root);
        let kind = match (&shape, self.kinds.get(root)) {
            (Shape::Map(_), _) => json!({}),
            (Shape::Array(_), _) => json!([]),
            (Shape::Nothing, Some(kind)) => kind.clone(),
            (Shape::Nothing, None) => self.infer_kind_of_empty_root_type(root, token),
            _ => return shape,
        };
        let shape = match (shape, &kind) {
            (Shape::Nothing, Value::Object(_)) => Shape::Map(self.txn.get_or_insert_map(root)),
            (Shape::Nothing, Value::Array(_)) => Shape::Array(self.txn.get_or_insert_array(root)),
            (shape, _) => shape,
        };
        self.kinds.insert(root.to_owned(), kind);
        shape
    }

    /// Infers whether an empty root type is a map or an array. A root type that once had content keeps the kind that it
    /// had then. A root type that was never used is an array if `token` is `0` or `-`, and otherwise a map. `token` is
    /// the segment of the JSON Pointer that follows the root's name.
    fn infer_kind_of_empty_root_type(&self, root: &str, token: &str) -> Value {
        let is_array = match index(token) {
            None => false,
            Some(_) if branch(self.txn, root).is_some() => !self.roots.is_map(root),
            Some(at) => at.is_none_or(|at| at == 0),
        };
        if is_array { json!([]) } else { json!({}) }
    }

    fn tokens(&self, field: &str, path: &str) -> Done<Vec<String>> {
        if path.is_empty() {
            return Ok(Vec::new());
        }
        let rest = path.strip_prefix('/').ok_or_else(|| self.invalid(field, "is no JSON pointer: it begins with /"))?;
        let tokens: Vec<String> = rest.split('/').map(|token| token.replace("~1", "/").replace("~0", "~")).collect();
        if tokens.len() > MAX_UPDATE_NESTING {
            return Err(self.invalid(field, "goes too deep"));
        }
        Ok(tokens)
    }
}

/// Returns an empty object, array or string of the same kind as `value`.
pub fn emptied(value: &Value) -> Option<Value> {
    match value {
        Value::Object(_) => Some(json!({})),
        Value::Array(_) => Some(json!([])),
        Value::String(_) => Some(json!("")),
        _ => None,
    }
}

/// Parses an array index without leading zeros. Returns `Some(None)` for `-` (the end of the array) and `None` if
/// invalid.
fn index(token: &str) -> Option<Option<u32>> {
    if token == "-" {
        return Some(None);
    }
    let plain = token.bytes().all(|byte| byte.is_ascii_digit()) && (token == "0" || !token.starts_with('0'));
    if plain { token.parse().ok().map(Some) } else { None }
}
