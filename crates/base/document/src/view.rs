//! Renders a document as JSON, for users and tools without a Yjs library.
//!
//! This is the plain view, in which texts and XML are strings. `rich` renders the tree view, which omits nothing.
//!
//! Updates do not record the kind of a root type (such as map, array or text), so it is inferred from the content
//! ([`root`]). Nested types do record their kind. Rendering is recursive, and its depth is bounded by
//! `MAX_NESTED_TYPES` for shared types and by `MAX_UPDATE_NESTING` for values.

pub mod number;
pub(crate) mod pointer;
pub(crate) mod rich;
pub(crate) mod runs;
mod xml;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use serde_json::{Map, Value};
use yrs::branch::BranchPtr;
use yrs::types::TypeRef;
use yrs::types::text::{Diff, YChange};
use yrs::{Any, Array, ArrayRef, GetString, Map as _, MapRef, Out, ReadTxn, Text, TextRef};

use crate::emptied::Roots;
use crate::load::{DocumentError, Loaded, Pieces};

/// Returns the document as a JSON object with one entry per root type.
///
/// A map becomes an object, an array stays an array, and text and XML become strings. A root type that has both map
/// entries and list elements becomes `{"attributes": …, "children": …}`. Formats and embeds of a `Y.Text` are
/// omitted. Bytes become base64, and a subdocument becomes `{"guid": …}`. Non-finite numbers and `undefined` become
/// null.
///
/// A root type whose content has all been deleted becomes `{}` if it was a map, and `[]` otherwise.
pub fn to_json(base: Option<&[u8]>, tail: &[Bytes]) -> Result<Value, DocumentError> {
    let (loaded, roots) = load(base, tail)?;
    Ok(loaded.read(|txn| document(txn, &roots))?)
}

/// Returns the plain view and the tree view of a document.
pub(crate) fn both(base: Option<&[u8]>, tail: &[Bytes]) -> Result<(Value, Value), DocumentError> {
    let (loaded, roots) = load(base, tail)?;
    loaded.read(|txn| {
        let tree = rich::Renderer::new(txn, &roots).document()?;
        Ok((document(txn, &roots), tree))
    })?
}

fn load(base: Option<&[u8]>, tail: &[Bytes]) -> Result<(Loaded, Roots), DocumentError> {
    let loaded = Pieces::read(base, tail)?.load(|_| ())?;
    let mut roots = Roots::default();
    base.into_iter().chain(tail.iter().map(Bytes::as_ref)).try_for_each(|update| roots.add(update))?;
    Ok((loaded, roots))
}

fn document(txn: &impl ReadTxn, roots: &Roots) -> Value {
    let entries = txn.root_refs().filter_map(|(name, root_type)| {
        let branch = root_type.try_branch().map(BranchPtr::from)?;
        Some((name.to_owned(), named_root(name, branch, txn, roots)))
    });
    Value::Object(entries.collect())
}

fn named_root(name: &str, branch: BranchPtr, txn: &impl ReadTxn, roots: &Roots) -> Value {
    with_kind_if_empty(root(branch, txn), name, roots)
}

fn with_kind_if_empty(root: Value, name: &str, roots: &Roots) -> Value {
    match root {
        Value::Array(elements) if elements.is_empty() && roots.is_map(name) => Value::Object(Map::new()),
        other => other,
    }
}

/// True if the map has an entry. `len` would visit all of them.
pub fn has_entries(map: &MapRef, txn: &impl ReadTxn) -> bool {
    map.keys(txn).next().is_some()
}

/// Renders a root type as JSON, and infers its kind from its content. A root type with keys is a map, one with strings
/// is a text, and one with only XML nodes is XML. Any other is an array.
pub fn root(branch: BranchPtr, txn: &impl ReadTxn) -> Value {
    let map = MapRef::from(branch);
    if !has_entries(&map, txn) {
        return sequence(branch, txn);
    }
    let attributes = object(&map, txn);
    if ArrayRef::from(branch).iter(txn).next().is_none() {
        return attributes;
    }
    Value::Object(Map::from_iter([
        ("attributes".to_owned(), attributes),
        ("children".to_owned(), sequence(branch, txn)),
    ]))
}

