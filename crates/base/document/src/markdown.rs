//! Reads a ProseMirror document as Markdown, and edits it by Markdown.
//!
//! y-prosemirror stores a node as an XML element, adjacent text as one XML text, and a mark as a format of that text.
//!
//! ```text
//! Yjs ── load ──► Node ── print ──► Markdown
//! Yjs ◄── edit ── Node ◄── parse ── Markdown
//! ```
//!
//! Two nodes count as equal if they print alike, and an edit leaves equal nodes alone. Whatever Markdown does not show,
//! such as a comment's mark or an empty paragraph, therefore survives.

mod edit;
mod load;
mod node;
mod parse;
mod print;
mod references;
mod schema;
mod url;

use yrs::ReadTxn;

use crate::ChangeError;

pub use edit::{BlockEdit, BlockEdits, MAX_MARKDOWN_BYTES, Place};
pub use schema::Schema;

/// A node at the top level of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// The Yjs id of the node's element.
    pub id: String,
    pub markdown: String,
}

pub(crate) fn read(txn: &impl ReadTxn, root: &str, schema: &Schema) -> Result<Vec<Block>, ChangeError> {
    let elements = load::top_level(txn, root)?;
    let mut references = references::References::new(&elements, schema);
    let nodes: Vec<_> = elements.iter().map(|element| load::block(txn, &mut references, element)).collect();
    let printed = elements.iter().zip(print::siblings(&nodes));
    Ok(printed.map(|(element, markdown)| Block { id: references::id_of(element), markdown }).collect())
}
