//! A client-side copy of a document, which makes local edits and applies remote updates.
//!
//! Used by clients, tests and tools. The server's write path does not load documents.

mod runs;

use std::collections::HashMap;

use bytes::Bytes;
use conclave_types::{Clocks, UpdateClocks, YjsClient};
use yrs::updates::decoder::Decode;
use yrs::{GetString, ReadTxn, StateVector, Text, TextRef, Update, WriteTxn};

use crate::admission::{Survey, UpdateError, survey};
use crate::guard::{self, Panicked};
use crate::load::{DocumentError, Loaded, transact};
use crate::places::Places;
use crate::state_vector::encode_state_vector;
use crate::steps;
use crate::structure::Bounds;
use crate::units::{Units, may_contain_surrogate_pairs};
use runs::{Runs, Writer};

/// Deletes `delete` units at position `at`, then inserts `insert`. Positions count UTF-16 code units, as in Yjs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Edit {
    pub at: u32,
    pub delete: u32,
    pub insert: String,
}

/// The reason why an edit or update failed. After a panic, the replica is inconsistent and must be discarded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplicaError {
    #[error("an edit at {at} reaches beyond the text's {len} units")]
    OutOfRange { at: u32, len: u32 },
    #[error("an edit at {at} begins or ends between the two units of one character")]
    SplitsCharacter { at: u32 },
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl From<UpdateError> for ReplicaError {
    fn from(error: UpdateError) -> Self {
        Self::Document(error.into())
    }
}

impl From<Panicked> for ReplicaError {
    fn from(panic: Panicked) -> Self {
        Self::Document(panic.into())
    }
}

/// A local copy of a document and the Yjs client id used to edit it.
pub struct Replica {
    loaded: Loaded,
    client: YjsClient,
    texts: HashMap<String, TextRef>,
    /// Index that lets local edits skip the slow position search in yrs. `None` once an update from another client has
    /// been applied.
    sole_writer: Option<SoleWriterTextIndex>,
    /// True if any text may contain a UTF-16 surrogate pair. While this is false, an edit need not check whether it
    /// splits a surrogate pair.
    may_hold_pairs: bool,
    places: Places,
    /// Updates whose dependencies have not arrived yet.
    waiting: Vec<(Bytes, Survey)>,
}

/// Maximum number of buffered updates whose dependencies have not arrived yet. Updates normally arrive in order. An
/// update can arrive before its dependencies only while the client is first opening the document.
const MAX_WAITING: usize = 4_096;

#[derive(Default)]
struct SoleWriterTextIndex {
    texts: HashMap<String, Runs>,
    clock: u64,
}

impl Replica {
    /// Creates an empty document. No other replica may ever edit with the same client id.
    pub fn new(client: YjsClient) -> Self {
        Self {
            loaded: Loaded::empty(client),
            client,
            texts: HashMap::new(),
            sole_writer: Some(SoleWriterTextIndex::default()),
            may_hold_pairs: false,
            places: Places::default(),
            waiting: Vec::new(),
        }
    }

    /// Inserts `text` into the root text `root` and returns the resulting update.
    pub fn insert(&mut self, root: &str, index: u32, text: &str) -> Result<Bytes, ReplicaError> {
        self.edit(root, &[Edit { at: index, delete: 0, insert: text.to_owned() }])
    }

    pub fn delete(&mut self, root: &str, index: u32, len: u32) -> Result<Bytes, ReplicaError> {
        self.edit(root, &[Edit { at: index, delete: len, insert: String::new() }])
    }

    /// Applies the edits in order and returns them as one update. Applies nothing if an edit is out of range or splits
    /// a character.
    pub fn edit(&mut self, root: &str, edits: &[Edit]) -> Result<Bytes, ReplicaError> {
        self.may_hold_pairs |= edits.iter().any(|edit| may_contain_surrogate_pairs(edit.insert.as_bytes()));
        if self.may_hold_pairs {
            self.check_character_boundaries(root, edits)?;
        }
        if let Some(sole_writer) = &mut self.sole_writer {
            let update = sole_writer.edit(self.client, root, edits)?;
            self.places.add(&update, &survey(&update, Bounds::DOCUMENT)?)?;
            self.integrate(decode(&update)?)?;
            return Ok(Bytes::from(update));
        }
        let text = self.text_ref(root)?;
        let update = transact(self.loaded.doc(), |txn| {
            check_edits_in_range(text.len(txn), edits)?;
            for edit in edits {
                if edit.delete > 0 {
                    text.remove_range(txn, edit.at, edit.delete);
                }
                if !edit.insert.is_empty() {
                    text.insert(txn, edit.at, &edit.insert);
                }
            }
            Ok::<_, ReplicaError>(Bytes::from(txn.encode_update_v1()))
        })??;
        self.places.add(&update, &survey(&update, Bounds::DOCUMENT)?)?;
        Ok(update)
    }

    /// Applies an update from another replica and returns its clocks. An update with missing dependencies is buffered
    /// until they arrive ([`has_updates_awaiting_dependencies`](Self::has_updates_awaiting_dependencies)).
    pub fn apply(&mut self, update: &[u8]) -> Result<UpdateClocks, ReplicaError> {
        let survey = survey(update, Bounds::DOCUMENT)?;
        let clocks = survey.clocks.clone();
        if !self.has_dependencies_of(&clocks) {
            if self.waiting.len() >= MAX_WAITING {
                return Err(DocumentError::Incomplete.into());
            }
            self.waiting.push((Bytes::copy_from_slice(update), survey));
            return Ok(clocks);
        }
        self.apply_update_with_satisfied_dependencies(update, &survey)?;
        while let Some(at) = self.waiting.iter().position(|(_, survey)| self.has_dependencies_of(&survey.clocks)) {
            let (update, survey) = self.waiting.swap_remove(at);
            self.apply_update_with_satisfied_dependencies(&update, &survey)?;
        }
        Ok(clocks)
    }

