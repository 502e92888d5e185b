//! Tests the leader's check of document updates against fake tables.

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
fn after_a_failed_proposal_clock_gaps_are_not_checked_until_all_pending_updates_finish() {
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
fn replacing_a_document_suspends_the_yjs_clock_check_until_proposed_updates_finish() {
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
fn document_size_limit_counts_in_flight_updates_but_not_bytes_that_compaction_freed() {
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
    assert_eq!(check_update(&mut admitted, &insertion, &tables), Verdict::TooLarge { bytes: MAX_DOCUMENT_BYTES + 40 });
    // A failed proposal discards the cached state vector. The document is still at its size limit, and the same updates
    // as above must be accepted and refused without the cache.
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

/// One step of the property test. All steps act on the same document path.
#[derive(Debug, Clone)]
enum Step {
    Push {
        update: UpdateClocks,
    },
    /// The oldest update that is proposed but not yet applied is applied now.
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
