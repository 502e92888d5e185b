//! The part of a ProseMirror node that Markdown can express.

use std::rc::Rc;

use yrs::XmlElementRef;
use yrs::types::Attrs;

use super::references::Reference;
use super::schema::Term;
use super::url::Url;

/// Maximum nesting of nodes. A level of a list takes two.
pub const MAX_DEPTH: usize = 40;

pub struct Node {
    pub kind: Kind,
    /// The blocks, items, rows or cells in the node.
    pub children: Vec<Node>,
    /// The content of a paragraph, heading or code block.
    pub spans: Vec<Span>,
    /// The stored element, unless the node comes from Markdown.
    pub element: Option<XmlElementRef>,
}

pub enum Kind {
    /// A node without attributes.
    Plain(Term),
    Heading {
        level: usize,
    },
    CodeBlock {
        language: String,
    },
    OrderedList {
        start: u64,
    },
    TaskItem {
        is_checked: bool,
    },
    Image {
        term: Term,
        url: Url,
        alt: String,
    },
    Reference(Rc<Reference>),
}

impl Node {
    pub fn new(kind: Kind) -> Node {
        Node { kind, children: Vec::new(), spans: Vec::new(), element: None }
    }

    /// Returns `None` for a reference.
    pub fn term(&self) -> Option<Term> {
        Some(match self.kind {
            Kind::Plain(term) | Kind::Image { term, .. } => term,
            Kind::Heading { .. } => Term::Heading,
            Kind::CodeBlock { .. } => Term::CodeBlock,
            Kind::OrderedList { .. } => Term::OrderedList,
            Kind::TaskItem { .. } => Term::TaskItem,
            Kind::Reference(_) => return None,
        })
    }

    pub fn is(&self, term: Term) -> bool {
        self.term() == Some(term)
    }

    /// True for a paragraph that prints as nothing.
    pub fn is_blank(&self) -> bool {
        let is_space = |span: &Span| match &span.content {
            Content::Text(text) => !span.marks.is_code && text.trim().is_empty(),
            Content::Node(node) => node.is(Term::HardBreak),
        };
        self.is(Term::Paragraph) && self.spans.iter().all(is_space)
    }
}

/// Characters with equal marks, or one inline node.
pub struct Span {
    pub content: Content,
    pub marks: Marks,
    /// The stored formats, with those that are not in `marks`.
    pub formats: Attrs,
    /// Index of the stored XML node among the children of its parent.
    pub child: usize,
}

pub enum Content {
    Text(String),
    Node(Box<Node>),
}

impl Span {
    pub fn new(content: Content, marks: Marks) -> Span {
        Span { content, marks, formats: Attrs::new(), child: 0 }
    }
}

/// The marks in [`Marks::emphasis`], by their index.
pub const EMPHASES: [Term; 3] = [Term::Bold, Term::Italic, Term::Strike];

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Marks {
    pub emphasis: [bool; 3],
    pub is_code: bool,
    pub link: Option<Rc<Url>>,
}

impl Marks {
    /// Tiptap allows no other mark on code. A link is worth more than its font, so it takes precedence.
    pub fn exclusive(self) -> Marks {
        match self {
            Marks { is_code: true, link: None, .. } => Marks { emphasis: [false; 3], ..self },
            _ => Marks { is_code: false, ..self },
        }
    }
}

/// One character or inline node, with the marks that Markdown shows.
pub struct Atom<'a> {
    pub character: Option<char>,
    pub marks: Marks,
    pub span: &'a Span,
}

impl<'a> Atom<'a> {
    pub fn node(&self) -> Option<&'a Node> {
        if let Content::Node(node) = &self.span.content { Some(node) } else { None }
    }

    pub fn is_space(&self) -> bool {
        let is_break = self.node().is_some_and(|node| node.is(Term::HardBreak));
        is_break || (!self.marks.is_code && self.character.is_some_and(char::is_whitespace))
    }
}

/// Splits spans into atoms. Markdown's emphasis cannot begin or end with a space, so spaces get the emphasis that
/// both of their neighbours have.
pub fn atoms(spans: &[Span]) -> Vec<Atom<'_>> {
    let mut atoms = Vec::new();
    for span in spans {
        let atom = |character| Atom { character, marks: span.marks.clone(), span };
        match &span.content {
            Content::Text(text) => atoms.extend(text.chars().map(Some).map(atom)),
            Content::Node(_) => atoms.push(atom(None)),
        }
    }
    let (mut before, mut first_space) = ([false; 3], 0);
    for at in 0..=atoms.len() {
        if atoms.get(at).is_some_and(Atom::is_space) {
            continue;
        }
        let after = atoms.get(at).map_or([false; 3], |atom| atom.marks.emphasis);
        for space in &mut atoms[first_space..at] {
            space.marks.emphasis = std::array::from_fn(|mark| before[mark] && after[mark]);
        }
        (before, first_space) = (after, at + 1);
    }
    atoms
}

/// Returns the range without the spaces and line breaks at both ends, which Markdown does not show.
pub fn trimmed(atoms: &[Atom<'_>]) -> std::ops::Range<usize> {
    let end = atoms.iter().rposition(|atom| !atom.is_space()).map_or(0, |last| last + 1);
    atoms[..end].iter().take_while(|atom| atom.is_space()).count()..end
}
