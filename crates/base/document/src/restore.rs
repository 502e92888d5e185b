//! Restores an earlier state of a document by means of an ordinary update.
//!
//! A restore does not rewind the history. The update deletes content that was added after the earlier state, and
//! reinserts content that was deleted after it. The update touches only the content that differs, so concurrent edits
//! elsewhere survive and other editors' undo stacks keep working. To find the differences, shared types and characters
//! are matched by their Yjs ids, and other values by equality.
//!
//! A subdocument is only a reference, because its content is a document of its own. It is matched by its guid.

mod identity;
mod text;

use std::collections::{BTreeSet, HashMap, HashSet};

use bytes::Bytes;
use conclave_types::YjsClient;
use yrs::branch::{Branch, BranchPtr};
use yrs::types::text::DeltaPrelim;
use yrs::types::xml::XmlDeltaPrelim;
use yrs::{
    Any, Array, ArrayPrelim, ArrayRef, BranchID, Doc, In, Map, MapPrelim, MapRef, Options, Out, ReadTxn, TextRef,
    TransactionMut, Uuid, WriteTxn, XmlElementPrelim, XmlFragmentPrelim,
};

use crate::guard::Panicked;
use crate::hunks::hunks;
use crate::load::{DocumentError, Loaded, Pieces, transact};
use crate::view;
use identity::Identities;

/// The reason why a document could not be restored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl From<Panicked> for RestoreError {
    fn from(panic: Panicked) -> Self {
        Self::Document(panic.into())
    }
}

/// A document at one point in time: a self-contained update (`base`) and the updates applied after it (`tail`).
#[derive(Debug, Clone, Copy)]
pub struct State<'a> {
    pub base: Option<&'a [u8]>,
    pub tail: &'a [Bytes],
}

/// Returns the update that restores the content of `past`, or `None` if the content is already equal. No other writer
/// may use the Yjs client id `client`. The result may exceed the maximum update size (see [`crate::split()`]).
pub fn restore(present: State<'_>, past: State<'_>, client: YjsClient) -> Result<Option<Bytes>, RestoreError> {
    let (present, past) = (Pieces::read(present.base, present.tail)?, Pieces::read(past.base, past.tail)?);
    let options = past.options_of_subdocuments()?;
    let (mut present, past) = (present.load_for_editing(client, |_| ())?, past.load_for_editing(client, |_| ())?);
    if past.has_subdocuments() {
        present.mark_as_having_subdocuments();
    }
    let names: BTreeSet<String> = roots(&present)?.into_iter().chain(roots(&past)?).collect();
    create_missing_root_types(&present, &names)?;
    create_missing_root_types(&past, &names)?;
    let before = present.read(|txn| txn.snapshot())?;
    let update = transact(past.doc(), |past| {
        transact(present.doc(), |txn| {
            let identities = &mut Identities::new(txn, past);
            for name in &names {
                let found = (BranchID::get_root(txn, name.as_str()), BranchID::get_root(past, name.as_str()));
                if let (Some(present), Some(wanted)) = found {
                    Restorer { txn, past, identities }.branch(present, wanted);
                }
            }
            txn.encode_update_v1()
        })
    })??;
    let after = present.read(|txn| txn.snapshot())?;
    Ok((before != after).then(|| options.put_back(update)).transpose().map_err(DocumentError::from)?)
}

fn roots(loaded: &Loaded) -> Result<Vec<String>, Panicked> {
    loaded.read(|txn| txn.root_refs().map(|(name, _)| name.to_owned()).collect())
}

/// Creates the root types in `names` that yrs does not know yet. An unknown root type is equivalent to an empty one.
fn create_missing_root_types(loaded: &Loaded, names: &BTreeSet<String>) -> Result<(), Panicked> {
    let known: BTreeSet<String> = roots(loaded)?.into_iter().collect();
    transact(loaded.doc(), |txn| {
        for name in names.difference(&known) {
            txn.get_or_insert_map(name.as_str());
        }
    })
}

/// Edits the present document to match its earlier version, walking both recursively. The recursion depth is bounded,
/// because loading a document enforces the nesting limit.
struct Restorer<'a, 'b, 'c> {
    txn: &'a mut TransactionMut<'b>,
    /// Transaction on the earlier version of the document, which is never modified. yrs needs a mutable transaction to
    /// report the ids of characters.
    past: &'a mut TransactionMut<'c>,
    identities: &'a mut Identities,
}

