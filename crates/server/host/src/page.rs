//! Collects one page of a list.

use conclave_types::limits::MAX_PAGE_BYTES;
use prost::Message;

/// One page of a list response. Holds at most the requested number of resources, and at most [`MAX_PAGE_BYTES`].
///
/// Used for lists of rooms, participants and room keys, because a single element of these lists may take kilobytes.
/// Other lists need no byte limit: a thousand queues, documents or versions always fit into one gRPC message.
pub struct Page<R> {
    pub resources: Vec<R>,
    size: usize,
    bytes: usize,
}

impl<R: Message> Page<R> {
    pub fn new(size: usize) -> Self {
        Page { resources: Vec::new(), size, bytes: 0 }
    }

    /// Adds the next resource, or returns false if the page is full. The first resource is always accepted, so that an
    /// oversized resource cannot block the listing.
    pub fn add(&mut self, resource: R) -> bool {
        let bytes = self.bytes + resource.encoded_len();
        if !self.resources.is_empty() && (self.resources.len() >= self.size || bytes > MAX_PAGE_BYTES) {
            return false;
        }
        self.bytes = bytes;
        self.resources.push(resource);
        true
    }
}