fn sequence(branch: BranchPtr, txn: &impl ReadTxn) -> Value {
    let text = TextRef::from(branch);
    // Read the shared type as a text with `diff`, to find out whether it holds text, XML or array elements. If the type
    // is an array, it has no characters, so `diff` returns only nested types and embeds.
    let pieces = text.diff(txn, YChange::identity);
    if pieces.iter().any(|piece| is_text(&piece.insert)) {
        Value::String(text.get_string(txn))
    } else if is_only_xml(&pieces, branch) {
        xml::nodes(branch, txn)
    } else {
        array(&ArrayRef::from(branch), txn)
    }
}

fn is_only_xml(pieces: &[Diff<YChange>], branch: BranchPtr) -> bool {
    !pieces.is_empty() && pieces.len() == branch.len() as usize && pieces.iter().all(|piece| is_xml(&piece.insert))
}

/// True if a chunk returned by yrs's `diff` is a string or an embed.
pub fn is_text(piece: &Out) -> bool {
    matches!(piece, Out::Any(_))
}

/// True for a text, and for any other type with characters or embeds, over which yrs cannot iterate as an array.
pub fn is_text_type(branch: BranchPtr, txn: &impl ReadTxn) -> bool {
    matches!(branch.type_ref(), TypeRef::Text | TypeRef::XmlText)
        || TextRef::from(branch).diff(txn, YChange::identity).iter().any(|piece| is_text(&piece.insert))
}

pub fn is_xml(piece: &Out) -> bool {
    matches!(piece, Out::YXmlElement(_) | Out::YXmlText(_) | Out::YXmlFragment(_))
}

pub fn value(out: Out, txn: &impl ReadTxn) -> Value {
    match out {
        Out::Any(any) => plain(&any),
        Out::YText(text) => Value::String(text.get_string(txn)),
        Out::YArray(elements) => nested_array_to_json(&elements, txn),
        Out::YMap(entries) => object(&entries, txn),
        Out::YXmlElement(_) | Out::YXmlText(_) | Out::YXmlFragment(_) => xml::node(out, txn),
        Out::YDoc(doc) => Value::Object(Map::from_iter([("guid".to_owned(), Value::String(doc.guid().to_string()))])),
        Out::UndefinedRef(branch) => root(branch, txn),
    }
}

/// Renders a nested array as JSON. No real editor writes text directly into an array, but an update can. Such an array
/// is rendered as a string instead of being iterated, because yrs loops forever if the text has a surrogate pair.
fn nested_array_to_json(elements: &ArrayRef, txn: &impl ReadTxn) -> Value {
    sequence(BranchPtr::from(elements.as_ref()), txn)
}

/// True if a nested Yjs array is rendered as a JSON array: it contains no text, and not only XML.
pub fn is_json_array(elements: &ArrayRef, txn: &impl ReadTxn) -> bool {
    let branch = BranchPtr::from(elements.as_ref());
    let pieces = TextRef::from(branch).diff(txn, YChange::identity);
    !pieces.iter().any(|piece| is_text(&piece.insert)) && !is_only_xml(&pieces, branch)
}

fn array(elements: &ArrayRef, txn: &impl ReadTxn) -> Value {
    Value::Array(elements.iter(txn).map(|element| value(element, txn)).collect())
}

fn object(entries: &MapRef, txn: &impl ReadTxn) -> Value {
    Value::Object(entries.iter(txn).map(|(key, entry)| (key.to_owned(), value(entry, txn))).collect())
}

pub fn plain(any: &Any) -> Value {
    match any {
        Any::Null | Any::Undefined => Value::Null,
        Any::Bool(bool) => Value::Bool(*bool),
        Any::Number(number) => number::to_json(*number),
        Any::String(text) => Value::String(text.to_string()),
        Any::Buffer(bytes) => Value::String(BASE64_STANDARD.encode(bytes)),
        Any::Array(elements) => Value::Array(elements.iter().map(plain).collect()),
        Any::Map(entries) => Value::Object(entries.iter().map(|(key, any)| (key.clone(), plain(any))).collect()),
    }
}
