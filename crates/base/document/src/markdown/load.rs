//! Converts stored XML to nodes. Whatever Markdown cannot express becomes a reference.

use std::rc::Rc;
use std::sync::Arc;

use serde_json::Value;
use yrs::branch::BranchPtr;
use yrs::types::Attrs;
use yrs::types::text::YChange;
use yrs::{Any, BranchID, Map, MapRef, Out, ReadTxn, Text, TextRef, XmlElementRef, XmlTextRef};

use super::edit::MAX_MARKDOWN_BYTES;
use super::node::{Content, EMPHASES, Kind, MAX_DEPTH, Marks, Node, Span};
use super::references::{References, branch_of};
use super::schema::Term::{self, *};
use super::url::Url;
use super::{parse, print};
use crate::units::utf16_len;
use crate::{ChangeError, view};

const BLOCKS: [Term; 10] =
    [Paragraph, Heading, Blockquote, CodeBlock, BulletList, OrderedList, TaskList, Table, HorizontalRule, Image];
/// The highest number with which a list can start in CommonMark.
const MAX_START: u64 = 999_999_999;

/// Returns the elements in a root type, which need not exist.
pub fn top_level(txn: &impl ReadTxn, root: &str) -> Result<Vec<XmlElementRef>, ChangeError> {
    let Some(root) = BranchID::get_root(txn, root) else { return Ok(Vec::new()) };
    let found = elements(txn, root).filter(|found| !found.is_empty() || !view::has_entries(&root.into(), txn));
    found.ok_or_else(|| ChangeError::invalid("root", "holds something other than a ProseMirror document"))
}

/// Loads a block of the top level. One whose Markdown would parse as something else becomes a reference too.
pub fn block(txn: &impl ReadTxn, references: &mut References<'_>, element: &XmlElementRef) -> Node {
    let mut loader = Loader { txn, references };
    let node = loader.block(element, 1);
    let printed = print::node(&node);
    match parse::blocks(&printed, txn, loader.references) {
        Ok(parsed) if print::blocks(&parsed) == printed => node,
        _ => loader.reference(element),
    }
}

/// Returns the children of a type, unless it has characters or plain values.
fn children(txn: &impl ReadTxn, parent: BranchPtr) -> Option<Vec<Out>> {
    let pieces = TextRef::from(parent).diff(txn, YChange::identity);
    let is_xml = pieces.len() == parent.len() as usize && pieces.iter().all(|piece| view::is_xml(&piece.insert));
    is_xml.then(|| pieces.into_iter().map(|piece| piece.insert).collect())
}

fn elements(txn: &impl ReadTxn, parent: BranchPtr) -> Option<Vec<XmlElementRef>> {
    children(txn, parent)?.into_iter().map(|child| child.try_into().ok()).collect()
}

struct Loader<'a, 'b, T> {
    txn: &'a T,
    references: &'a mut References<'b>,
}

impl<T: ReadTxn> Loader<'_, '_, T> {
    fn block(&mut self, element: &XmlElementRef, depth: usize) -> Node {
        self.known(element, &BLOCKS, depth).unwrap_or_else(|| self.reference(element))
    }

    fn reference(&mut self, element: &XmlElementRef) -> Node {
        Node { element: Some(element.clone()), ..Node::new(Kind::Reference(self.references.to(self.txn, element))) }
    }

    /// Loads an element that is one of `terms`, and has the content that Markdown allows for it.
    fn known(&mut self, element: &XmlElementRef, terms: &[Term], depth: usize) -> Option<Node> {
        let term = self.references.schema.find(terms, element.tag()).filter(|_| depth <= MAX_DEPTH)?;
        let mut node = Node { element: Some(element.clone()), ..Node::new(self.kind(term, element)?) };
        match term {
            Paragraph => node.spans = self.spans(element, &[HardBreak, InlineImage])?,
            Heading => node.spans = self.spans(element, &[InlineImage])?,
            CodeBlock => node.spans = self.code(element)?,
            Blockquote | ListItem | TaskItem => {
                let blocks = elements(self.txn, branch_of(element))?;
                node.children = blocks.iter().map(|block| self.block(block, depth + 1)).collect();
            }
            BulletList | OrderedList => node.children = self.all(element, ListItem, depth)?,
            TaskList => node.children = self.all(element, TaskItem, depth)?,
            Table => node.children = self.rows(element, depth)?,
            TableHeader | TableCell => node.children = vec![self.paragraph_of_cell(element)?],
            _ => {}
        }
        Some(node)
    }

    fn kind(&self, term: Term, element: &XmlElementRef) -> Option<Kind> {
        let named = |term| self.references.schema.name(term).map(|name| self.attribute(element, name));
        let text = |name| self.attribute(element, name).as_str().unwrap_or_default().to_owned();
        Some(match term {
            Heading => {
                let level = named(Level).and_then(|level| level.as_u64());
                Kind::Heading { level: level.unwrap_or(1).clamp(1, 6) as usize }
            }
            CodeBlock => {
                let language = named(Language).and_then(|language| Some(print::language(language.as_str()?)?.into()));
                Kind::CodeBlock { language: language.unwrap_or_default() }
            }
            OrderedList => {
                let start = named(Start).and_then(|start| start.as_u64());
                Kind::OrderedList { start: start.unwrap_or(1).min(MAX_START) }
            }
            TaskItem => Kind::TaskItem { is_checked: self.attribute(element, "checked") == true },
            Image | InlineImage => Kind::Image { term, url: Url::new(&text("src"), &text("title"))?, alt: text("alt") },
            _ => Kind::Plain(term),
        })
    }

