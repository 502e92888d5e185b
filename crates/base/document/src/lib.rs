//! Operations on encoded Yjs documents: validating updates, computing diffs, compacting and reading.
//!
//! This is the only crate that uses yrs. yrs is not safe on untrusted bytes: it parses recursively, allocates as much
//! as the counts in the input declare, and may panic. A stack overflow or a failed allocation would take down every
//! room in the process, so there are three safeguards:
//! - Our own iterative parser ([`admission`]) reads each update first.
//! - Before yrs loads a document, [`places`] checks each Yjs element's position and nesting depth.
//! - Each call into yrs runs inside [`std::panic::catch_unwind`].
//!
//! This crate must not depend on storage, rooms, transport or tasks.
//!
//! Start with [`admission`], which defines a valid update. [`structure`] parses the update format.
//! [`accept`](mod@accept) extracts the parts of an editor's update that the server can store.
//! [`tree`] handles documents that are trees of XML elements with a schema.
//! [`markdown`] reads and edits the documents of ProseMirror.

pub mod accept;
pub mod admission;
pub mod change;
pub mod compaction;
pub mod compare;
pub mod deletions;
pub mod gather;
pub mod join;
pub mod markdown;
pub mod replica;
pub mod resident;
pub mod restore;
pub mod split;
pub mod state_vector;
pub mod tree;
pub mod view;

mod emptied;
mod formats;
mod guard;
mod hunks;
mod load;
mod order;
mod places;
mod stack;
mod steps;
mod structure;
mod subdocuments;
mod units;

pub use accept::{Accepted, LeftOut, accept};
pub use admission::{UpdateError, admit, clocks_of, validate};
pub use change::{Change, ChangeError};
pub use compaction::{CompactionError, compact};
pub use compare::{Comparison, compare};
pub use deletions::{collect, is_redundant_update};
pub use gather::{Gathered, gather};
pub use join::diff;
pub use load::DocumentError;
pub use places::{MAX_NESTED_TYPES, MAX_REPLICA_NESTING};
pub use replica::{Edit, Replica, ReplicaError};
pub use resident::Resident;
pub use restore::{RestoreError, State, restore};
pub use split::{split, split_allowing_large_elements};
pub use stack::with_large_stack;
pub use state_vector::{StateVectorError, covers, decode_state_vector, encode_state_vector};
pub use view::to_json;