impl Restorer<'_, '_, '_> {
    fn branch(&mut self, present: BranchPtr, wanted: BranchPtr) {
        self.entries(&MapRef::from(present), &MapRef::from(wanted));
        if view::is_text_type(present, self.txn) || view::is_text_type(wanted, self.past) {
            self.text(&TextRef::from(present), &TextRef::from(wanted));
        } else {
            self.elements(&ArrayRef::from(present), &ArrayRef::from(wanted));
        }
    }

    /// Changes the entries of `present`, a map or the attributes of an XML node, to match the earlier version `wanted`.
    fn entries(&mut self, present: &MapRef, wanted: &MapRef) {
        let gone = present.keys(self.txn).filter(|key| !wanted.contains_key(self.past, key));
        for key in gone.map(str::to_owned).collect::<Vec<_>>() {
            present.remove(self.txn, &key);
        }
        let wanted: Vec<(String, Out)> = wanted.iter(self.past).map(|(key, value)| (key.to_owned(), value)).collect();
        for (key, value) in wanted {
            let found = present.get(self.txn, &key);
            if found.is_some_and(|found| self.becomes(&found, &value)) {
                continue;
            }
            if let Out::YDoc(subdocument) = &value {
                present.insert(self.txn, key, reference(subdocument));
            } else {
                let made = present.insert(self.txn, key, emptied(&value));
                self.fill(&made, &value);
            }
        }
    }

    /// Edits `found` in place to equal `wanted` if both are shared types of the same kind. Returns true if the two
    /// values are equal afterwards.
    fn becomes(&mut self, found: &Out, wanted: &Out) -> bool {
        match (branch(found), branch(wanted)) {
            (Some(found), Some(wanted)) if found.type_ref() == wanted.type_ref() => {
                self.branch(found, wanted);
                true
            }
            (None, None) => found == wanted,
            _ => false,
        }
    }

    fn fill(&mut self, made: &Out, wanted: &Out) {
        if let (Some(made), Some(wanted)) = (branch(made), branch(wanted)) {
            self.branch(made, wanted);
        }
    }

    /// Restores the elements of an array or the children of an XML node.
    fn elements(&mut self, present: &ArrayRef, wanted: &ArrayRef) {
        let found: Vec<Out> = present.iter(self.txn).collect();
        let wanted: Vec<Out> = wanted.iter(self.past).collect();
        let mut names = Names::between(found.iter(), wanted.iter());
        let old: Vec<u32> = found.iter().map(|element| names.of(element, self.txn)).collect();
        let new: Vec<u32> = wanted.iter().map(|element| names.of(element, self.past)).collect();
        // Apply the hunks back to front, so that earlier indexes stay valid.
        let (mut left, mut right) = (old.len(), new.len());
        for hunk in hunks(&old, &new).into_iter().rev() {
            self.same(&found[hunk.old.end..left], &wanted[hunk.new.end..right]);
            if !hunk.old.is_empty() {
                present.remove_range(self.txn, hunk.old.start as u32, hunk.old.len() as u32);
            }
            self.insert(present, hunk.old.start as u32, &wanted[hunk.new.clone()]);
            (left, right) = (hunk.old.start, hunk.new.start);
        }
        self.same(&found[..left], &wanted[..right]);
    }

    /// Restores the content of array elements that exist in both the present and the earlier version.
    fn same(&mut self, found: &[Out], wanted: &[Out]) {
        found.iter().zip(wanted).for_each(|(found, wanted)| self.fill(found, wanted));
    }

    fn insert(&mut self, array: &ArrayRef, mut at: u32, elements: &[Out]) {
        let plain = |element: &Out| if let Out::Any(any) = element { Some(any.clone()) } else { None };
        for group in elements.chunk_by(|one, next| plain(one).is_some() && plain(next).is_some()) {
            match &group[0] {
                Out::Any(_) => array.insert_range(self.txn, at, group.iter().filter_map(plain)),
                Out::YDoc(subdocument) => drop(array.insert(self.txn, at, reference(subdocument))),
                shared => {
                    let made = array.insert(self.txn, at, emptied(shared));
                    self.fill(&made, shared);
                }
            }
            at += group.len() as u32;
        }
    }
}

