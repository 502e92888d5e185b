//! Writes new nodes and attributes.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use conclave_types::limits::{MAX_DOCUMENT_BYTES, MAX_UPDATE_BYTES};
use yrs::{Any, Array, ArrayRef, Map, MapRef, TransactionMut, XmlElementPrelim, XmlElementRef};

use crate::ChangeError;
use crate::change::{Budget, Copied, OVER_BUDGET};
use crate::markdown::node::{Kind, Node};
use crate::markdown::references::{References, branch_of};
use crate::markdown::schema::Term;
use crate::view::number;

/// The least that a node adds to an update.
const NODE_BYTES: usize = 16;

pub type Done = Result<(), ChangeError>;

pub struct Editor<'a, 'b> {
    pub txn: &'a mut TransactionMut<'b>,
    pub references: References<'a>,
    /// The referenced nodes as they were before the edits, with their sizes. Yjs cannot move a node.
    copies: HashMap<String, (Copied, usize)>,
    /// Stops the work once the update is certain to be too large.
    pub budget: Budget,
}

impl<'a, 'b> Editor<'a, 'b> {
    pub fn new(txn: &'a mut TransactionMut<'b>, references: References<'a>) -> Result<Self, ChangeError> {
        let (mut copies, mut memory) = (HashMap::new(), Budget(2 * MAX_DOCUMENT_BYTES as usize));
        for reference in references.iter() {
            let (node, before) = (yrs::Out::YXmlElement(reference.element.clone()), memory.0);
            memory.spend_on_copy(&node, txn).ok_or(OVER_BUDGET)?;
            copies.insert(reference.id.clone(), (Copied::of(&node, txn), before - memory.0));
        }
        Ok(Self { txn, references, copies, budget: Budget(MAX_UPDATE_BYTES) })
    }

    /// Inserts the last node first, because yrs walks to the index for each.
    pub fn insert(&mut self, parent: &ArrayRef, at: usize, nodes: &[Node]) -> Done {
        nodes.iter().rev().try_for_each(|node| self.insert_node(parent, at, node))
    }

    pub fn insert_node(&mut self, parent: &ArrayRef, at: usize, node: &Node) -> Done {
        if let Kind::Reference(reference) = &node.kind {
            let (copy, bytes) = &self.copies[&reference.id];
            self.budget.spend(*bytes).ok_or(OVER_BUDGET)?;
            parent.insert(self.txn, at as u32, copy.clone());
            return Ok(());
        }
        let name = node.term().and_then(|term| self.name(term)).unwrap_or_default();
        self.budget.spend(NODE_BYTES + name.len()).ok_or(OVER_BUDGET)?;
        let element = parent.insert(self.txn, at as u32, XmlElementPrelim::empty(name));
        self.set_attributes(&element, None, node);
        let content = ArrayRef::from(branch_of(&element));
        self.insert(&content, 0, &node.children)?;
        self.edit_spans(&content, &[], node)?;
        self.complete(&content, node)
    }

    pub fn delete(&mut self, parent: &ArrayRef, range: Range<usize>) {
        if !range.is_empty() {
            parent.remove_range(self.txn, range.start as u32, range.len() as u32);
        }
    }

    /// Adds the empty paragraph that Markdown omits: a quote needs a block, and an item begins with a paragraph.
    pub fn complete(&mut self, content: &ArrayRef, node: &Node) -> Done {
        let first = content.get(self.txn, 0).and_then(|first| XmlElementRef::try_from(first).ok());
        let is_complete = match node.term() {
            Some(Term::Blockquote) => first.is_some(),
            Some(Term::ListItem | Term::TaskItem) => {
                first.map(|first| first.tag().clone()) == self.name(Term::Paragraph)
            }
            _ => true,
        };
        if is_complete { Ok(()) } else { self.insert_node(content, 0, &Node::new(Kind::Plain(Term::Paragraph))) }
    }

    /// Writes the attributes in which `new` differs from `old`.
    pub fn set_attributes(&mut self, element: &XmlElementRef, old: Option<&Node>, new: &Node) {
        let (stored, old) = (MapRef::from(branch_of(element)), old.map(|old| self.attributes(old)).unwrap_or_default());
        for attribute in self.attributes(new).into_iter().filter(|attribute| !old.contains(attribute)) {
            match attribute {
                (name, Any::Null) => drop(stored.remove(self.txn, &name)),
                (name, value) => drop(stored.insert(self.txn, name, value)),
            }
        }
    }

    fn attributes(&self, node: &Node) -> Vec<(Arc<str>, Any)> {
        let named = |term, value| Vec::from_iter(self.name(term).map(|name| (name, value)));
        let text = |text: &str| if text.is_empty() { Any::Null } else { text.into() };
        match &node.kind {
            Kind::Heading { level } => named(Term::Level, number::from_json(&(*level).into())),
            Kind::CodeBlock { language } => named(Term::Language, text(language)),
            Kind::OrderedList { start } => named(Term::Start, number::from_json(&(*start).into())),
            Kind::TaskItem { is_checked } => vec![("checked".into(), Any::Bool(*is_checked))],
            Kind::Image { url, alt, .. } => {
                let source = ("src".into(), url.address.as_str().into());
                vec![source, ("alt".into(), text(alt)), ("title".into(), text(&url.title))]
            }
            Kind::Plain(_) | Kind::Reference(_) => Vec::new(),
        }
    }

    pub fn name(&self, term: Term) -> Option<Arc<str>> {
        self.references.schema.name(term).cloned()
    }
}
