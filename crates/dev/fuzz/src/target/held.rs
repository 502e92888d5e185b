//! Checks the invariants of a document in the form in which the server stores it. In that form, every update has passed
//! validation, and no update has a missing dependency.

use bytes::Bytes;
use conclave_document::{
    CompactionError, DocumentError, Replica, ReplicaError, UpdateError, admit, compact, diff, split, to_json, validate,
};
use conclave_types::limits::MAX_UPDATE_BYTES;
use conclave_types::{Clocks, Fit, UpdateClocks, YjsClient};

/// A document as the server stores it: the accepted updates and the state vector.
#[derive(Debug, Clone, Default)]
pub struct Held {
    pub log: Vec<Bytes>,
    pub clocks: Clocks,
}

impl Held {
    pub fn fit(&self, update: &UpdateClocks) -> Fit {
        update.compare_with_state_vector(&self.clocks)
    }

    pub fn keep(&mut self, update: Bytes, clocks: &UpdateClocks) {
        clocks.raise(&mut self.clocks);
        self.log.push(update);
    }

    /// Checks that every document operation works, and returns the compacted document. Returns an error in two cases:
    /// - The document is unreadable, because its updates together nest types too deeply or make yrs panic.
    /// - The document is readable, but compaction was abandoned because it would reorder the document's elements.
    pub fn check(&self) -> Result<Bytes, CompactionError> {
        let base = match compact(None, &self.log, &self.clocks) {
            Ok(base) => base,
            Err(CompactionError::Different) => {
                to_json(None, &self.log).expect("what can be read is shown");
                self.check_client_applies_updates_one_by_one();
                return Err(CompactionError::Different);
            }
            Err(error @ CompactionError::Document(DocumentError::Panicked(_) | DocumentError::TooDeep { .. })) => {
                return Err(error);
            }
            Err(error) => panic!("what was admitted and fits does not compact: {error:?}"),
        };
        to_json(None, &self.log).expect("what compacts is shown");
        to_json(Some(&base), &[]).expect("a compacted document is shown");
        self.check_whole_document_is_a_valid_update(&base);
        self.check_diffs_contain_the_missing_elements(&base);
        self.check_client_accepts_compacted_document(&base);
        self.check_client_applies_updates_one_by_one();
        for max_bytes in [24, base.len() / 3] {
            self.check_document_splits_into_valid_updates(&base, max_bytes);
        }
        Ok(base)
    }

    /// Checks `whole`, which is the entire document encoded as one update. The update must pass the server's validation
    /// and must give the state vector `self.clocks`.
    fn check_whole_document_is_a_valid_update(&self, whole: &[u8]) {
        let clocks = if whole.len() > MAX_UPDATE_BYTES { return } else { admit(whole) };
        let clocks = clocks.unwrap_or_else(|error| panic!("what was encoded is not admitted: {error}"));
        assert!(clocks.required.is_empty(), "a whole document builds on something: {:?}", clocks.required);
        assert!(clocks.added.iter().all(|added| added.from == 0), "a whole document begins late");
        let ends: Clocks = clocks.added.iter().map(|added| (added.client, added.to)).collect();
        assert_eq!(ends, self.clocks, "a whole document has other clocks");
    }

    fn check_diffs_contain_the_missing_elements(&self, base: &[u8]) {
        assert_eq!(diff(base, &Clocks::new()).expect("the whole"), base);
        for (keeps, of) in [(1, 1), (1, 2), (2, 3)] {
            let known: Clocks = self.clocks.iter().map(|(client, clock)| (*client, clock * keeps / of)).collect();
            let lacking = diff(base, &known).expect("what is lacking of a compacted document");
            let clocks = validate(&lacking).unwrap_or_else(|error| panic!("what is lacking is not valid: {error}"));
            let ends = clocks.added.iter().map(|added| (added.client, (added.from, added.to)));
            let expected = self.clocks.iter().map(|(client, clock)| (*client, (known[client], *clock)));
            assert!(
                ends.eq(expected.filter(|(_, (from, to))| from < to)),
                "{:?} is lacking of {known:?}",
                clocks.added
            );
        }
    }

    /// Checks that a client can apply the compacted document `base`. The only allowed error is that shared types are
    /// nested too deeply.
    fn check_client_accepts_compacted_document(&self, base: &[u8]) {
        let mut taken = Replica::new(YjsClient(u64::from(u32::MAX)));
        match taken.apply(base) {
            Err(ReplicaError::Document(DocumentError::Invalid(UpdateError::TypeNesting { .. }))) => {}
            applied => {
                applied.expect("a client applies a compacted document");
                self.check_client_copy_is_complete(&taken);
            }
        }
    }

    /// Applies the updates one by one to a client's copy of the document, and checks the copy. Skips the check if the
    /// client fails to apply an update. An update can work on the server and fail on the client, because the client
    /// still holds deleted content that the server has garbage-collected.
    fn check_client_applies_updates_one_by_one(&self) {
        let mut followed = Replica::new(YjsClient(u64::from(u32::MAX)));
        if self.log.iter().all(|update| followed.apply(update).is_ok()) {
            self.check_client_copy_is_complete(&followed);
        }
    }

    /// Checks that an up-to-date client has no pending updates and can encode the whole document again.
    fn check_client_copy_is_complete(&self, replica: &Replica) {
        assert!(!replica.has_updates_awaiting_dependencies(), "what fits is kept aside");
        assert_eq!(replica.clocks(), self.clocks, "a client counts other clocks");
        self.check_whole_document_is_a_valid_update(
            &replica.diff(&Clocks::new()).expect("a client encodes what it has"),
        );
        let nothing = replica.diff(&self.clocks).expect("a client encodes what is lacking");
        let nothing = validate(&nothing).expect("what a client encodes is valid");
        assert_eq!(nothing.added, [], "a client lacks something of itself");
    }

    /// Splits the document into several updates. Checks that the server accepts them in order, and that together they
    /// give the document's original state vector.
    fn check_document_splits_into_valid_updates(&self, whole: &Bytes, max_bytes: usize) {
        let parts = match split(whole, max_bytes) {
            Ok(parts) => parts,
            Err(UpdateError::TooLarge { bytes, limit }) => {
                return assert!(limit == max_bytes && bytes > max_bytes);
            }
            Err(error) => panic!("a compacted document is not split: {error}"),
        };
        let mut sent = Held::default();
        for part in parts {
            assert!(part.len() <= max_bytes, "a part of {} bytes, over {max_bytes}", part.len());
            let clocks = admit(&part).unwrap_or_else(|error| panic!("a part is not admitted: {error}: {part:?}"));
            assert_ne!(sent.fit(&clocks), Fit::Gap, "a part builds on what comes after it");
            sent.keep(part, &clocks);
        }
        assert_eq!(sent.clocks, self.clocks, "the parts have other clocks");
        match compact(None, &sent.log, &sent.clocks) {
            // Compaction may fail with `Different`, which means that the compacted document's state vector or deletions
            // would differ from the original's. The failure is allowed here, because applying the parts of a split
            // update may order elements differently than applying the whole update.
            Ok(_) | Err(CompactionError::Different) => {}
            Err(error) => panic!("the parts make no document: {error}"),
        }
    }
}
