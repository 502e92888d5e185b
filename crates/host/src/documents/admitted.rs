//! Tracks the state vector that a document will have once all proposed updates are applied.
//!
//! A client sends its next update before the previous update is acknowledged. The leader therefore checks each update
//! against the stored clocks plus the clocks of the updates in flight (proposed but not yet applied). This check only
//! keeps useless updates out of the log. The state machine makes the final decision when it applies an update.
//!
//! ```text
//! Unknown -- used while nothing is in flight: read from the tables --> Known
//! Known -- a proposal fails or is doubtful, the path's document changes, too many clients --> Unknown
//! ```
//!
//! While the state vector is unknown and updates are in flight, the leader proposes new updates without checking their
//! clocks. Once no update is in flight, the leader reloads the state vector from storage.
//!
//! Invariant: a known state vector is never behind. Each of its clocks is at least what the stored clock will be after
//! all accepted updates are applied.

use std::collections::HashMap;

use conclave_types::limits::{MAX_DOCUMENT_BYTES, MAX_UPDATE_BYTES};
use conclave_types::{DocumentNumber, Fit, UpdateClocks, YjsClient};

/// Maximum number of Yjs client clocks that the leader caches per document. Usually only a few clients write at the
/// same time. Above the limit, the leader clears the cache. The leader can reload the clocks from storage only when all
/// proposed updates have finished. Until the reload, the leader proposes updates without checking their clocks.
const MAX_CLOCKS: usize = 256;
/// Number of bytes by which a document may exceed its size limit through updates that only delete content. Even these
/// updates take up space until the document is next compacted. The value allows two updates of maximum size.
const MAX_DELETION_BYTES: u64 = 2 * MAX_UPDATE_BYTES as u64;

/// Read access to the stored state of the document at one path.
pub trait Stored {
    type Error;

    /// The document at the path.
    fn document(&self) -> Result<Option<DocumentNumber>, Self::Error>;
    /// Returns a Yjs client's clock in the document; 0 for an unknown client.
    fn clock(&self, document: DocumentNumber, client: YjsClient) -> Result<u64, Self::Error>;
    /// Returns the bytes that count against the document's quota.
    fn bytes(&self, document: DocumentNumber) -> Result<u64, Self::Error>;
}

/// Result of the leader's check whether an update may be proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The leader may propose the update. The update now counts as in flight (proposed but not yet applied).
    Propose,
    /// The update depends on content that is neither stored nor part of a proposed update.
    Gap,
    /// The document would grow to `bytes`, which exceeds its limit.
    TooLarge { bytes: u64 },
}

/// The leader's record of the updates that it has accepted for one document path. Holds the document's state vector,
/// which includes proposed updates. Also counts the updates and bytes that are proposed but not yet applied.
#[derive(Debug, Default)]
pub struct Admitted {
    known: Option<Known>,
    in_flight: u32,
    in_flight_bytes: u64,
}

#[derive(Debug, Default)]
struct Known {
    /// `None` while no document exists at the path. An update that is proposed but not yet applied may create the
    /// document.
    document: Option<DocumentNumber>,
    clocks: HashMap<YjsClient, u64>,
    stored_bytes: u64,
}

impl Admitted {
    /// Decides whether to propose an update of size `bytes`.
    pub fn check_update<S: Stored>(
        &mut self,
        update: &UpdateClocks,
        bytes: u64,
        stored: &S,
    ) -> Result<Verdict, S::Error> {
        if self.known.as_ref().is_some_and(|known| known.clocks.len() > MAX_CLOCKS) {
            self.known = None;
        }
        if self.known.is_none() && self.in_flight == 0 {
            self.known = Some(Known::read(stored)?);
        }
        self.decide(update, bytes, stored)
    }

    /// Like [`Self::check_update`], for an update that may well be refused for other reasons. Checks only the size, and
    /// discards the state vector, which would be wrong if the update were either included or left out.
    pub fn check_doubtful_update<S: Stored>(
        &mut self,
        update: &UpdateClocks,
        bytes: u64,
        stored: &S,
    ) -> Result<Verdict, S::Error> {
        self.known = None;
        self.decide(update, bytes, stored)
    }

