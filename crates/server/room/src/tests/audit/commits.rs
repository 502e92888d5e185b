//! Checks that the stored revisions of one room's commits are consistent with each other.

use bytes::Bytes;
use conclave_types::Revision;

use crate::CommitSpan;
use crate::codec::Record;
use crate::commit::spans::{CommitSpanRecord, StoredCommitsSummary};
use crate::keys::{Keys, Tag};

#[derive(Default)]
pub(super) struct StoredCommitRecords {
    summary: StoredCommitsSummary,
    /// The stored revision range of each commit, oldest first.
    spans: Vec<CommitSpan>,
}

impl StoredCommitRecords {
    /// Decodes and keeps one stored record: either the room's summary of its commits, or the revision range of one
    /// commit. Must be called in key order.
    pub fn collect_record(&mut self, tag: u8, key: &[u8], value: Bytes) {
        if tag == Tag::CommitSummary as u8 {
            self.summary = StoredCommitsSummary::decode(value).unwrap();
        } else {
            let first = CommitSpanRecord::decode(value).unwrap().first;
            self.spans.push(CommitSpan { first, last: Keys::parse_trailing_revision(key).unwrap() });
        }
    }

    /// Checks the commits of a room that is not being deleted. `revision` is the room's revision.
    pub fn audit(&self, revision: Revision) {
        assert_eq!(self.summary.count, self.spans.len() as u64);
        let mut previous_last = self.summary.trimmed_to;
        for span in &self.spans {
            assert!(previous_last < span.first, "{span:?} overlaps an earlier commit");
            assert!(span.first < span.last, "{span:?} is stored although it took only one revision");
            previous_last = span.last;
        }
        assert!(previous_last <= revision, "a commit is newer than its room");
    }
}
