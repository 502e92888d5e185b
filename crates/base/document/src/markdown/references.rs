//! Stands in for the nodes that Markdown cannot express.
//!
//! A reference prints as an image, such as `![mention: Ada](node:7-12)`. Only its id counts when it is parsed.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use yrs::block::{ClientID, ID};
use yrs::branch::{Branch, BranchPtr};
use yrs::types::TypeRef;
use yrs::{Any, BranchID, Map, MapRef, Out, ReadTxn, Xml, XmlElementRef};

use super::node::MAX_DEPTH;
use super::schema::{Schema, Term};
use crate::view::runs::{self, Content};

pub const SCHEME: &str = "node:";
const MAX_LABEL_CHARACTERS: usize = 200;
/// Maximum number of nodes that are searched for the text of a label.
const MAX_LABEL_NODES: usize = 500;
/// The nodes whose children are inline.
const INLINE_PARENTS: [Term; 2] = [Term::Paragraph, Term::Heading];
/// The nodes, beside the root type, that take any block.
const BLOCK_PARENTS: [Term; 3] = [Term::Blockquote, Term::ListItem, Term::TaskItem];

pub struct Reference {
    pub id: String,
    /// The node's name, and the beginning of its text.
    pub label: String,
    pub is_inline: bool,
    pub element: XmlElementRef,
}

/// The references of one request.
pub struct References<'a> {
    top_level: HashSet<BranchID>,
    pub schema: &'a Schema,
    known: HashMap<String, Rc<Reference>>,
}

impl<'a> References<'a> {
    pub fn new(top_level: &[XmlElementRef], schema: &'a Schema) -> Self {
        let top_level = top_level.iter().map(|element| branch_of(element).id()).collect();
        Self { top_level, schema, known: HashMap::new() }
    }

    pub fn iter(&self) -> impl Iterator<Item = &Rc<Reference>> {
        self.known.values()
    }

    pub fn to(&mut self, txn: &impl ReadTxn, element: &XmlElementRef) -> Rc<Reference> {
        let is_inline = self.has_parent_among(element, &INLINE_PARENTS);
        let made = |id: &String| {
            Rc::new(Reference { id: id.clone(), label: label(txn, element), is_inline, element: element.clone() })
        };
        self.known.entry(id_of(element)).or_insert_with_key(made).clone()
    }

    /// Finds a node of this root type. It must be a block or inline, so that it is valid in other such places.
    pub fn find(&mut self, txn: &impl ReadTxn, id: &str) -> Option<Rc<Reference>> {
        let (client, clock) = id.split_once('-')?;
        let (client, clock) = (client.parse().ok().filter(|client: &u64| *client < 1 << 53)?, clock.parse().ok()?);
        let branch = BranchID::get_nested(txn, &ID::new(ClientID::new(client), clock))?;
        let element = matches!(branch.type_ref(), TypeRef::XmlElement(_)).then(|| XmlElementRef::from(branch))?;
        let ancestors = std::iter::successors(Some(element.clone()), parent).take(MAX_DEPTH + 2);
        let top = ancestors.last()?;
        let is_placed = top == element
            || self.has_parent_among(&element, &INLINE_PARENTS)
            || self.has_parent_among(&element, &BLOCK_PARENTS);
        let is_in_root = !branch.is_deleted() && self.top_level.contains(&branch_of(&top).id());
        (is_placed && is_in_root).then(|| self.to(txn, &element))
    }

    fn has_parent_among(&self, element: &XmlElementRef, terms: &[Term]) -> bool {
        parent(element).is_some_and(|parent| self.schema.find(terms, parent.tag()).is_some())
    }
}

pub fn id_of(element: &XmlElementRef) -> String {
    match branch_of(element).id() {
        BranchID::Nested(id) => format!("{}-{}", id.client.get(), id.clock),
        BranchID::Root(name) => name.to_string(),
    }
}

pub fn branch_of(shared: &impl AsRef<Branch>) -> BranchPtr {
    BranchPtr::from(shared.as_ref())
}

fn parent(element: &XmlElementRef) -> Option<XmlElementRef> {
    element.parent()?.into_xml_element()
}

fn label(txn: &impl ReadTxn, element: &XmlElementRef) -> String {
    let attributes = MapRef::from(branch_of(element));
    let described = ["label", "alt"].into_iter().filter_map(|name| attributes.get(txn, name));
    let mut pending: Vec<Out> = described.chain([Out::YXmlElement(element.clone())]).collect();
    let mut text = String::new();
    for _ in 0..MAX_LABEL_NODES {
        match pending.pop() {
            Some(Out::Any(Any::String(characters))) => text.extend(characters.chars().take(MAX_LABEL_CHARACTERS)),
            Some(other) => {
                let runs = other.try_branch().map(|branch| runs::of(branch.into(), txn)).unwrap_or_default();
                text.push(' ');
                pending.extend(runs.into_iter().take(MAX_LABEL_NODES).rev().map(|run| match run.content {
                    Content::Characters(characters) => Out::Any(characters.into()),
                    Content::Embed(embed) => embed,
                }));
            }
            None => break,
        }
    }
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let label = if text.is_empty() { element.tag().to_string() } else { format!("{}: {text}", element.tag()) };
    label.chars().take(MAX_LABEL_CHARACTERS).collect()
}