    fn decide<S: Stored>(&mut self, update: &UpdateClocks, bytes: u64, stored: &S) -> Result<Verdict, S::Error> {
        let stored_bytes = match &self.known {
            Some(known) => known.stored_bytes,
            None => stored_document_bytes(stored)?,
        };
        let all_bytes = stored_bytes + self.in_flight_bytes + bytes;
        if all_bytes > MAX_DOCUMENT_BYTES && !self.is_allowed_at_size_limit(update, all_bytes, stored)? {
            return Ok(Verdict::TooLarge { bytes: all_bytes });
        }
        if let Some(known) = &mut self.known {
            match update.fit(|client| known.clock(client, stored))? {
                Fit::Gap => return Ok(Verdict::Gap),
                Fit::New => known.raise(update),
                Fit::Known => {}
            }
        }
        self.in_flight += 1;
        self.in_flight_bytes += bytes;
        Ok(Verdict::Propose)
    }

    /// True if a document at its size limit may still accept the update. The update must insert no new content. An
    /// update that deletes content is stored, so it must fit in the `MAX_DELETION_BYTES` allowed above the limit. An
    /// update that neither inserts nor deletes is a duplicate and takes no space.
    fn is_allowed_at_size_limit<S: Stored>(
        &mut self,
        update: &UpdateClocks,
        all_bytes: u64,
        stored: &S,
    ) -> Result<bool, S::Error> {
        for added in &update.added {
            let clock = match &mut self.known {
                Some(known) => known.clock(added.client, stored)?,
                None => stored_client_clock(stored, added.client)?,
            };
            if clock < added.to {
                return Ok(false);
            }
        }
        Ok(!update.deletes || all_bytes <= MAX_DOCUMENT_BYTES + MAX_DELETION_BYTES)
    }

    /// Updates the cached state vector from the stored tables. The caller must ensure that the tables contain all
    /// acknowledged updates, for example with a read barrier.
    pub fn refresh<S: Stored>(&mut self, stored: &S) -> Result<(), S::Error> {
        if self.in_flight == 0 {
            self.known = Some(Known::read(stored)?);
            return Ok(());
        }
        let Some(known) = &mut self.known else { return Ok(()) };
        let document = stored.document()?;
        if known.document.is_some() && known.document != document {
            self.known = None;
            return Ok(());
        }
        known.document = document;
        if let Some(document) = document {
            known.stored_bytes = stored.bytes(document)?;
            for (client, clock) in &mut known.clocks {
                *clock = stored.clock(document, *client)?.max(*clock);
            }
        }
        Ok(())
    }

    /// Records that an in-flight update was applied.
    pub fn applied(&mut self, bytes: u64) {
        self.subtract_finished_update(bytes);
        if let Some(known) = &mut self.known {
            known.stored_bytes += bytes;
        }
    }

    /// Records that an in-flight update was refused or that its outcome is unknown.
    pub fn failed(&mut self, bytes: u64) {
        self.subtract_finished_update(bytes);
        self.known = None;
    }

    /// Discards the cached state vector. Called when the document at this path was replaced or deleted.
    pub fn forget(&mut self) {
        self.known = None;
    }

    fn subtract_finished_update(&mut self, bytes: u64) {
        self.in_flight -= 1;
        self.in_flight_bytes -= bytes;
    }
}

impl Known {
    fn read<S: Stored>(stored: &S) -> Result<Known, S::Error> {
        let document = stored.document()?;
        let stored_bytes = document.map_or(Ok(0), |document| stored.bytes(document))?;
        Ok(Known { document, clocks: HashMap::new(), stored_bytes })
    }

    /// Returns a Yjs client's clock, reading it from storage on first use. A cached clock also covers the updates that
    /// were accepted but not yet applied.
    fn clock<S: Stored>(&mut self, client: YjsClient, stored: &S) -> Result<u64, S::Error> {
        if let Some(clock) = self.clocks.get(&client) {
            return Ok(*clock);
        }
        if self.document.is_none() {
            self.document = stored.document()?;
        }
        let clock = self.document.map_or(Ok(0), |document| stored.clock(document, client))?;
        self.clocks.insert(client, clock);
        Ok(clock)
    }

    fn raise(&mut self, update: &UpdateClocks) {
        for added in &update.added {
            let clock = self.clocks.entry(added.client).or_default();
            *clock = added.to.max(*clock);
        }
    }
}

fn stored_document_bytes<S: Stored>(stored: &S) -> Result<u64, S::Error> {
    stored.document()?.map_or(Ok(0), |document| stored.bytes(document))
}

