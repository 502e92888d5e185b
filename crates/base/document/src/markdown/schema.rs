//! The names under which an editor stores the nodes, marks and attributes that Markdown can express.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::ChangeError;

const MAX_NAME_BYTES: usize = 255;

macro_rules! terms {
    ($($term:ident $key:literal $default:literal,)*) => {
        /// A node, mark or attribute.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Term {
            $($term,)*
        }

        /// For each term: its key in a request, and its name in Tiptap's starter kit, which is empty if that lacks it.
        const TERMS: &[(Term, &str, &str)] = &[$((Term::$term, $key, $default),)*];
    };
}

terms! {
    Paragraph "paragraph" "paragraph",
    Heading "heading" "heading",
    Blockquote "blockquote" "blockquote",
    CodeBlock "codeBlock" "codeBlock",
    BulletList "bulletList" "bulletList",
    OrderedList "orderedList" "orderedList",
    ListItem "listItem" "listItem",
    HorizontalRule "horizontalRule" "horizontalRule",
    HardBreak "hardBreak" "hardBreak",
    Image "image" "",
    InlineImage "inlineImage" "",
    TaskList "taskList" "",
    TaskItem "taskItem" "",
    Table "table" "",
    TableRow "tableRow" "",
    TableHeader "tableHeader" "",
    TableCell "tableCell" "",
    Bold "bold" "bold",
    Italic "italic" "italic",
    Strike "strike" "strike",
    Code "code" "code",
    Link "link" "link",
    Level "heading.level" "level",
    Language "codeBlock.language" "language",
    Start "orderedList.start" "start",
}

impl Term {
    pub fn key(self) -> &'static str {
        TERMS[self as usize].1
    }
}

/// An editor's names. The default is Tiptap's starter kit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schema(BTreeMap<Term, Arc<str>>);

impl Default for Schema {
    fn default() -> Self {
        let named = TERMS.iter().filter(|(_, _, name)| !name.is_empty());
        Schema(named.map(|(term, _, name)| (*term, Arc::from(*name))).collect())
    }
}

impl Schema {
    /// Returns the default with other names for some keys. An empty name removes its term.
    pub fn with<'a>(names: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Schema, ChangeError> {
        let mut schema = Schema::default();
        for (key, name) in names {
            let invalid = |rule: String| Err(ChangeError::invalid("schema", rule));
            let Some(&(term, ..)) = TERMS.iter().find(|(_, known, _)| *known == key) else {
                let keys = TERMS.iter().map(|(_, key, _)| *key).collect::<Vec<_>>().join(", ");
                return invalid(format!("has the key {key:.40}, which is none of {keys}"));
            };
            match name.len() {
                0 if term == Term::Paragraph => return invalid("must have a name for paragraph".to_owned()),
                0 => schema.0.remove(&term),
                1..=MAX_NAME_BYTES => schema.0.insert(term, name.into()),
                _ => return invalid(format!("has a name of more than {MAX_NAME_BYTES} bytes for {key}")),
            };
        }
        Ok(schema)
    }

    pub(super) fn name(&self, term: Term) -> Option<&Arc<str>> {
        self.0.get(&term)
    }

    /// Returns the first of `terms` that has this name.
    pub(super) fn find(&self, terms: &[Term], name: &str) -> Option<Term> {
        terms.iter().copied().find(|term| self.name(*term).is_some_and(|known| **known == *name))
    }
}
