//! Tests the records of projects in the trash.

use conclave_proto::internal::v1::ChangeDeletion;
use conclave_proto::internal::v1::change_deletion::Step;
use conclave_proto::v1::deleted_project::State;
use conclave_types::limits::MAX_PROJECTS;

use super::*;

const ID: &str = "deleted-0123456789abcdef0123456789abcdef";

fn step(step: Step) -> Change {
    Change::Deletion(ChangeDeletion { id: ID.into(), step: Some(step) })
}

fn finish(state: State) -> Change {
    step(Step::Finish(state.into()))
}

fn equipped() -> ClusterTable {
    let empty = ClusterTable { feature_level: FeatureLevel(5), ..founded() };
    [Change::CreateKey(key("a")), provider("office"), token(u64::MAX)]
        .into_iter()
        .fold(empty, |table, change| after(&table, NOW, change))
}

fn kept() -> ClusterTable {
    after(&after(&equipped(), NOW, step(Step::Delete("ada".into()))), NOW, finish(State::Deleting))
}

#[test]
fn each_step_survives_encoding_and_repetition_and_the_project_returns_with_its_records() {
    let mut table = equipped();
    for change in
        [step(Step::Delete("ada".into())), finish(State::Deleting), step(Step::Restore(true)), finish(State::Restoring)]
    {
        let earlier = table;
        table = after(&earlier, NOW, change.clone());
        assert_eq!(Access::from_wire(table.access.to_wire()).unwrap(), table.access);
        let changes = table.access.changes_since(&earlier.access).into_iter().map(Ok);
        assert_eq!(earlier.access.with_changes(changes).unwrap(), table.access);
        assert_eq!(crate::apply::apply(Some(&table), &command(NOW, change)), Ok(Applied::Unchanged));
    }
    let expected = ProjectAccess { created: Timestamp(NOW), ..equipped().access.of(&demo()).clone() };
    assert_eq!((table.access.of(&demo()), table.access.deletions().count()), (&expected, 0));
}

#[test]
fn return_is_refused_beyond_the_limit_of_projects_and_for_a_provider_that_another_project_has_taken() {
    let mut full = kept();
    full.projects.extend((0..MAX_PROJECTS).map(|number| format!("p{number}").parse::<ProjectId>().unwrap()));
    let too_many = AccessRefusal::Full { what: "projects", limit: MAX_PROJECTS };
    assert_eq!(refusal(&full, step(Step::Restore(false))), too_many.into());

    let (mut table, other): (_, ProjectId) = (kept(), "other".parse().unwrap());
    table.projects.insert(other.clone());
    let put = ChangeAccess { project: other, now: Timestamp(NOW), change: provider("office") };
    let table = changed(Some(&table), &MetaCommand::ChangeAccess(put.into()));
    assert_eq!(refusal(&table, step(Step::Restore(true))), AccessRefusal::ProviderTakenSinceDeletion.into());
    assert!(after(&table, NOW, step(Step::Restore(false))).access.is_restoring(&demo()));
}

#[test]
fn late_step_of_a_worker_does_not_stop_a_return() {
    let restoring = after(&kept(), NOW, step(Step::Restore(false)));
    for late in
        [finish(State::Deleting), finish(State::Kept), Change::FinishDeletion(true), Change::BeginDeletion(true)]
    {
        assert_eq!(crate::apply::apply(Some(&restoring), &command(NOW, late)), Ok(Applied::Unchanged));
    }
}