fn branch(value: &Out) -> Option<BranchPtr> {
    let of = |branch: &Branch| Some(BranchPtr::from(branch));
    match value {
        Out::YText(text) => of(text.as_ref()),
        Out::YArray(array) => of(array.as_ref()),
        Out::YMap(map) => of(map.as_ref()),
        Out::YXmlElement(element) => of(element.as_ref()),
        Out::YXmlFragment(fragment) => of(fragment.as_ref()),
        Out::YXmlText(text) => of(text.as_ref()),
        Out::UndefinedRef(branch) => Some(*branch),
        Out::Any(_) | Out::YDoc(_) => None,
    }
}

/// If `value` is a shared type, returns an empty shared type of the same kind. If it is a plain value, returns a copy.
fn emptied(value: &Out) -> In {
    match value {
        Out::Any(any) => In::Any(any.clone()),
        Out::YText(_) => In::Text(DeltaPrelim::default()),
        Out::YArray(_) => In::Array(ArrayPrelim::default()),
        Out::YXmlElement(element) => {
            In::XmlElement(XmlElementPrelim::empty(element.try_tag().cloned().unwrap_or_default()))
        }
        Out::YXmlFragment(_) => In::XmlFragment(XmlFragmentPrelim::default()),
        Out::YXmlText(_) => In::XmlText(XmlDeltaPrelim::default()),
        // A subdocument (`YDoc`) cannot occur here: it is inserted as a `reference`, and no text embeds one.
        Out::YMap(_) | Out::UndefinedRef(_) | Out::YDoc(_) => In::Map(MapPrelim::default()),
    }
}

/// Returns a new reference to a subdocument. A yrs document has only one parent, and `In::Doc` inserts no subdocument.
fn reference(subdocument: &Doc) -> Doc {
    Doc::with_options(Options {
        collection_id: subdocument.collection_id(),
        offset_kind: subdocument.offset_kind(),
        skip_gc: subdocument.skip_gc(),
        auto_load: subdocument.auto_load(),
        should_load: false,
        ..Options::with_guid_and_client_id(subdocument.guid(), subdocument.client_id())
    })
}

/// Assigns numbers to the elements of two document states for diffing. Matching elements get the same number.
///
/// A Yjs shared type that exists in both states is matched by its id. Any other shared type is matched by content.
/// Matching by content matters if an earlier restore has brought back a deleted type, because the restored copy has a
/// new id. If only ids were matched, each further restore would delete that copy and insert another.
struct Names {
    in_both: HashSet<BranchID>,
    numbers: HashMap<Name, u32>,
}

#[derive(PartialEq, Eq, Hash)]
enum Name {
    Type(BranchID),
    Like(u8, String),
    /// A plain value's `Any` variant and its JSON. The variant is needed because different variants can have the same
    /// JSON.
    Value(std::mem::Discriminant<Any>, String),
    Subdocument(Uuid),
    Nothing,
}

impl Names {
    fn between<'a>(found: impl Iterator<Item = &'a Out>, wanted: impl Iterator<Item = &'a Out>) -> Names {
        let found: HashSet<BranchID> = found.filter_map(branch).map(|branch| branch.id()).collect();
        let in_both = wanted.filter_map(branch).map(|branch| branch.id()).filter(|id| found.contains(id)).collect();
        Names { in_both, numbers: HashMap::new() }
    }

    fn of(&mut self, element: &Out, txn: &impl ReadTxn) -> u32 {
        let name = match (branch(element), element) {
            (Some(branch), _) if self.in_both.contains(&branch.id()) => Name::Type(branch.id()),
            (Some(branch), _) => Name::Like(branch.type_ref().kind(), view::value(element.clone(), txn).to_string()),
            (None, Out::Any(any)) => Name::Value(std::mem::discriminant(any), view::plain(any).to_string()),
            (None, Out::YDoc(subdocument)) => Name::Subdocument(subdocument.guid()),
            (None, _) => Name::Nothing,
        };
        let next = self.numbers.len() as u32;
        *self.numbers.entry(name).or_insert(next)
    }
}