fn stored_client_clock<S: Stored>(stored: &S, client: YjsClient) -> Result<u64, S::Error> {
    stored.document()?.map_or(Ok(0), |document| stored.clock(document, client))
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};
    use std::collections::VecDeque;
    use std::convert::Infallible;

    use conclave_types::{AddedClocks, Clocks, RequiredClock};
    use proptest::prelude::*;

    use super::*;

    /// Fake tables that a test modifies directly.
    #[derive(Default)]
    struct Tables {
        document: Cell<Option<DocumentNumber>>,
        clocks: RefCell<Clocks>,
        bytes: Cell<u64>,
    }

    impl Tables {
        fn holding(clocks: &[(u64, u64)]) -> Tables {
            let tables = Tables::default();
            tables.document.set(Some(DocumentNumber(1)));
            clocks.iter().for_each(|(client, clock)| tables.apply(*client, *clock));
            tables
        }

        fn apply(&self, client: u64, clock: u64) {
            self.clocks.borrow_mut().insert(YjsClient(client), clock);
        }
    }

    impl Stored for Tables {
        type Error = Infallible;

        fn document(&self) -> Result<Option<DocumentNumber>, Infallible> {
            Ok(self.document.get())
        }

        fn clock(&self, _document: DocumentNumber, client: YjsClient) -> Result<u64, Infallible> {
            Ok(self.clocks.borrow().get(&client).copied().unwrap_or_default())
        }

        fn bytes(&self, _document: DocumentNumber) -> Result<u64, Infallible> {
            Ok(self.bytes.get())
        }
    }

    fn adds(client: u64, from: u64, to: u64) -> UpdateClocks {
        UpdateClocks { added: vec![AddedClocks { client: YjsClient(client), from, to }], ..UpdateClocks::default() }
    }

    fn check_update(admitted: &mut Admitted, update: &UpdateClocks, tables: &Tables) -> Verdict {
        let Ok(verdict) = admitted.check_update(update, 10, tables);
        verdict
    }

    #[test]
    fn update_may_depend_on_updates_that_are_proposed_but_not_yet_applied() {
        let (tables, mut admitted) = (Tables::holding(&[(1, 3)]), Admitted::default());
        assert_eq!(check_update(&mut admitted, &adds(1, 3, 5), &tables), Verdict::Propose);
        assert_eq!(check_update(&mut admitted, &adds(1, 5, 6), &tables), Verdict::Propose);
        let required = vec![RequiredClock { client: YjsClient(1), clock: 6 }];
        let other = UpdateClocks { required, ..adds(2, 0, 1) };
        assert_eq!(check_update(&mut admitted, &other, &tables), Verdict::Propose);
        assert_eq!(check_update(&mut admitted, &adds(1, 7, 8), &tables), Verdict::Gap);
    }

    #[test]
    fn updates_to_a_new_document_are_accepted_only_if_their_clocks_start_at_zero() {
        let (tables, mut admitted) = (Tables::default(), Admitted::default());
        assert_eq!(check_update(&mut admitted, &adds(1, 0, 1), &tables), Verdict::Propose);
        assert_eq!(check_update(&mut admitted, &adds(1, 1, 2), &tables), Verdict::Propose);
        assert_eq!(check_update(&mut admitted, &adds(2, 4, 5), &tables), Verdict::Gap);
    }

    #[test]
    fn failed_proposal_disables_the_clock_check_until_pending_updates_finish() {
        let (tables, mut admitted) = (Tables::holding(&[]), Admitted::default());
        assert_eq!(check_update(&mut admitted, &adds(1, 0, 1), &tables), Verdict::Propose);
        assert_eq!(check_update(&mut admitted, &adds(1, 1, 2), &tables), Verdict::Propose);
        admitted.failed(10);
        assert_eq!(check_update(&mut admitted, &adds(1, 7, 8), &tables), Verdict::Propose);
        admitted.applied(10);
        admitted.failed(10);
        assert_eq!(check_update(&mut admitted, &adds(1, 7, 8), &tables), Verdict::Gap);
        tables.apply(1, 7);
        let Ok(()) = admitted.refresh(&tables);
        assert_eq!(check_update(&mut admitted, &adds(1, 7, 8), &tables), Verdict::Propose);
    }

    #[test]
    fn reloading_the_state_vector_picks_up_updates_committed_by_an_earlier_leader() {
        let (tables, mut admitted) = (Tables::holding(&[]), Admitted::default());
        assert_eq!(check_update(&mut admitted, &adds(1, 0, 1), &tables), Verdict::Propose);
        assert_eq!(check_update(&mut admitted, &adds(2, 4, 5), &tables), Verdict::Gap);
        tables.apply(2, 4);
        let Ok(()) = admitted.refresh(&tables);
        assert_eq!(check_update(&mut admitted, &adds(2, 4, 5), &tables), Verdict::Propose);
        assert_eq!(
            check_update(&mut admitted, &adds(1, 1, 2), &tables),
            Verdict::Propose,
            "what is in flight still counts"
        );
    }

    #[test]
    fn replacing_the_document_disables_the_clock_check_until_pending_updates_finish() {
        let (tables, mut admitted) = (Tables::holding(&[(1, 9)]), Admitted::default());
        assert_eq!(check_update(&mut admitted, &adds(1, 9, 10), &tables), Verdict::Propose);
        tables.document.set(Some(DocumentNumber(2)));
        tables.apply(1, 0);
        assert_eq!(check_update(&mut admitted, &adds(1, 0, 1), &tables), Verdict::Propose, "known already");
        assert_eq!(check_update(&mut admitted, &adds(1, 12, 13), &tables), Verdict::Gap);
        let Ok(()) = admitted.refresh(&tables);
        assert_eq!(check_update(&mut admitted, &adds(1, 12, 13), &tables), Verdict::Propose);
        (0..3).for_each(|_| admitted.failed(10));
        assert_eq!(check_update(&mut admitted, &adds(1, 12, 13), &tables), Verdict::Gap);
        assert_eq!(check_update(&mut admitted, &adds(1, 0, 1), &tables), Verdict::Propose);
    }

    #[test]
    fn size_limit_includes_in_flight_updates_and_excludes_compacted_bytes() {
        let (tables, mut admitted) = (Tables::holding(&[]), Admitted::default());
        tables.bytes.set(MAX_DOCUMENT_BYTES - 20);
        assert_eq!(check_update(&mut admitted, &adds(1, 0, 1), &tables), Verdict::Propose);
        assert_eq!(check_update(&mut admitted, &adds(1, 1, 2), &tables), Verdict::Propose);
        assert_eq!(
            check_update(&mut admitted, &adds(1, 2, 3), &tables),
            Verdict::TooLarge { bytes: MAX_DOCUMENT_BYTES + 10 }
        );
        (0..2).for_each(|_| admitted.applied(10));
        assert_eq!(
            check_update(&mut admitted, &adds(1, 2, 3), &tables),
            Verdict::TooLarge { bytes: MAX_DOCUMENT_BYTES + 10 }
        );
        tables.apply(1, 2);
        tables.bytes.set(100);
        let Ok(()) = admitted.refresh(&tables);
        assert_eq!(check_update(&mut admitted, &adds(1, 2, 3), &tables), Verdict::Propose);
    }

    #[test]
    fn document_at_size_limit_accepts_only_duplicate_updates_and_a_few_deletions() {
        let (tables, mut admitted) = (Tables::holding(&[(1, 9)]), Admitted::default());
        tables.bytes.set(MAX_DOCUMENT_BYTES);
        let deletion = UpdateClocks { deletes: true, ..UpdateClocks::default() };
        let answer = UpdateClocks { deletes: true, ..adds(1, 4, 9) };
        for update in [&deletion, &answer, &adds(1, 0, 9)] {
            assert_eq!(check_update(&mut admitted, update, &tables), Verdict::Propose, "{update:?}");
        }
        let insertion = UpdateClocks { deletes: true, ..adds(1, 9, 10) };
        assert_eq!(
            check_update(&mut admitted, &insertion, &tables),
            Verdict::TooLarge { bytes: MAX_DOCUMENT_BYTES + 40 }
        );
        // A failed proposal discards the cached state vector. Without the cache, the document at its size limit must
        // still accept and refuse the same updates.
        admitted.failed(10);
        for update in [&deletion, &answer, &adds(1, 0, 9)] {
            assert_eq!(check_update(&mut admitted, update, &tables), Verdict::Propose, "{update:?}");
        }
        assert!(matches!(check_update(&mut admitted, &insertion, &tables), Verdict::TooLarge { .. }));

        let mut admitted = Admitted::default();
        tables.bytes.set(MAX_DOCUMENT_BYTES + MAX_DELETION_BYTES - 10);
        assert_eq!(check_update(&mut admitted, &deletion, &tables), Verdict::Propose);
        assert!(matches!(check_update(&mut admitted, &deletion, &tables), Verdict::TooLarge { .. }));
        assert_eq!(check_update(&mut admitted, &adds(1, 0, 9), &tables), Verdict::Propose, "it is not stored again");
    }

    #[test]
    fn yjs_clients_of_refused_updates_count_toward_the_limit_of_cached_clocks() {
        let (tables, mut admitted) = (Tables::holding(&[]), Admitted::default());
        assert_eq!(check_update(&mut admitted, &adds(1, 0, 1), &tables), Verdict::Propose);
        for client in 2..=MAX_CLOCKS as u64 + 1 {
            assert_eq!(check_update(&mut admitted, &adds(client, 5, 6), &tables), Verdict::Gap);
        }
        assert_eq!(check_update(&mut admitted, &adds(2, 5, 6), &tables), Verdict::Propose, "nobody can say");
        assert!(admitted.known.is_none());
    }

    #[test]
    fn clock_check_is_skipped_when_a_document_has_too_many_yjs_clients() {
        let (tables, mut admitted) = (Tables::holding(&[]), Admitted::default());
        for client in 0..=MAX_CLOCKS as u64 {
            assert_eq!(check_update(&mut admitted, &adds(client, 0, 1), &tables), Verdict::Propose);
        }
        assert_eq!(check_update(&mut admitted, &adds(1, 5, 6), &tables), Verdict::Propose);
        assert!(admitted.known.is_none());
    }

    /// One step of the property test, acting on the document at the path.
    #[derive(Debug, Clone)]
    enum Step {
        Push {
            update: UpdateClocks,
        },
        /// The oldest of the proposed but unapplied updates is applied.
        Apply,
        /// The most recently proposed update is lost before it is applied.
        Lose,
        /// The document is replaced by an empty one.
        Replace,
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let update = (0..3u64, 0..6u64, 1..3u64, prop::option::of((0..3u64, 0..6u64)), any::<bool>());
        let push = update.prop_map(|(client, from, len, required, deletes)| {
            let required = required.map(|(client, clock)| RequiredClock { client: YjsClient(client), clock });
            let required = required.into_iter().collect();
            Step::Push { update: UpdateClocks { required, deletes, ..adds(client, from, from + len) } }
        });
        let step = prop_oneof![12 => push, 4 => Just(Step::Apply), 1 => Just(Step::Lose), 1 => Just(Step::Replace)];
        prop::collection::vec(step, 0..200)
    }

    fn fits(clocks: &Clocks, update: &UpdateClocks) -> Fit {
        let Ok(fit) = update.fit(|client| Ok::<_, Infallible>(clocks.get(&client).copied().unwrap_or_default()));
        fit
    }

    fn append(clocks: &mut Clocks, update: &UpdateClocks) -> bool {
        let fit = fits(clocks, update);
        if fit == Fit::New {
            for added in &update.added {
                let clock = clocks.entry(added.client).or_default();
                *clock = added.to.max(*clock);
            }
        }
        fit != Fit::Gap
    }

    proptest! {
        #[test]
        fn leader_never_refuses_an_update_that_the_state_machine_would_accept(steps in steps()) {
            let (tables, mut admitted) = (Tables::holding(&[]), Admitted::default());
            let mut in_flight: VecDeque<UpdateClocks> = VecDeque::new();
            for step in steps {
                match step {
                    Step::Push { update } => {
                        let mut verdict = check_update(&mut admitted, &update, &tables);
                        if verdict != Verdict::Propose {
                            let Ok(()) = admitted.refresh(&tables);
                            verdict = check_update(&mut admitted, &update, &tables);
                        }
                        let mut later = tables.clocks.borrow().clone();
                        for update in &in_flight {
                            append(&mut later, update);
                        }
                        match verdict {
                            Verdict::Propose => in_flight.push_back(update),
                            other => prop_assert_eq!((other, fits(&later, &update)), (Verdict::Gap, Fit::Gap)),
                        }
                    }
                    Step::Apply => match in_flight.pop_front() {
                        Some(update) if append(&mut tables.clocks.borrow_mut(), &update) => admitted.applied(10),
                        Some(_) => admitted.failed(10),
                        None => {}
                    },
                    Step::Lose => {
                        if in_flight.pop_back().is_some() {
                            admitted.failed(10);
                        }
                    }
                    Step::Replace => {
                        let number = tables.document.get().map_or(1, |number| number.0 + 1);
                        tables.document.set(Some(DocumentNumber(number)));
                        tables.clocks.borrow_mut().clear();
                    }
                }
            }
        }
    }
}
