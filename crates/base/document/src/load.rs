//! Loads a stored document into yrs.
//!
//! Each transaction applies only a few hundred updates, because one large transaction is slow. yrs merges consecutively
//! typed text into one block only when a transaction commits. Until then, every keystroke is its own block, and
//! splitting any block shifts a long list of blocks in memory. For example, loading a recording of 260,000 edits in a
//! single transaction takes 2.1 s.
//!
//! As an exception, a document with subdocuments is loaded in a single transaction. If one transaction inserted a
//! subdocument and a later one deleted it, garbage collection would leave a dangling reference in yrs.

use std::borrow::Cow;
use std::mem::ManuallyDrop;
use std::ops::Deref;

use bytes::Bytes;
use conclave_types::limits::MAX_UPDATE_NESTING;
use conclave_types::{Clocks, YjsClient};
use yrs::block::ClientID;
use yrs::updates::decoder::Decode;
use yrs::{Doc, OffsetKind, Options, ReadTxn, Transact, TransactionMut, Update};

use crate::admission::{Survey, UpdateError, survey};
use crate::deletions::joined;
use crate::guard::{self, Panicked};
use crate::places::{MAX_NESTED_TYPES, Places};
use crate::stack;
use crate::steps;
use crate::structure::{Bounds, Id};
use crate::subdocuments;

/// Number of updates that one yrs transaction applies: enough to amortize the cost of the commit, but few enough to
/// keep yrs's lists of blocks short.
const UPDATES_PER_TRANSACTION: usize = 512;

