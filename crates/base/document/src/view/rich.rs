//! Renders the tree view: JSON in which texts and XML keep their formats, attributes and embeds.
//!
//! Maps, arrays and plain values are as in the [plain view](super). Each other shared type is an object that has its
//! Yjs class in [`TYPE`], its `attributes` if it has any, and either a `delta` or `children`.

use serde_json::{Map, Value};
use yrs::branch::BranchPtr;
use yrs::{Any, Array, ArrayRef, Map as _, MapRef, Out, ReadTxn};

use super::runs::{self, Content, Run};
use super::{is_xml, plain, value, with_kind_if_empty};
use crate::emptied::Roots;
use crate::load::DocumentError;

/// The first token of each JSON Pointer into the tree view.
pub const TREE: &str = "$tree";
pub const TYPE: &str = "$type";
/// The [`TYPE`] of a `Y.Text`, and of each root type that has characters.
pub const TEXT: &str = "Text";
pub const ATTRIBUTES: &str = "attributes";
pub const DELTA: &str = "delta";
pub const INSERT: &str = "insert";

/// Types that are nested deeper are as in the plain view. A text adds three levels of JSON, and the stack has room for
/// about one for each type.
const MAX_LEVELS: usize = 100;
/// Maximum memory for the formats in one view. A format is stored once, but is repeated in each run that it spans.
const MAX_FORMAT_BYTES: usize = 256 << 20;

type Rendered<T = Value> = Result<T, DocumentError>;

pub struct Renderer<'a, T> {
    txn: &'a T,
    roots: &'a Roots,
    levels: usize,
    format_bytes: usize,
}

impl<'a, T: ReadTxn> Renderer<'a, T> {
    pub fn new(txn: &'a T, roots: &'a Roots) -> Self {
        Self { txn, roots, levels: 0, format_bytes: 0 }
    }

    pub fn document(&mut self) -> Rendered {
        let roots = self.txn.root_refs().filter_map(|(name, root)| Some((name, BranchPtr::from(root.try_branch()?))));
        roots.map(|(name, root)| Ok((name, self.root(name, root)?))).collect()
    }

    pub fn root(&mut self, name: &str, root: BranchPtr) -> Rendered {
        Ok(with_kind_if_empty(self.inferred(root)?, name, self.roots))
    }

    /// Renders a type whose kind only its content tells.
    fn inferred(&mut self, branch: BranchPtr) -> Rendered {
        if is_text(&runs::of(branch, self.txn)) {
            return self.text(TEXT, branch);
        }
        let elements: Vec<Out> = ArrayRef::from(branch).iter(self.txn).collect();
        if !elements.is_empty() && elements.iter().all(is_xml) {
            return self.parent("XmlFragment", branch);
        }
        let (entries, elements) = (self.entries(branch)?, self.elements(branch)?);
        Ok(match (entries.is_empty(), elements.is_empty()) {
            (true, _) => elements.into(),
            (false, true) => entries.into(),
            (false, false) => Value::from_iter([(ATTRIBUTES, Value::from(entries)), ("children", elements.into())]),
        })
    }

    fn value(&mut self, out: Out) -> Rendered {
        let Some(branch) = out.try_branch().map(BranchPtr::from).filter(|_| self.levels < MAX_LEVELS) else {
            return Ok(value(out, self.txn));
        };
        self.levels += 1;
        let rendered = match out {
            Out::YText(_) => self.text(TEXT, branch),
            Out::YXmlText(_) => self.text("XmlText", branch),
            Out::YXmlFragment(_) => self.parent("XmlFragment", branch),
            Out::YXmlElement(element) => self.parent("XmlElement", branch).map(|mut node| {
                node["name"] = element.tag().as_ref().into();
                node
            }),
            Out::YMap(_) => self.entries(branch).map(Value::from),
            Out::YArray(_) if !is_text(&runs::of(branch, self.txn)) => self.elements(branch).map(Value::from),
            _ => self.inferred(branch),
        };
        self.levels -= 1;
        rendered
    }

    fn text(&mut self, class: &str, text: BranchPtr) -> Rendered {
        let delta = runs::of(text, self.txn).into_iter().map(|run| self.run(run)).collect::<Rendered>()?;
        self.node(class, text, (DELTA, delta))
    }

    /// Renders an element or a fragment. An update can put characters into one, and yrs cannot iterate over those.
    fn parent(&mut self, class: &str, parent: BranchPtr) -> Rendered {
        if is_text(&runs::of(parent, self.txn)) {
            return self.text(class, parent);
        }
        let children = self.elements(parent)?;
        self.node(class, parent, ("children", children.into()))
    }

    fn node(&mut self, class: &str, node: BranchPtr, content: (&str, Value)) -> Rendered {
        let attributes = non_empty(self.entries(node)?);
        Ok([(TYPE, class.into()), content].into_iter().chain(attributes).collect())
    }

    fn run(&mut self, Run { content, formats }: Run) -> Rendered {
        self.format_bytes += formats.iter().map(|(name, format)| name.len() + memory(format)).sum::<usize>();
        if self.format_bytes > MAX_FORMAT_BYTES {
            return Err(DocumentError::TooManyFormats { limit_bytes: MAX_FORMAT_BYTES, bytes: self.format_bytes });
        }
        let insert = match content {
            Content::Characters(characters) => characters.into(),
            Content::Embed(embed) => self.value(embed)?,
        };
        let formats = formats.iter().map(|(name, format)| (name.to_string(), plain(format))).collect();
        Ok([(INSERT, insert)].into_iter().chain(non_empty(formats)).collect())
    }

    fn entries(&mut self, map: BranchPtr) -> Rendered<Map<String, Value>> {
        MapRef::from(map).iter(self.txn).map(|(key, entry)| Ok((key.to_owned(), self.value(entry)?))).collect()
    }

    fn elements(&mut self, array: BranchPtr) -> Rendered<Vec<Value>> {
        ArrayRef::from(array).iter(self.txn).map(|element| self.value(element)).collect()
    }
}

/// True if a type has something that only a text can have: characters, a plain embed or a format.
fn is_text(runs: &[Run]) -> bool {
    let is_of_text = |run: &Run| matches!(run.content, Content::Characters(_) | Content::Embed(Out::Any(_)));
    runs.iter().any(|run| is_of_text(run) || !run.formats.is_empty())
}

fn non_empty(attributes: Map<String, Value>) -> Option<(&'static str, Value)> {
    (!attributes.is_empty()).then(|| (ATTRIBUTES, attributes.into()))
}

/// Estimates the memory of a value's JSON.
fn memory(value: &Any) -> usize {
    let content = match value {
        Any::String(text) => text.len(),
        Any::Buffer(bytes) => bytes.len(),
        Any::Array(elements) => elements.iter().map(memory).sum(),
        Any::Map(entries) => entries.iter().map(|(key, entry)| size_of::<String>() + key.len() + memory(entry)).sum(),
        Any::Null | Any::Undefined | Any::Bool(_) | Any::Number(_) => 0,
    };
    size_of::<Value>() + content
}
