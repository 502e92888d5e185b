//! Types that identify a document, and that describe a Yjs update without its content.
//!
//! In a Yjs document every client numbers its insertions with a counter, called its clock. An update is described by
//! the clock ranges that it adds and the clocks that it depends on. Comparing these clocks with the document's state
//! vector is enough to decide whether the update may be applied.

/// A document's number inside its room, from 1 in order of creation; never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DocumentNumber(pub u32);

/// The random id of a Yjs client; at most 53 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct YjsClient(pub u64);

/// Clocks `from..to` of one client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AddedClocks {
    pub client: YjsClient,
    pub from: u64,
    pub to: u64,
}

/// A dependency of an update: the document must already contain every insertion by `client` with a clock below `clock`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequiredClock {
    pub client: YjsClient,
    pub clock: u64,
}

/// The clock ranges that an update adds, and the clocks that it depends on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UpdateClocks {
    /// The added clock ranges: one non-empty range per Yjs client, sorted by client id.
    pub added: Vec<AddedClocks>,
    /// Clocks that the document must have reached before the update can be applied: at most one per client, sorted by
    /// client. Dependencies that `added` already implies are omitted. For example, adding clocks `5..8` of a client
    /// implies that the document must have reached clock 5 of that client.
    pub required: Vec<RequiredClock>,
    /// True if the update deletes something. Deletions do not advance Yjs clocks, so the state vector does not show
    /// whether the document already has a deletion. An update with deletions is therefore stored even if it inserts
    /// nothing new.
    pub deletes: bool,
}

/// A Yjs state vector: for each client, the clock up to which a document holds that client's changes.
pub type Clocks = std::collections::BTreeMap<YjsClient, u64>;

/// Result of comparing an update's Yjs clocks with a document's state vector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fit {
    /// The update adds or deletes something and can be applied.
    New,
    /// The document already holds the whole update.
    Known,
    /// The update cannot be applied, for one of two reasons:
    ///
    /// - The document lacks an earlier update that this update depends on.
    /// - The document contains some, but not all, of a clock range that this update adds.
    Gap,
}

impl UpdateClocks {
    /// Compares the update's Yjs clocks with a document's, to decide whether the update can be applied and adds
    /// anything. `clock` returns the document's clock for a client, or 0 for an unknown client.
    pub fn fit<E>(&self, mut clock: impl FnMut(YjsClient) -> Result<u64, E>) -> Result<Fit, E> {
        let mut new = self.deletes;
        for added in &self.added {
            let known = clock(added.client)?;
            if known < added.from || (known > added.from && known < added.to) {
                return Ok(Fit::Gap);
            }
            new |= known == added.from;
        }
        for required in &self.required {
            if clock(required.client)? < required.clock {
                return Ok(Fit::Gap);
            }
        }
        Ok(if new { Fit::New } else { Fit::Known })
    }

    /// Compares the update with a document's state vector.
    pub fn compare_with_state_vector(&self, known: &Clocks) -> Fit {
        let clock = |client| Ok::<_, std::convert::Infallible>(known.get(&client).copied().unwrap_or_default());
        match self.fit(clock) {
            Ok(fit) => fit,
        }
    }

    /// Advances a document's state vector by the ranges that the update adds.
    pub fn raise(&self, clocks: &mut Clocks) {
        for added in &self.added {
            let clock = clocks.entry(added.client).or_default();
            *clock = added.to.max(*clock);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fit(clocks: &UpdateClocks, known: &[(u64, u64)]) -> Fit {
        let known: Clocks = known.iter().map(|(client, clock)| (YjsClient(*client), *clock)).collect();
        clocks.compare_with_state_vector(&known)
    }

    fn adds(client: u64, from: u64, to: u64) -> UpdateClocks {
        UpdateClocks { added: vec![AddedClocks { client: YjsClient(client), from, to }], ..UpdateClocks::default() }
    }

    #[test]
    fn update_is_new_only_if_it_starts_at_the_documents_current_clock_for_its_client() {
        let update = adds(1, 3, 5);
        assert_eq!(fit(&update, &[(1, 3)]), Fit::New);
        for known in [0, 2, 4] {
            assert_eq!(fit(&update, &[(1, known)]), Fit::Gap, "{known}");
        }
        for known in [5, 9] {
            assert_eq!(fit(&update, &[(1, known)]), Fit::Known, "{known}");
        }
    }

    #[test]
    fn update_with_a_missing_dependency_cannot_be_applied() {
        let required = vec![RequiredClock { client: YjsClient(2), clock: 7 }];
        let update = UpdateClocks { required, ..adds(1, 0, 1) };
        assert_eq!(fit(&update, &[(2, 6)]), Fit::Gap);
        assert_eq!(fit(&update, &[(2, 7)]), Fit::New);
    }

    #[test]
    fn update_with_deletions_always_counts_as_new() {
        assert_eq!(fit(&UpdateClocks { deletes: true, ..adds(1, 0, 1) }, &[(1, 1)]), Fit::New);
        assert_eq!(fit(&UpdateClocks::default(), &[]), Fit::Known);
    }
}
