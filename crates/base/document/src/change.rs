//! Turns text edits, JSON patches and Markdown into Yjs updates, for clients that have no CRDT library.
//!
//! A [`Resident`](crate::Resident) document is changed in one transaction, which is then encoded as the update. Changes
//! are minimal: if a replacement text differs in one word, only that word changes, so concurrent edits elsewhere in the
//! text survive.

mod budget;
mod copied;
mod patch;
mod shape;
mod text;

use conclave_types::limits::MAX_UPDATE_BYTES;
use yrs::TransactionMut;

use crate::emptied::Roots;
use crate::guard::Panicked;
use crate::load::DocumentError;
use crate::markdown::BlockEdits;

pub(crate) use budget::{Budget, OVER_BUDGET};
pub(crate) use copied::Copied;
pub use patch::{MAX_PATCH_OPERATIONS, Patch};
pub use text::TextEdit;

/// Maximum number of bytes that one change may scan, assuming that each operation scans the whole document. The limit
/// allows about 1,000 operations on a 2 MiB document, or 64 on a document of maximum size. A change at the limit takes
/// about as long as loading a document of maximum size.
const MAX_SCANNED_BYTES: usize = 2 << 30;

/// A requested change to a document.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// Edits to the text in the root type `root`, applied one after another.
    Text {
        root: String,
        edits: Vec<TextEdit>,
    },
    Patch(Patch),
    Blocks(BlockEdits),
}

impl Change {
    pub(crate) fn apply(&self, txn: &mut TransactionMut<'_>, roots: &Roots) -> Result<(), ChangeError> {
        match self {
            Self::Text { root, edits } => text::edit(txn, root, edits),
            Self::Patch(patch) => patch.apply(txn, roots),
            Self::Blocks(edits) => edits.apply(txn),
        }
    }

    /// Rejects the change if it has too many operations for a document of `bytes` bytes.
    pub(crate) fn allow(&self, bytes: usize) -> Result<(), ChangeError> {
        let (field, operations) = match self {
            Self::Text { edits, .. } => ("edits", edits.len()),
            Self::Patch(patch) => ("patch", patch.weight()),
            Self::Blocks(edits) => ("edits", edits.weight()),
        };
        let most = MAX_SCANNED_BYTES / bytes.max(1);
        if operations > most {
            let rule = format!(
                "has as much to do as {operations} operations, a document of {bytes} bytes takes {most} at once"
            );
            return Err(ChangeError::invalid(field, rule));
        }
        Ok(())
    }
}

/// The reason why a change was rejected. The document is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// The request field `field` violates `rule`.
    #[error("{field}: {rule}")]
    Invalid { field: String, rule: String },
    /// The patch's `test` operation at this index found a different value.
    #[error("operations[{0}]: the test failed")]
    TestFailed(usize),
    #[error("{field}: the document has no block {id}")]
    BlockNotFound { field: String, id: String },
    #[error("{field}: the Markdown is another")]
    BlockChanged { field: String },
    #[error("the change of {bytes} bytes is over the limit of {limit} bytes", limit = MAX_UPDATE_BYTES)]
    TooLarge { bytes: usize },
    #[error(transparent)]
    Document(#[from] DocumentError),
}

impl From<Panicked> for ChangeError {
    fn from(panic: Panicked) -> Self {
        Self::Document(panic.into())
    }
}

impl ChangeError {
    pub(crate) fn invalid(field: impl Into<String>, rule: impl Into<String>) -> ChangeError {
        ChangeError::Invalid { field: field.into(), rule: rule.into() }
    }
}