    pub fn state_vector(&self) -> Bytes {
        encode_state_vector(&self.clocks())
    }

    pub fn clocks(&self) -> Clocks {
        self.loaded.clocks().unwrap_or_default()
    }

    /// Returns the update that a client with this state vector is missing, including the whole delete set.
    pub fn diff(&self, vector: &Clocks) -> Result<Bytes, ReplicaError> {
        let vector = StateVector::decode_v1(&encode_state_vector(vector));
        let vector = vector.map_err(|error| DocumentError::Unreadable(error.to_string()))?;
        Ok(Bytes::from(self.loaded.read(|txn| txn.encode_diff_v1(&vector))?))
    }

    /// Returns the content of the root text `root`, or an empty string if it does not exist.
    pub fn text(&self, root: &str) -> String {
        let text = self.loaded.read(|txn| txn.get_text(root).map(|text| text.get_string(txn)));
        text.ok().flatten().unwrap_or_default()
    }

    /// True if any update is waiting for its dependencies.
    pub fn has_updates_awaiting_dependencies(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Rejects edits that would split a surrogate pair.
    fn check_character_boundaries(&mut self, root: &str, edits: &[Edit]) -> Result<(), ReplicaError> {
        let text = self.text_ref(root)?;
        let (length, units) = self.loaded.read(|txn| (text.len(txn), Units::of(&text, txn)))?;
        check_edits_in_range(length, edits)?;
        let Some(mut units) = units else { return Ok(()) };
        for Edit { at, delete, insert } in edits {
            if units.splits_character(*at) || units.splits_character(at + delete) {
                return Err(ReplicaError::SplitsCharacter { at: *at });
            }
            units.replace(*at, *delete, insert);
        }
        Ok(())
    }

    /// True if all dependencies of the update are present. An update with missing dependencies must not be passed to
    /// yrs, which would buffer it and later apply it without this crate's checks.
    fn has_dependencies_of(&self, clocks: &UpdateClocks) -> bool {
        clocks.added.iter().all(|added| added.from <= self.places.end(added.client))
            && clocks.required.iter().all(|required| required.clock <= self.places.end(required.client))
    }

    fn apply_update_with_satisfied_dependencies(&mut self, update: &[u8], survey: &Survey) -> Result<(), ReplicaError> {
        let added = survey.clocks.added.iter();
        let known: Vec<(YjsClient, u64)> = added.map(|added| (added.client, self.places.end(added.client))).collect();
        let update = self.places.add(update, survey).inspect_err(|_| {
            known.iter().for_each(|(client, end)| self.places.forget(*client, *end));
        })?;
        if survey.subdocuments > 0 {
            self.loaded.mark_as_having_subdocuments();
        }
        self.sole_writer = None;
        self.may_hold_pairs |= may_contain_surrogate_pairs(&update);
        self.integrate(steps::decode(&update, survey)?)
    }

    fn integrate(&self, updates: Vec<Update>) -> Result<(), ReplicaError> {
        let mut updates = updates.into_iter();
        let applied = transact(self.loaded.doc(), |txn| updates.try_for_each(|update| txn.apply_update(update)))?;
        Ok(applied.map_err(|error| DocumentError::Inapplicable(error.to_string()))?)
    }

    fn text_ref(&mut self, root: &str) -> Result<TextRef, Panicked> {
        if let Some(text) = self.texts.get(root) {
            return Ok(text.clone());
        }
        let text = transact(self.loaded.doc(), |txn| txn.get_or_insert_text(root))?;
        self.texts.insert(root.to_owned(), text.clone());
        Ok(text)
    }
}

impl SoleWriterTextIndex {
    fn edit(&mut self, client: YjsClient, root: &str, edits: &[Edit]) -> Result<Vec<u8>, ReplicaError> {
        let runs = self.texts.entry(root.to_owned()).or_default();
        check_edits_in_range(runs.len(), edits)?;
        let mut writer = Writer::new(client.0, root, self.clock);
        for Edit { at, delete, insert } in edits {
            if *delete > 0 {
                runs.delete(*at, *delete, |from, to| writer.delete(from, to));
            }
            let len = units(insert);
            if len > 0 {
                writer.insert(runs.insert(*at, self.clock, len), insert);
                self.clock += u64::from(len);
            }
        }
        Ok(writer.finish())
    }
}

/// Decodes an update that this replica created.
fn decode(update: &[u8]) -> Result<Vec<Update>, DocumentError> {
    let decoded = guard::catch(|| Update::decode_v1(update))?;
    decoded.map(|update| vec![update]).map_err(|error| DocumentError::Unreadable(error.to_string()))
}

/// Returns a text's length in UTF-16 code units, as Yjs counts it.
fn units(text: &str) -> u32 {
    u32::try_from(text.encode_utf16().count()).unwrap_or(u32::MAX)
}

/// Checks that all edits are within the text. yrs panics on positions beyond the end.
fn check_edits_in_range(mut len: u32, edits: &[Edit]) -> Result<(), ReplicaError> {
    for Edit { at, delete, insert } in edits {
        if at.checked_add(*delete).is_none_or(|end| end > len) {
            return Err(ReplicaError::OutOfRange { at: *at, len });
        }
        len = len - delete + units(insert);
    }
    Ok(())
}