    fn attribute(&self, element: &XmlElementRef, name: &str) -> Value {
        match MapRef::from(branch_of(element)).get(self.txn, name) {
            Some(Out::Any(any)) => view::plain(&any),
            _ => Value::Null,
        }
    }

    /// Loads the children of a list or row, if it has some and each is a `term`.
    fn all(&mut self, parent: &XmlElementRef, term: Term, depth: usize) -> Option<Vec<Node>> {
        let children = elements(self.txn, branch_of(parent)).filter(|children| !children.is_empty())?;
        children.iter().map(|child| self.known(child, &[term], depth + 1)).collect()
    }

    /// A table of Markdown has one row of headers, and rows of equal length.
    fn rows(&mut self, table: &XmlElementRef, depth: usize) -> Option<Vec<Node>> {
        let mut rows = self.all(table, TableRow, depth)?;
        for (number, row) in rows.iter_mut().enumerate() {
            row.children = self.all(row.element.as_ref()?, if number == 0 { TableHeader } else { TableCell }, depth)?;
        }
        rows.iter().all(|row| row.children.len() == rows[0].children.len()).then_some(rows)
    }

    fn paragraph_of_cell(&mut self, cell: &XmlElementRef) -> Option<Node> {
        let [paragraph] = <[XmlElementRef; 1]>::try_from(elements(self.txn, branch_of(cell))?).ok()?;
        let is_merged = ["colspan", "rowspan"].iter().any(|span| self.attribute(cell, span).as_u64() > Some(1));
        let term = self.references.schema.find(&[Paragraph], paragraph.tag()).filter(|_| !is_merged)?;
        let spans = self.spans(&paragraph, &[InlineImage])?;
        Some(Node { spans, element: Some(paragraph), ..Node::new(Kind::Plain(term)) })
    }

    fn code(&mut self, block: &XmlElementRef) -> Option<Vec<Span>> {
        let plain =
            |span: Span| matches!(span.content, Content::Text(_)).then(|| Span { marks: Marks::default(), ..span });
        self.spans(block, &[])?.into_iter().map(plain).collect()
    }

    /// Loads the content of a text block. Inline nodes other than `terms` become references.
    fn spans(&mut self, block: &XmlElementRef, terms: &[Term]) -> Option<Vec<Span>> {
        let (mut spans, mut units) = (Vec::new(), 0);
        for (child, found) in children(self.txn, branch_of(block))?.into_iter().enumerate() {
            match found {
                Out::YXmlText(text) => {
                    // No edit could write a longer block back.
                    units += text.len(self.txn) as usize;
                    spans.extend(self.text(&text, child).filter(|_| units <= MAX_MARKDOWN_BYTES)?);
                }
                Out::YXmlElement(element) => {
                    let node = self.known(&element, terms, 0).unwrap_or_else(|| self.reference(&element));
                    spans.push(Span { child, ..Span::new(Content::Node(Box::new(node)), Marks::default()) });
                }
                _ => return None,
            }
        }
        Some(spans)
    }

    /// Returns `None` for a text with embeds.
    fn text(&self, text: &XmlTextRef, child: usize) -> Option<Vec<Span>> {
        let (mut spans, mut units) = (Vec::<Span>::new(), 0);
        for piece in text.diff(self.txn, YChange::identity) {
            let Out::Any(Any::String(characters)) = piece.insert else { return None };
            let formats = piece.attributes.map(|formats| *formats).unwrap_or_default();
            let marks = self.marks(&formats, spans.last());
            units += utf16_len(&characters);
            spans.push(Span { content: Content::Text(characters.to_string()), marks, formats, child });
        }
        (units == text.len(self.txn)).then_some(spans)
    }

    /// The parts of a link share the address of the `previous` one, which may be long.
    fn marks(&self, formats: &Attrs, previous: Option<&Span>) -> Marks {
        let format = |term| formats.get(self.references.schema.name(term)?);
        let earlier = previous.and_then(|span| Some((span.formats.get(self.references.schema.name(Link)?)?, span)));
        let link = match (format(Link), earlier) {
            (Some(Any::Map(link)), Some((Any::Map(same), span))) if Arc::ptr_eq(link, same) => span.marks.link.clone(),
            (link, _) => link.and_then(url_of_link).map(Rc::new),
        };
        Marks { emphasis: EMPHASES.map(|term| format(term).is_some()), is_code: format(Code).is_some(), link }
            .exclusive()
    }
}

pub fn url_of_link(format: &Any) -> Option<Url> {
    let Any::Map(attributes) = format else { return None };
    let text = |name| if let Some(Any::String(text)) = attributes.get(name) { Some(&**text) } else { None };
    Url::new(text("href")?, text("title").unwrap_or_default())
}
