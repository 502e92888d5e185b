//! Changes stored blocks into others, and touches only those that differ.

use std::ops::Range;

use yrs::ArrayRef;

use super::align::{self, Names};
use super::create::{Done, Editor};
use crate::hunks::hunks;
use crate::markdown::node::Node;
use crate::markdown::references::branch_of;
use crate::markdown::schema::Term;

impl Editor<'_, '_> {
    /// Changes the children `old` of `parent`, which begin at the index `start`, into `new`.
    pub fn replace(&mut self, parent: &ArrayRef, start: usize, old: &[Node], new: &[Node]) -> Done {
        let visible = |nodes: &[Node]| Vec::from_iter((0..nodes.len()).filter(|at| !nodes[*at].is_blank()));
        let (old_visible, new_visible, mut names) = (visible(old), visible(new), Names::default());
        let old_names: Vec<u32> = old_visible.iter().map(|at| names.of(&old[*at])).collect();
        let new_names: Vec<u32> = new_visible.iter().map(|at| names.of(&new[*at])).collect();
        // Go from back to front, so that earlier indexes stay valid.
        for hunk in hunks(&old_names, &new_names).into_iter().rev() {
            let (from, to) = (with_blanks(&old_visible, &hunk.old, old), with_blanks(&new_visible, &hunk.new, new));
            let blanks = if old_visible.is_empty() { Blanks::Deleted } else { Blanks::Kept };
            self.replace_differing(parent, start + from.start, (&old[from], &new[to]), blanks)?;
        }
        Ok(())
    }

    /// Edits the similar blocks in place, and deletes and inserts the others.
    fn replace_differing(&mut self, parent: &ArrayRef, start: usize, both: (&[Node], &[Node]), blanks: Blanks) -> Done {
        let (mut old, mut new) = both;
        for pair in align::similar(old, new).into_iter().rev().map(Some).chain([None]) {
            let (old_from, new_from) = pair.map_or((0, 0), |(one, other)| (one + 1, other + 1));
            let mut end = start + old.len();
            for run in old[old_from..].chunk_by(|one, next| one.is_blank() == next.is_blank()).rev() {
                if blanks == Blanks::Deleted || !run[0].is_blank() {
                    self.delete(parent, end - run.len()..end);
                }
                end -= run.len();
            }
            self.insert(parent, start + old_from, &new[new_from..])?;
            if let Some((one, other)) = pair {
                self.edit_node(&old[one], &new[other])?;
                (old, new) = (&old[..one], &new[..other]);
            }
        }
        Ok(())
    }

    fn edit_node(&mut self, old: &Node, new: &Node) -> Done {
        let Some(element) = &old.element else { return Ok(()) };
        self.set_attributes(element, Some(old), new);
        let content = ArrayRef::from(branch_of(element));
        match new.term() {
            Some(Term::Paragraph | Term::Heading | Term::CodeBlock) => self.edit_spans(&content, &old.spans, new),
            // An empty cell has a blank paragraph, which `replace` would not see.
            Some(Term::TableHeader | Term::TableCell) => self.edit_node(&old.children[0], &new.children[0]),
            _ => self.replace(&content, 0, &old.children, &new.children).and_then(|()| self.complete(&content, new)),
        }
    }
}

/// Blank paragraphs stay, because a person may be typing in one, unless nothing else is replaced.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Blanks {
    Kept,
    Deleted,
}

/// Converts a range of the `visible` nodes into one of all `nodes`, with the blank paragraphs at both of its ends.
fn with_blanks(visible: &[usize], range: &Range<usize>, nodes: &[Node]) -> Range<usize> {
    let start = range.start.checked_sub(1).map_or(0, |before| visible[before] + 1);
    start..visible.get(range.end).copied().unwrap_or(nodes.len())
}
