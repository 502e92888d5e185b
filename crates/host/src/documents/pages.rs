//! JSON that is too large for one answer, read in pages: pieces of its text, one behind the other.
//!
//! All pages are of one state of the document, which the first page's token names. To make the JSON the document has to be
//! loaded, so a host keeps the last that it has cut, until its last page is read. One that is gone is made again from the
//! updates that were there; once they are compacted with later ones the reader has to begin again.

use std::sync::Arc;

use conclave_proto::v1::ErrorReason;
use conclave_types::limits::MAX_JSON_BYTES;
use conclave_types::{DocumentNumber, GroupId, Revision, RoomUid};
use parking_lot::Mutex;

use crate::faults::Fault;

/// Fewest bytes of a page: each costs a call.
const MIN_PAGE_BYTES: usize = 1 << 10;
/// Most bytes of JSON that a host keeps for the next page: twice the largest document. Longer JSON, which is full of escapes,
/// is made again for each page.
const MAX_KEPT_BYTES: usize = 64 << 20;

/// Which part of the JSON is asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// All of it, from a client that may not know of pages.
    Whole,
    /// At most so many bytes from the beginning.
    First { bytes: usize },
    /// Those from an offset on, of the document as it was at a revision.
    Next { bytes: usize, offset: usize, revision: Revision },
}

/// A piece of JSON, and the token for the next one; empty if there is none.
#[derive(Debug, PartialEq, Eq)]
pub struct Page {
    pub json: String,
    pub next_page_token: String,
}

impl Part {
    pub fn parse(page_bytes: u32, page_token: &str) -> Result<Part, Fault> {
        let bytes = match page_bytes as usize {
            0 if page_token.is_empty() => return Ok(Part::Whole),
            0 => MAX_JSON_BYTES,
            1..MIN_PAGE_BYTES => return Err(Fault::field_invalid("page_bytes", "must be 0, or 1024 and more")),
            bytes => bytes.min(MAX_JSON_BYTES),
        };
        if page_token.is_empty() {
            return Ok(Part::First { bytes });
        }
        let parsed = page_token.split_once('-').and_then(|(revision, offset)| {
            Some(Part::Next { bytes, offset: offset.parse().ok()?, revision: Revision(revision.parse().ok()?) })
        });
        parsed.ok_or_else(unknown_token)
    }

    /// The revision of the document that is asked for; none for the present one.
    pub fn revision(self) -> Option<Revision> {
        match self {
            Part::Next { revision, .. } => Some(revision),
            Part::Whole | Part::First { .. } => None,
        }
    }

    /// Cuts this part out of the JSON of a document at a revision.
    pub fn cut(self, json: &str, revision: Revision) -> Result<Page, Fault> {
        let (bytes, offset) = match self {
            Part::Whole if json.len() > MAX_JSON_BYTES => return Err(too_large(json.len())),
            Part::Whole => (json.len(), 0),
            Part::First { bytes } => (bytes, 0),
            Part::Next { bytes, offset, .. } => (bytes, offset),
        };
        if !json.is_char_boundary(offset) {
            return Err(unknown_token());
        }
        let end = json.floor_char_boundary(offset + bytes);
        let next_page_token = if end < json.len() { format!("{}-{end}", revision.0) } else { String::new() };
        Ok(Page { json: json[offset..end].to_owned(), next_page_token })
    }
}

fn unknown_token() -> Fault {
    Fault::field_invalid("page_token", "is not one that an answer to this request returned")
}

fn too_large(bytes: usize) -> Fault {
    let fault = Fault::too_large("json", MAX_JSON_BYTES, bytes);
    let message = format!("{}; read it in pages with page_bytes, or a part of it with pointer", fault.message);
    Fault { message, ..fault }
}

/// The state that a page belongs to cannot be told from later ones any more.
pub fn outdated() -> Fault {
    let message =
        "the document has changed since its first page was read: begin again, or save a version and read that";
    Fault::new(ErrorReason::VersionNotFound, message)
}

/// What JSON was made of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    pub group: GroupId,
    pub room: RoomUid,
    pub document: DocumentNumber,
    pub version: Option<Revision>,
    pub revision: Revision,
    pub pointer: String,
}

/// The last JSON of a host of which pages are left to read.
#[derive(Debug, Default)]
pub struct LastCut(Mutex<Option<(Source, Arc<str>)>>);

impl LastCut {
    pub fn find(&self, source: &Source) -> Option<Arc<str>> {
        self.0.lock().as_ref().filter(|(kept, _)| kept == source).map(|(_, json)| json.clone())
    }

    /// Keeps the JSON for the pages after this one, or forgets it after its last.
    pub fn follow(&self, source: Source, json: Arc<str>, page: &Page) {
        let mut last = self.0.lock();
        if !page.next_page_token.is_empty() && json.len() <= MAX_KEPT_BYTES {
            *last = Some((source, json));
        } else if last.as_ref().is_some_and(|(kept, _)| *kept == source) {
            *last = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REVISION: Revision = Revision(7);

    #[test]
    fn pages_one_behind_the_other_are_the_json() {
        let json = format!("{{\"text\":\"{}\"}}", "é🌍".repeat(1_000));
        let (mut read, mut token, mut pages) = (String::new(), String::new(), 0);
        loop {
            let page = Part::parse(1_025, &token).unwrap().cut(&json, REVISION).unwrap();
            assert!(page.json.len() <= 1_025);
            read.push_str(&page.json);
            (token, pages) = (page.next_page_token, pages + 1);
            if token.is_empty() {
                break;
            }
            assert_eq!(Part::parse(0, &token).unwrap().revision(), Some(REVISION));
        }
        assert_eq!((read, pages), (json, 6));
    }

    #[test]
    fn one_answer_leaves_room_for_the_rest_of_a_message_of_4_mib() {
        let cut = |bytes: usize| Part::Whole.cut(&"x".repeat(bytes), REVISION);
        assert_eq!(cut(MAX_JSON_BYTES).unwrap().next_page_token, "");
        let fault = cut(MAX_JSON_BYTES + 1).unwrap_err();
        assert_eq!((fault.reason, fault.metadata["field"].as_str()), (ErrorReason::TooLarge, "json"));
        assert!(fault.message.ends_with("read it in pages with page_bytes, or a part of it with pointer"));
        let Part::First { bytes } = Part::parse(u32::MAX, "").unwrap() else { panic!("no first page") };
        assert_eq!(bytes, MAX_JSON_BYTES);
    }

    #[test]
    fn what_no_answer_returned_is_no_token() {
        let refused =
            |bytes, token| Part::parse(bytes, token).and_then(|part| part.cut("\"é\"", REVISION)).unwrap_err();
        assert_eq!(refused(1_023, "").metadata["field"], "page_bytes");
        for token in ["x", "7", "7-", "7-x", "-1", "7-2", "7-5", "7-18446744073709551616"] {
            assert_eq!(refused(0, token).metadata["field"], "page_token", "{token}");
        }
    }
}
