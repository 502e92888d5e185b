//! Sorts the changes of a text block's atoms, from first to last, by the stored children that they concern.
//!
//! An XML text holds no node. A new node in the middle of one therefore cuts it, and the rest moves to a new text.

use std::collections::BTreeMap;
use std::rc::Rc;

use yrs::types::Attrs;

use crate::markdown::node::{Atom, Node};

#[derive(Default)]
pub struct Plan<'n> {
    /// The changes at each index of the stored children, and at the index after the last.
    pub children: BTreeMap<usize, Child<'n>>,
    /// The index of the first child that no change has reached.
    next: usize,
    /// The stored text that takes inserted characters, if one is at the current position.
    host: Option<usize>,
    /// The stored text that was cut last.
    cut: Option<usize>,
}

#[derive(Default)]
pub struct Child<'n> {
    pub before: Vec<Inserted<'n>>,
    pub text: Steps,
    pub is_deleted: bool,
}

pub enum Inserted<'n> {
    Node(&'n Node),
    Text(Steps),
}

/// The steps over all characters of a text.
#[derive(Default)]
pub struct Steps(pub Vec<(Step, String)>);

/// What happens to adjacent characters, and the formats that they have afterwards.
#[derive(PartialEq)]
pub enum Step {
    Keep(Formats),
    Insert(Formats),
    Delete,
}

/// Compares by identity, because a comparison is made for each character.
#[derive(Clone)]
pub struct Formats(pub Rc<Attrs>);

impl PartialEq for Formats {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

impl Steps {
    fn push(&mut self, step: Step, character: char) {
        match self.0.last_mut() {
            Some((last, characters)) if *last == step => characters.push(character),
            _ => self.0.push((step, character.into())),
        }
    }
}

impl<'n> Plan<'n> {
    pub fn keep(&mut self, atom: &Atom<'n>, formats: &Formats) {
        let child = atom.span.child;
        match atom.character {
            Some(_) if self.cut == Some(child) => {
                self.delete(atom);
                self.insert(atom, formats);
            }
            Some(character) => {
                self.children.entry(child).or_default().text.push(Step::Keep(formats.clone()), character);
                self.host = Some(child);
            }
            None => self.host = None,
        }
        self.next = child + 1;
    }

    pub fn delete(&mut self, atom: &Atom<'_>) {
        let child = atom.span.child;
        let changes = self.children.entry(child).or_default();
        match atom.character {
            Some(character) => {
                changes.text.push(Step::Delete, character);
                self.host = (self.cut != Some(child)).then_some(child);
            }
            None => changes.is_deleted = true,
        }
        self.next = child + 1;
    }

    pub fn insert(&mut self, atom: &Atom<'n>, formats: &Formats) {
        if let Some(node) = atom.node() {
            (self.host, self.cut) = (None, self.next.checked_sub(1));
            self.children.entry(self.next).or_default().before.push(Inserted::Node(node));
        }
        let Some(character) = atom.character else { return };
        let step = Step::Insert(formats.clone());
        let changes = self.children.entry(self.host.unwrap_or(self.next)).or_default();
        match changes.before.last_mut() {
            _ if self.host.is_some() => changes.text.push(step, character),
            Some(Inserted::Text(steps)) => steps.push(step, character),
            _ => changes.before.push(Inserted::Text(Steps(vec![(step, character.into())]))),
        }
    }

    /// Lets the next inserted characters join the text that begins with `following`, rather than make a new text.
    pub fn prefer_text_of(&mut self, following: Option<&Atom<'_>>) {
        let text = following.filter(|atom| atom.character.is_some()).map(|atom| atom.span.child);
        self.host = self.host.or(text.filter(|child| *child >= self.next));
    }
}