/// The reason why stored bytes could not be loaded as a document.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DocumentError {
    #[error("the document's bytes are no update: {0}")]
    Invalid(#[from] UpdateError),
    #[error("yrs does not read the document: {0}")]
    Unreadable(String),
    #[error("yrs does not apply an update of the document: {0}")]
    Inapplicable(String),
    #[error("the document's updates build on something that is not there")]
    Incomplete,
    #[error("the document is nested deeper than {limit} levels; read it with a Yjs library")]
    TooDeep { limit: usize },
    #[error("the formats in the document's tree take more than {limit_bytes} bytes; read it with a Yjs library")]
    TooManyFormats { limit_bytes: usize, bytes: usize },
    #[error(transparent)]
    Panicked(#[from] Panicked),
}

/// A document loaded into yrs.
///
/// Each yrs subdocument holds a counted reference to its parent document. Dropping this value breaks these cycles,
/// which would otherwise leak the document.
pub struct Loaded {
    document: Document,
    subdocuments: bool,
}

/// A yrs document and the nesting depth of its types, which determines the stack size that yrs needs.
pub struct Document {
    doc: Doc,
    levels: usize,
}

impl Deref for Document {
    type Target = Doc;

    fn deref(&self) -> &Doc {
        &self.doc
    }
}

impl Loaded {
    /// Creates an empty document with automatic garbage collection and formatting cleanup disabled. With these features
    /// enabled, yrs would add deletions that no client made.
    pub fn empty(client: YjsClient) -> Self {
        let mut options = Options::with_guid_and_client_id("".into(), ClientID::new(client.0));
        options.offset_kind = OffsetKind::Utf16;
        options.skip_gc = true;
        options.cleanup_formatting = false;
        Self { document: Document { doc: Doc::with_options(options), levels: 0 }, subdocuments: false }
    }

    pub fn doc(&self) -> &Document {
        &self.document
    }

    /// Sets the upper bound on the nesting depth of the document's types.
    pub fn set_nesting_depth(&mut self, levels: usize) {
        self.document.levels = levels;
    }

    pub fn mark_as_having_subdocuments(&mut self) {
        self.subdocuments = true;
    }

    pub fn has_subdocuments(&self) -> bool {
        self.subdocuments
    }

    /// Applies the updates in one transaction, then calls `finish` in the same transaction.
    pub fn apply(
        &self,
        updates: impl IntoIterator<Item = Update>,
        finish: impl FnOnce(&mut TransactionMut<'_>),
    ) -> Result<(), DocumentError> {
        transact(&self.document, |txn| {
            for update in updates {
                txn.apply_update(update).map_err(|error| DocumentError::Inapplicable(error.to_string()))?;
            }
            if txn.has_missing_updates() {
                return Err(DocumentError::Incomplete);
            }
            finish(txn);
            Ok(())
        })?
    }

    pub fn read<T>(&self, read: impl FnOnce(&yrs::Transaction<'_>) -> T) -> Result<T, Panicked> {
        stack::with_stack_for_depth(self.document.levels, || guard::catch(|| read(&self.document.transact())))
    }

    pub fn clocks(&self) -> Result<Clocks, Panicked> {
        self.read(|txn| {
            let vector = txn.state_vector();
            let known = vector.iter().filter(|(_, clock)| **clock > 0);
            known.map(|(client, clock)| (YjsClient(client.get()), u64::from(*clock))).collect()
        })
    }

    /// Deletes every element, to break the reference cycles between the document and its subdocuments. Garbage
    /// collection runs afterwards, in a second transaction. No element may be freed in the first one, because yrs is
    /// then still notifying the subdocuments of the deletion.
    fn break_subdocument_cycles(&self) -> Result<(), DocumentError> {
        let clocks = self.clocks()?;
        let ranges = clocks.into_iter().map(|(client, clock)| {
            let whole = 0..u32::try_from(clock).unwrap_or(u32::MAX);
            (ClientID::new(client.0), [whole])
        });
        let everything = yrs::IdSet::from_iter(ranges);
        let mut bytes = vec![0];
        bytes.extend(yrs::updates::encoder::Encode::encode_v1(&everything));
        let update = Update::decode_v1(&bytes).map_err(|error| DocumentError::Unreadable(error.to_string()))?;
        self.apply([update], |_| ())?;
        transact(&self.document, |txn| txn.gc(None))?;
        Ok(())
    }
}

impl Drop for Loaded {
    fn drop(&mut self) {
        if self.subdocuments {
            // If breaking the reference cycles fails, the document's memory leaks. `drop` cannot report the error.
            let _ = guard::catch(|| self.break_subdocument_cycles());
        }
    }
}

/// Runs `work` in a transaction and commits it.
///
/// Dropping a yrs transaction commits it, and the commit may panic. If the commit panicked while a panic in `work` is
/// unwinding, the process would abort. This function therefore catches a panic in `work` first, and then drops the
/// transaction in a separate `catch`.
pub fn transact<T>(doc: &Document, work: impl FnOnce(&mut TransactionMut<'_>) -> T) -> Result<T, Panicked> {
    stack::with_stack_for_depth(doc.levels, || transact_on_current_stack(doc, work))
}

fn transact_on_current_stack<T>(doc: &Doc, work: impl FnOnce(&mut TransactionMut<'_>) -> T) -> Result<T, Panicked> {
    let mut txn = ManuallyDrop::new(guard::catch(|| doc.transact_mut())?);
    let done = guard::catch(|| {
        let result = work(&mut txn);
        txn.commit();
        result
    });
    let dropped = guard::catch(|| drop(ManuallyDrop::into_inner(txn)));
    let result = done?;
    dropped?;
    Ok(result)
}

/// A document's stored snapshot and later updates, together with what this crate's parser found in each of them.
pub struct Pieces<'a> {
    /// The updates, corrected so that yrs can apply them safely.
    bytes: Vec<Cow<'a, [u8]>>,
    pub surveys: Vec<Survey>,
    /// Nesting depth of the document's types.
    pub levels: usize,
}

impl<'a> Pieces<'a> {
    /// Parses a stored document: its compacted state `base` and the later updates `tail`. Fails if content is nested
    /// deeper than [`MAX_NESTED_TYPES`].
    pub fn read(base: Option<&'a [u8]>, tail: &'a [Bytes]) -> Result<Self, DocumentError> {
        Index::default().add(&Vec::from_iter(base.into_iter().chain(tail.iter().map(Bytes::as_ref))))
    }

    /// Leaves out an update, and returns it with its corrections.
    pub fn remove(&mut self, at: usize) -> Cow<'a, [u8]> {
        self.surveys.remove(at);
        self.bytes.remove(at)
    }

    pub fn has_subdocuments(&self) -> bool {
        self.surveys.iter().any(|survey| survey.subdocuments > 0)
    }

    pub fn options_of_subdocuments(&self) -> Result<subdocuments::Options, DocumentError> {
        let mut options = subdocuments::Options::default();
        for (piece, _) in self.bytes.iter().zip(&self.surveys).filter(|(_, survey)| survey.subdocuments > 0) {
            options.add(piece)?;
        }
        Ok(options)
    }

    /// Loads the document into yrs, in one or more transactions. Calls `finish` inside the last transaction, just
    /// before it commits.
    pub fn load(&self, finish: impl FnOnce(&mut TransactionMut<'_>)) -> Result<Loaded, DocumentError> {
        self.load_for_editing(YjsClient(0), finish)
    }

    /// Loads the document for editing as the Yjs client `client`.
    pub fn load_for_editing(
        &self,
        client: YjsClient,
        finish: impl FnOnce(&mut TransactionMut<'_>),
    ) -> Result<Loaded, DocumentError> {
        let mut loaded = Loaded::empty(client);
        self.apply_to(&mut loaded, finish)?;
        Ok(loaded)
    }

    /// Applies the updates to a document that has all earlier updates of their [`Index`].
    pub fn apply_to(
        &self,
        loaded: &mut Loaded,
        finish: impl FnOnce(&mut TransactionMut<'_>),
    ) -> Result<(), DocumentError> {
        let mut updates = Vec::with_capacity(self.bytes.len());
        for (piece, survey) in self.bytes.iter().zip(&self.surveys) {
            updates.extend(steps::decode(piece, survey)?);
        }
        // Reserve stack space for more nesting levels than the document has now, because a later edit may add nested
        // types.
        loaded.set_nesting_depth(self.levels + MAX_UPDATE_NESTING);
        let mut updates = updates.into_iter();
        if self.has_subdocuments() {
            loaded.mark_as_having_subdocuments();
        } else {
            while updates.len() > UPDATES_PER_TRANSACTION {
                loaded.apply(updates.by_ref().take(UPDATES_PER_TRANSACTION), |_| ())?;
            }
        }
        loaded.apply(updates, finish)
    }
}

/// Knows enough about a stored document's updates to check and correct its next ones.
pub struct Index {
    places: Places,
    clocks: Clocks,
}

impl Default for Index {
    fn default() -> Self {
        Self { places: Places::for_stored_document(), clocks: Clocks::new() }
    }
}

impl Index {
    /// Parses the next updates. After an error, the index must be discarded.
    pub fn add<'a>(&mut self, updates: &[&'a [u8]]) -> Result<Pieces<'a>, DocumentError> {
        let surveys = updates.iter().map(|piece| survey(piece, Bounds::DOCUMENT));
        let surveys = surveys.collect::<Result<Vec<Survey>, UpdateError>>()?;
        check_causal_order(&surveys, &mut self.clocks)?;
        let bytes = updates.iter().zip(&surveys).map(|(piece, survey)| self.places.add(piece, survey));
        let bytes = bytes.collect::<Result<_, UpdateError>>()?;
        if !are_all_deleted(&self.places.take_cut_types(), &surveys) {
            return Err(DocumentError::TooDeep { limit: MAX_NESTED_TYPES });
        }
        Ok(Pieces { bytes, surveys, levels: self.places.deepest() })
    }
}

/// True if the updates delete each of the shared types. The content of such a type is invisible, so it may be dropped.
fn are_all_deleted(types: &[Id], surveys: &[Survey]) -> bool {
    if types.is_empty() {
        return true;
    }
    let deleted = joined(surveys.iter().flat_map(|survey| &survey.deleted).copied().collect());
    types.iter().all(|id| {
        let after = deleted.partition_point(|range| (range.client, range.from) <= (id.client, id.clock));
        deleted[..after].last().is_some_and(|range| range.client == id.client && id.clock < range.to)
    })
}

/// Checks that each update depends only on earlier updates. yrs would keep an update with a missing dependency pending
/// instead of applying it.
fn check_causal_order(surveys: &[Survey], clocks: &mut Clocks) -> Result<(), DocumentError> {
    for update in surveys.iter().map(|survey| &survey.clocks) {
        let known = |client: YjsClient| clocks.get(&client).copied().unwrap_or_default();
        let follows = update.added.iter().all(|added| added.from <= known(added.client))
            && update.required.iter().all(|required| required.clock <= known(required.client));
        if !follows {
            return Err(DocumentError::Incomplete);
        }
        update.raise(clocks);
    }
    Ok(())
}
