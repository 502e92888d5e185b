//! Inserts, replaces and deletes blocks.
//!
//! All Markdown is parsed before the first edit. A reference can therefore move a node that an earlier edit deletes.

mod align;
mod blocks;
mod create;
mod inline;
mod plan;

use std::ops::Range;

use yrs::{ArrayRef, TransactionMut, WriteTxn, XmlElementRef};

use super::node::Node;
use super::parse::{self, ParseError};
use super::references::{References, branch_of, id_of};
use super::schema::Schema;
use super::{load, print};
use crate::ChangeError;
use create::Editor;

/// Maximum size of the Markdown in one request.
pub const MAX_MARKDOWN_BYTES: usize = 1 << 20;
/// The estimated costs, in operations, of finding a block, of printing all blocks, and of inserting lines.
const OPERATIONS_TO_FIND: usize = 4;
const OPERATIONS_TO_PRINT: usize = 32;
const LINES_PER_OPERATION: usize = 16;

/// Edits of the document in the root type `root`, which are applied in order and atomically.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockEdits {
    pub root: String,
    pub schema: Schema,
    pub edits: Vec<BlockEdit>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BlockEdit {
    pub place: Place,
    pub markdown: String,
    /// The Markdown that the named block must have, or else the document.
    pub expected: Option<String>,
}

/// The place of an edit, with the id of a block.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Place {
    /// After the last block, but before the empty paragraph with which Tiptap ends a document.
    #[default]
    End,
    Before(String),
    After(String),
    Replace(String),
    Delete(String),
    ReplaceAll,
}

impl Place {
    /// Returns the request's field, and the id in it.
    fn block(&self) -> Option<(&'static str, &str)> {
        match self {
            Place::Before(id) => Some(("before", id)),
            Place::After(id) => Some(("after", id)),
            Place::Replace(id) => Some(("replace", id)),
            Place::Delete(id) => Some(("delete", id)),
            Place::End | Place::ReplaceAll => None,
        }
    }
}

impl BlockEdits {
    /// Estimates the cost of the edits. The unit is the cost of one simple operation of a patch.
    pub(crate) fn weight(&self) -> usize {
        let weight = |edit: &BlockEdit| {
            let prints_all = edit.place == Place::ReplaceAll || (edit.place == Place::End && edit.expected.is_some());
            let lines = edit.markdown.lines().count() / LINES_PER_OPERATION;
            lines + if prints_all { OPERATIONS_TO_PRINT } else { OPERATIONS_TO_FIND }
        };
        self.edits.iter().map(weight).sum()
    }

    pub(crate) fn apply(&self, txn: &mut TransactionMut<'_>) -> Result<(), ChangeError> {
        let mut references = References::new(&load::top_level(txn, &self.root)?, &self.schema);
        let mut parsed = Vec::with_capacity(self.edits.len());
        for (number, edit) in self.edits.iter().enumerate() {
            let field = format!("edits[{number}].markdown");
            parsed.push(parse::blocks(&edit.markdown, txn, &mut references).map_err(|error| match error {
                ParseError::Invalid(rule) => ChangeError::Invalid { field, rule },
                ParseError::NotFound(id) => ChangeError::BlockNotFound { field, id },
            })?);
        }
        let root = ArrayRef::from(branch_of(&txn.get_or_insert_xml_fragment(self.root.as_str())));
        let mut editor = Editor::new(txn, references)?;
        for (number, (edit, new)) in self.edits.iter().zip(parsed).enumerate() {
            let elements = load::top_level(editor.txn, &self.root)?;
            let Range { start, end } = editor.locate(&elements, edit, number)?;
            match edit.place {
                Place::End => {
                    let last = editor.load(&elements[end.saturating_sub(1)..]);
                    editor.insert(&root, end - last.iter().filter(|last| last.is_blank()).count(), &new)?;
                }
                Place::Before(_) => editor.insert(&root, start, &new)?,
                Place::After(_) => editor.insert(&root, end, &new)?,
                Place::Delete(_) => editor.delete(&root, start..end),
                Place::Replace(_) | Place::ReplaceAll => {
                    let old = editor.load(&elements[start..end]);
                    editor.replace(&root, start, &old, &new)?;
                }
            }
        }
        Ok(())
    }
}

impl Editor<'_, '_> {
    /// Returns the range of the block that an edit names, or of all blocks, and checks what the edit expects of it.
    fn locate(&mut self, all: &[XmlElementRef], edit: &BlockEdit, number: usize) -> Result<Range<usize>, ChangeError> {
        let range = match edit.place.block() {
            None => 0..all.len(),
            Some((field, id)) => {
                let at = all.iter().position(|element| id_of(element) == id);
                let field = format!("edits[{number}].{field}");
                at.map(|at| at..at + 1).ok_or_else(|| ChangeError::BlockNotFound { field, id: id.to_owned() })?
            }
        };
        let Some(expected) = edit.expected.as_deref().map(|expected| expected.trim_end_matches('\n')) else {
            return Ok(range);
        };
        let is_expected = match &self.load(&all[range.clone()])[..] {
            [block] => print::is_printed_as(block, expected),
            blocks => print::blocks(blocks) == expected,
        };
        is_expected
            .then_some(range)
            .ok_or_else(|| ChangeError::BlockChanged { field: format!("edits[{number}].expected") })
    }

    fn load(&mut self, elements: &[XmlElementRef]) -> Vec<Node> {
        elements.iter().map(|element| load::block(self.txn, &mut self.references, element)).collect()
    }
}
