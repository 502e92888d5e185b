//! Decides which old block a new one is an edit of.

use std::collections::{HashMap, HashSet};

use crate::markdown::node::Node;
use crate::markdown::print;
use crate::markdown::schema::Term;

/// Maximum number of pairs of blocks that are compared. More blocks are paired by their positions.
const MAX_COMPARISONS: usize = 10_000;

/// Gives equal nodes equal numbers, for a diff.
#[derive(Default)]
pub struct Names(HashMap<(bool, String), u32>);

impl Names {
    pub fn of(&mut self, node: &Node) -> u32 {
        // A header prints like any other cell, and its row like any other row.
        let is_header = [node].into_iter().chain(node.children.first()).any(|cell| cell.is(Term::TableHeader));
        let next = self.0.len() as u32;
        *self.0.entry((is_header, print::node(node))).or_insert(next)
    }
}

/// Returns ascending pairs of indexes of blocks that have the same kind, and in sum the most words in common.
pub fn similar(old: &[Node], new: &[Node]) -> Vec<(usize, usize)> {
    let is_alike = |one: usize, other: usize| old[one].term().is_some() && old[one].term() == new[other].term();
    if old.len() * new.len() > MAX_COMPARISONS {
        let visible = (0..old.len()).filter(|at| !old[*at].is_blank());
        return visible.zip(0..new.len()).filter(|(one, other)| is_alike(*one, *other)).collect();
    }
    let (old_words, new_words) = (Vec::from_iter(old.iter().map(words)), Vec::from_iter(new.iter().map(words)));
    let score = |one: usize, other: usize| {
        let shared = old_words[one].intersection(&new_words[other]).count();
        let percent = 200 * shared / (old_words[one].len() + new_words[other].len()).max(1);
        1 + usize::from(!old[one].is_blank()) + percent
    };
    // `best[one][other]` is the highest score of the blocks from these indexes on.
    let mut best = vec![vec![0; new.len() + 1]; old.len() + 1];
    for one in (0..old.len()).rev() {
        for other in (0..new.len()).rev() {
            let paired = if is_alike(one, other) { score(one, other) + best[one + 1][other + 1] } else { 0 };
            best[one][other] = paired.max(best[one + 1][other]).max(best[one][other + 1]);
        }
    }
    let (mut pairs, mut one, mut other) = (Vec::new(), 0, 0);
    while one < old.len() && other < new.len() {
        if is_alike(one, other) && best[one][other] == score(one, other) + best[one + 1][other + 1] {
            pairs.push((one, other));
            (one, other) = (one + 1, other + 1);
        } else if best[one][other] == best[one + 1][other] {
            one += 1;
        } else {
            other += 1;
        }
    }
    pairs
}

fn words(node: &Node) -> HashSet<String> {
    let markdown = print::node(node);
    let words = markdown.split(|character: char| !character.is_alphanumeric());
    words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}
