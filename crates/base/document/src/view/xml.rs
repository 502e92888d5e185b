//! Prints XML types as a string, with attributes and marks sorted by name.
//!
//! | content | string |
//! |---|---|
//! | an element | `<heading level="2">…</heading>` |
//! | a mark | `<bold>…</bold>`, `<link href="/a">…</link>`, `<color value="red">…</color>` |
//! | a text that is a block, as in Slate and Lexical | `<text type="quote">…</text>` |
//! | an embed that is no XML | `<embed image="a.png"></embed>` |

use std::fmt::Write;

use serde_json::Value;
use yrs::branch::BranchPtr;
use yrs::{MapRef, Out, ReadTxn};

use super::runs::{self, Content, Run};
use super::{has_entries, object, plain, value};

const BLOCK: &str = "text";
const EMBED: &str = "embed";

pub fn node(node: Out, txn: &impl ReadTxn) -> Value {
    let mut printer = Printer { txn, xml: String::new() };
    printer.node(node);
    printer.xml.into()
}

/// Prints the XML nodes of a root type or an array. Several texts without an element among them are blocks.
pub fn nodes(parent: BranchPtr, txn: &impl ReadTxn) -> Value {
    let mut printer = Printer { txn, xml: String::new() };
    let runs = runs::of(parent, txn);
    let is_text = |run: &Run| matches!(run.content, Content::Embed(Out::YXmlText(_)));
    let texts = if runs.len() > 1 && runs.iter().all(is_text) { Texts::Blocks } else { Texts::Inline };
    printer.runs(runs, texts);
    printer.xml.into()
}

/// The meaning of the texts without attributes among the children of a node.
#[derive(Clone, Copy)]
enum Texts {
    Inline,
    Blocks,
}

struct Printer<'a, T> {
    txn: &'a T,
    xml: String,
}

impl<T: ReadTxn> Printer<'_, T> {
    fn node(&mut self, node: Out) {
        match (&node, node.try_branch().map(BranchPtr::from)) {
            (Out::YXmlElement(element), Some(branch)) => self.element(element.tag(), branch, Texts::Inline),
            (Out::YXmlFragment(_), Some(branch)) => self.runs(runs::of(branch, self.txn), Texts::Inline),
            (Out::YXmlText(_), Some(branch)) if has_entries(&MapRef::from(branch), self.txn) => {
                self.element(BLOCK, branch, Texts::Blocks);
            }
            (Out::YXmlText(_), Some(branch)) => self.runs(runs::of(branch, self.txn), Texts::Blocks),
            _ => {
                self.open(EMBED, &value(node, self.txn));
                self.close(EMBED);
            }
        }
    }

    fn element(&mut self, tag: &str, element: BranchPtr, texts: Texts) {
        self.open(tag, &object(&MapRef::from(element), self.txn));
        self.runs(runs::of(element, self.txn), texts);
        self.close(tag);
    }

    fn runs(&mut self, runs: Vec<Run>, texts: Texts) {
        for Run { content, formats } in runs {
            formats.iter().for_each(|(name, format)| self.open(name, &plain(format)));
            match (content, texts) {
                (Content::Characters(characters), _) => self.escape(&characters, &['&', '<']),
                (Content::Embed(Out::YXmlText(text)), Texts::Blocks) => {
                    self.element(BLOCK, BranchPtr::from(AsRef::<yrs::branch::Branch>::as_ref(&text)), Texts::Blocks);
                }
                (Content::Embed(node), _) => self.node(node),
            }
            formats.keys().rev().for_each(|name| self.close(name));
        }
    }

    /// Prints a start tag. An object gives its attributes, and any other value but `true` the attribute `value`.
    fn open(&mut self, tag: &str, attributes: &Value) {
        let _ = write!(self.xml, "<{tag}");
        match attributes {
            Value::Object(entries) => entries.iter().for_each(|(name, value)| self.attribute(name, value)),
            Value::Bool(true) => {}
            other => self.attribute("value", other),
        }
        self.xml.push('>');
    }

    fn attribute(&mut self, name: &str, value: &Value) {
        const SPECIAL: [char; 3] = ['&', '<', '"'];
        let _ = write!(self.xml, " {name}=\"");
        match value {
            Value::String(text) => self.escape(text, &SPECIAL),
            other => self.escape(&other.to_string(), &SPECIAL),
        }
        self.xml.push('"');
    }

    fn close(&mut self, tag: &str) {
        let _ = write!(self.xml, "</{tag}>");
    }

    fn escape(&mut self, text: &str, special: &[char]) {
        for character in text.chars() {
            match character {
                _ if !special.contains(&character) => self.xml.push(character),
                '&' => self.xml.push_str("&amp;"),
                '<' => self.xml.push_str("&lt;"),
                _ => self.xml.push_str("&quot;"),
            }
        }
    }
}
