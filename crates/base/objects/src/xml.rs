//! Reads the XML of a store's answers.

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::Event;

use crate::ObjectError;

/// An element without its attributes.
#[derive(Default)]
pub struct Element {
    pub name: String,
    /// Everything between the tags, still escaped.
    content: String,
}

impl Element {
    /// Returns the root element, which is empty and has no name if the answer has none.
    pub fn root(answer: &[u8]) -> Result<Element, ObjectError> {
        let document = Element { name: String::new(), content: String::from_utf8_lossy(answer).into_owned() };
        Ok(document.children()?.pop().unwrap_or_default())
    }

    pub fn children(&self) -> Result<Vec<Element>, ObjectError> {
        let mut reader = Reader::from_str(&self.content);
        let mut children = Vec::new();
        loop {
            match reader.read_event().map_err(malformed)? {
                Event::Start(tag) => {
                    let content = reader.read_text(tag.name()).map_err(malformed)?.into_inner().into_owned();
                    children.push(Element { name: tag.local_name().to_string(), content });
                }
                Event::Eof => return Ok(children),
                _ => {}
            }
        }
    }

    /// Returns the text of the first child with each name; empty where there is none.
    pub fn texts<const N: usize>(&self, names: [&str; N]) -> Result<[String; N], ObjectError> {
        let children = self.children()?;
        let mut texts = names.map(|_| String::new());
        for (name, text) in names.iter().zip(&mut texts) {
            if let Some(child) = children.iter().find(|child| child.name == *name) {
                *text = unescape(&child.content).map_err(malformed)?.into_owned();
            }
        }
        Ok(texts)
    }
}

/// Returns the milliseconds since the Unix epoch.
pub fn time_ms(text: &str) -> Result<i64, ObjectError> {
    Ok(chrono::DateTime::parse_from_rfc3339(text).map_err(malformed)?.timestamp_millis())
}

pub fn malformed(error: impl std::fmt::Display) -> ObjectError {
    ObjectError::Refused(format!("the store's answer is malformed: {error}"))
}
