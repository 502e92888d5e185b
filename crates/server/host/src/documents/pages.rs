//! Splits a document's JSON text into pages when the text is too large for one response.
//!
//! All pages come from one revision of the document, and the page token names that revision. Generating the JSON
//! requires loading the whole document. A host therefore caches the JSON that was requested last, until a client reads
//! its last page. On a cache miss, the host generates the JSON again from the updates up to the token's revision. This
//! is impossible once a compaction has merged those updates with later ones, and the client must start again at the
//! first page.

use std::sync::Arc;

use conclave_proto::v1::ErrorReason;
use conclave_types::limits::MAX_JSON_BYTES;
use conclave_types::{DocumentNumber, Revision, RoomUid, ShardId};
use parking_lot::Mutex;

use crate::faults::Fault;

/// Minimum page size. Each page costs one call, so smaller pages would need too many calls.
const MIN_PAGE_BYTES: usize = 1 << 10;
/// Maximum size of the document JSON that a host caches between the requests for its pages: twice the maximum document
/// size. A document's JSON exceeds this size only if it contains many escape sequences. Such JSON is not cached, so the
/// host generates it again for each page.
const MAX_KEPT_BYTES: usize = 64 << 20;

/// The part of a document's JSON that a client requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The entire JSON in one response. Used for clients that might not support paging.
    Whole,
    /// The first page, of at most `bytes`.
    First { bytes: usize },
    /// A later page of at most `bytes`. It starts at `offset` in the JSON that the document had at `revision`.
    Next { bytes: usize, offset: usize, revision: Revision },
}

/// One page of JSON and the token of the next page. The token is empty on the last page.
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
        parsed.ok_or_else(invalid_page_token_error)
    }

    /// Returns the document revision that the requested page must come from. `None` means the current revision.
    pub fn revision(self) -> Option<Revision> {
        match self {
            Part::Next { revision, .. } => Some(revision),
            Part::Whole | Part::First { .. } => None,
        }
    }

    /// Returns the requested page of `json`, which is the document's JSON at `revision`.
    pub fn cut(self, json: &str, revision: Revision) -> Result<Page, Fault> {
        let (bytes, offset) = match self {
            Part::Whole if json.len() > MAX_JSON_BYTES => return Err(too_large(json.len())),
            Part::Whole => (json.len(), 0),
            Part::First { bytes } => (bytes, 0),
            Part::Next { bytes, offset, .. } => (bytes, offset),
        };
        if !json.is_char_boundary(offset) {
            return Err(invalid_page_token_error());
        }
        let end = json.floor_char_boundary(offset + bytes);
        let next_page_token = if end < json.len() { page_token(revision, end) } else { String::new() };
        Ok(Page { json: json[offset..end].to_owned(), next_page_token })
    }
}

pub fn page_token(revision: Revision, offset: usize) -> String {
    format!("{}-{offset}", revision.0)
}

fn invalid_page_token_error() -> Fault {
    Fault::field_invalid("page_token", "is not one that an answer to this request returned")
}

fn too_large(bytes: usize) -> Fault {
    let fault = Fault::too_large("json", MAX_JSON_BYTES, bytes);
    let message = format!("{}; read it in pages with page_bytes, or a part of it with pointer", fault.message);
    Fault { message, ..fault }
}

/// Returns the error for a request for a later page, when the host can no longer read the document as it was at the
/// first page.
pub fn outdated() -> Fault {
    let message =
        "the document has changed since its first page was read: begin again, or save a version and read that";
    Fault::new(ErrorReason::VersionNotFound, message)
}

/// Cache key for generated JSON: the document, its version or revision, and the JSON Pointer that selects the value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    pub shard_id: ShardId,
    pub room: RoomUid,
    pub document: DocumentNumber,
    pub version: Option<Revision>,
    pub revision: Revision,
    pub pointer: String,
}

/// A host's cache for the JSON of one document, kept while a client reads that JSON page by page.
#[derive(Debug, Default)]
pub struct PagedJsonCache(Mutex<Option<(Source, Arc<str>)>>);

impl PagedJsonCache {
    pub fn find(&self, source: &Source) -> Option<Arc<str>> {
        self.0.lock().as_ref().filter(|(kept, _)| kept == source).map(|(_, json)| json.clone())
    }

    /// Caches the JSON if more pages follow `page`. Removes the JSON from the cache if `page` is the last page.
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
    fn concatenated_pages_equal_the_whole_json() {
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
    fn json_in_one_response_is_limited_to_max_json_bytes() {
        let cut = |bytes: usize| Part::Whole.cut(&"x".repeat(bytes), REVISION);
        assert_eq!(cut(MAX_JSON_BYTES).unwrap().next_page_token, "");
        let fault = cut(MAX_JSON_BYTES + 1).unwrap_err();
        assert_eq!((fault.reason, fault.metadata["field"].as_str()), (ErrorReason::TooLarge, "json"));
        assert!(fault.message.ends_with("read it in pages with page_bytes, or a part of it with pointer"));
        let Part::First { bytes } = Part::parse(u32::MAX, "").unwrap() else { panic!("no first page") };
        assert_eq!(bytes, MAX_JSON_BYTES);
    }

    #[test]
    fn invalid_page_size_or_token_is_rejected() {
        let refused =
            |bytes, token| Part::parse(bytes, token).and_then(|part| part.cut("\"é\"", REVISION)).unwrap_err();
        assert_eq!(refused(1_023, "").metadata["field"], "page_bytes");
        for token in ["x", "7", "7-", "7-x", "-1", "7-2", "7-5", "7-18446744073709551616"] {
            assert_eq!(refused(0, token).metadata["field"], "page_token", "{token}");
        }
    }
}
