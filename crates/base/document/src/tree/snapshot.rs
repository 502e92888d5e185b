//! Loads a whole document, to read its schema, its state and its JSON form.

use bytes::Bytes;
use conclave_types::{Clocks, YjsClient};
use serde_json::{Map, Value, json};
use yrs::branch::BranchPtr;
use yrs::types::text::YChange;
use yrs::{Any, Map as _, MapRef, Out, ReadTxn, StateVector, Text, TextRef, Transaction, WriteTxn, XmlTextRef};

use super::{DELTA, ID, MAX_DEPTH, SCHEMA_KEY, SCHEMA_ROOT, Schema, TEXT};
use crate::load::{DocumentError, Loaded, Pieces, transact};
use crate::{subdocuments, view};

/// Name of the list of children where the schema gives none.
const CHILDREN: &str = "children";

/// A document at one moment.
pub struct Snapshot {
    loaded: Loaded,
    levels: usize,
    options: subdocuments::Options,
}

impl Snapshot {
    /// Loads all updates of a document, in the order in which they were stored.
    pub fn load(updates: &[Bytes]) -> Result<Snapshot, DocumentError> {
        let pieces = Pieces::read(None, updates)?;
        let options = pieces.options_of_subdocuments()?;
        Ok(Snapshot { loaded: pieces.load(|txn| txn.gc(None))?, levels: pieces.levels, options })
    }

    /// Returns the whole document as one update.
    pub fn state(&self) -> Result<Bytes, DocumentError> {
        let state = self.loaded.read(|txn| txn.encode_state_as_update_v1(&StateVector::default()))?;
        Ok(self.options.put_back(state)?)
    }

    pub fn clocks(&self) -> Result<Clocks, DocumentError> {
        Ok(self.loaded.clocks()?)
    }

    /// Returns the text of the stored schema, if there is one.
    pub fn schema_text(&self) -> Result<Option<String>, DocumentError> {
        Ok(self.loaded.read(|txn| match MapRef::from(root_type(txn, SCHEMA_ROOT)?).get(txn, SCHEMA_KEY)? {
            Out::Any(Any::String(text)) => Some(text.to_string()),
            _ => None,
        })?)
    }

    /// Returns the JSON form of the tree in the root type `root`. Without a schema, the root's tag is that name.
    pub fn tree_json(&self, root: &str, schema: Option<&Schema>) -> Result<Value, DocumentError> {
        self.check_depth()?;
        let tag = schema.map_or(root, |schema| &schema.root);
        Ok(self.loaded.read(|txn| tagged(tag, properties(txn, root_type(txn, root), tag, schema)))?)
    }

    /// Returns all root types but the schema, as [`view`] renders them, except that XML is in its JSON form.
    pub fn roots_json(&self) -> Result<Map<String, Value>, DocumentError> {
        self.check_depth()?;
        Ok(self.loaded.read(|txn| {
            let roots = txn.root_refs().filter(|(name, _)| *name != SCHEMA_ROOT).filter_map(|(name, root)| {
                let branch = BranchPtr::from(root.try_branch()?);
                let is_xml = branch.len() > 0 && has_only_xml(txn, branch);
                let json = if is_xml { properties(txn, Some(branch), "", None) } else { view::root(branch, txn) };
                Some((name.to_owned(), json))
            });
            roots.collect()
        })?)
    }

    /// True if the root type exists and has no children but XML nodes.
    pub fn holds_xml(&self, root: &str) -> Result<bool, DocumentError> {
        Ok(self.loaded.read(|txn| root_type(txn, root).is_some_and(|branch| has_only_xml(txn, branch)))?)
    }

    fn check_depth(&self) -> Result<(), DocumentError> {
        if self.levels > MAX_DEPTH { Err(DocumentError::TooDeep { limit: MAX_DEPTH }) } else { Ok(()) }
    }
}

/// Returns the update that stores `schema` in the document that consists of `updates`.
pub fn store_schema(updates: &[Bytes], schema: &Schema, client: YjsClient) -> Result<Bytes, DocumentError> {
    let loaded = Pieces::read(None, updates)?.load_for_editing(client, |_| ())?;
    let update = transact(loaded.doc(), |txn| {
        txn.get_or_insert_map(SCHEMA_ROOT).insert(txn, SCHEMA_KEY, schema.json().to_string());
        txn.encode_update_v1()
    });
    Ok(update?.into())
}

fn root_type(txn: &Transaction<'_>, root: &str) -> Option<BranchPtr> {
    txn.root_refs().find(|(name, _)| *name == root)?.1.try_branch().map(BranchPtr::from)
}

fn has_only_xml(txn: &Transaction<'_>, branch: BranchPtr) -> bool {
    let pieces = TextRef::from(branch).diff(txn, YChange::identity);
    pieces.iter().filter(|piece| view::is_xml(&piece.insert)).count() == branch.len() as usize
}

fn properties(txn: &Transaction<'_>, element: Option<BranchPtr>, tag: &str, schema: Option<&Schema>) -> Value {
    let list = schema.and_then(|schema| schema.children_of(tag)).map(|children| children.property.as_str());
    let (mut object, mut children, mut delta) = (Map::new(), Vec::new(), Vec::new());
    if let Some(element) = element {
        for (name, value) in MapRef::from(element).iter(txn).filter(|(name, _)| *name != ID) {
            object.insert(name.to_owned(), view::value(value, txn));
        }
        // Unlike `children`, `diff` also copes with content that is not XML.
        for child in TextRef::from(element).diff(txn, YChange::identity) {
            match child.insert {
                Out::YXmlText(text) if tag == TEXT && list.is_none() => delta.extend(runs(txn, &text)),
                Out::YXmlText(text) => children.push(tagged(TEXT, tagged(DELTA, runs(txn, &text).into()))),
                Out::YXmlElement(ref node) => {
                    let branch = child.insert.try_branch().map(BranchPtr::from);
                    children.push(tagged(node.tag(), properties(txn, branch, node.tag(), schema)));
                }
                other => children.push(view::value(other, txn)),
            }
        }
    }
    if !delta.is_empty() {
        object.insert(DELTA.to_owned(), delta.into());
    }
    if list.is_some() || !children.is_empty() {
        object.insert(list.unwrap_or(CHILDREN).to_owned(), children.into());
    }
    object.into()
}

fn runs(txn: &Transaction<'_>, text: &XmlTextRef) -> Vec<Value> {
    let runs = text.diff(txn, YChange::identity).into_iter().map(|run| {
        let formats = run.attributes.iter().flat_map(|formats| formats.iter());
        let formats: Map<_, _> = formats.map(|(name, value)| (name.to_string(), view::plain(value))).collect();
        json!({"insert": view::value(run.insert, txn), "attributes": formats})
    });
    runs.collect()
}

fn tagged(tag: &str, value: Value) -> Value {
    Map::from_iter([(tag.to_owned(), value)]).into()
}
