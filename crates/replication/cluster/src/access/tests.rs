//! Tests the changes of a project's credentials.

mod deletions;
mod separate;

use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::internal::v1::{EndKey, ProviderRecord, RevokedTokenRecord};
use conclave_types::FeatureLevel;
use conclave_types::limits::MAX_API_KEYS;

use super::shared_space::{MAX_ACCESS_BYTES, MAX_REVOCATIONS};
use super::*;
use crate::apply::tests::{changed, founded};
use crate::{Applied, ClusterTable, MetaCommand, MetaRefusal};

const NOW: u64 = 1_700_000_000_000;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

fn demo() -> ProjectId {
    "demo".parse().unwrap()
}

fn table() -> ClusterTable {
    ClusterTable { feature_level: FeatureLevel(2), ..founded() }
}

fn command(now: u64, change: Change) -> MetaCommand {
    MetaCommand::ChangeAccess(Box::new(ChangeAccess { project: demo(), now: Timestamp(now), change }))
}

fn after(table: &ClusterTable, now: u64, change: Change) -> ClusterTable {
    changed(Some(table), &command(now, change))
}

fn refusal(table: &ClusterTable, change: Change) -> MetaRefusal {
    crate::apply::apply(Some(table), &command(NOW, change)).unwrap_err()
}

fn key(kid: &str) -> ApiKeyRecord {
    ApiKeyRecord { kid: kid.into(), created_ms: NOW, ..Default::default() }
}

fn end(kid: &str, ends_ms: u64, successor: Option<&str>) -> Change {
    Change::EndKey(EndKey { kid: kid.into(), ends_ms, successor: successor.map(key) })
}

fn provider(id: &str) -> Change {
    let settings = IdentityProvider { issuer: "https://id.test".into(), audience: "app".into(), ..Default::default() };
    Change::PutProvider(ProviderRecord { id: id.into(), settings: Some(settings) })
}

fn token(expires_ms: u64) -> Change {
    Change::RevokeToken(RevokedTokenRecord { token_id: vec![1; 16].into(), expires_ms })
}

fn with_revocations(records: impl Iterator<Item = (Revocation, Timestamp)>) -> Arc<ProjectAccess> {
    let mut access = ProjectAccess::default();
    records.for_each(|(revocation, time)| access.revocations.put(revocation, time));
    access.into()
}

fn is_token((revocation, _): &(&Revocation, Timestamp)) -> bool {
    matches!(revocation, Revocation::Token(_))
}

#[test]
fn each_access_change_round_trips_through_encoding_and_is_idempotent() {
    let mut table = table();
    for change in [
        Change::CreateKey(key("a")),
        end("a", NOW, Some("b")),
        end("first", NOW, None),
        token(NOW + 1),
        Change::RevokeParticipant("eve".into()),
        Change::RestoreParticipant("eve".into()),
        provider("login"),
        Change::DeleteProvider("login".into()),
    ] {
        let command = command(NOW, change);
        assert_eq!(MetaCommand::decode(&command.encode()).as_ref(), Ok(&command));
        table = changed(Some(&table), &command);
        assert_eq!(ClusterTable::decode(&table.encode()).as_ref(), Ok(&table));
        assert_eq!(crate::apply::apply(Some(&table), &command), Ok(Applied::Unchanged), "{command:?}");
    }
}

#[test]
fn cluster_with_hosts_of_an_old_version_refuses_every_access_change() {
    assert!(refusal(&founded(), Change::CreateKey(key("a"))).to_string().starts_with("feature_level"));
}

#[test]
fn api_key_expiry_can_only_move_earlier_and_a_revoked_key_cannot_be_rotated() {
    let table = after(&after(&table(), NOW, Change::CreateKey(key("a"))), NOW, end("a", NOW + 5, None));
    let table = after(&table, NOW, end("a", NOW + 9, Some("b")));
    assert_eq!(table.access.key("a").unwrap().1.ends_ms, Some(NOW + 5));
    let table = after(&table, NOW, end("a", NOW, None));
    assert!(
        is_revoked_or_expired(table.access.key("a").unwrap().1, Timestamp(NOW - 1)),
        "also for a clock that is behind"
    );
    assert_eq!(refusal(&table, end("a", NOW + 9, Some("c"))), AccessRefusal::UnknownKey("a".into()).into());
}

#[test]
fn stored_secret_of_the_built_in_key_is_deleted_once_the_key_is_revoked_or_expired() {
    let rotated = after(&table(), NOW, end("first", NOW + 5, Some("b")));
    assert_eq!(rotated.token_keys.len(), 1);
    assert!(after(&rotated, NOW + 5, Change::RevokeParticipant("eve".into())).token_keys.is_empty());
    assert!(after(&table(), NOW, end("first", NOW, None)).token_keys.is_empty());
}

#[test]
fn project_cannot_revoke_the_api_key_of_another_project() {
    let other: ProjectId = "other".parse().unwrap();
    let table = changed(Some(&table()), &MetaCommand::CreateProject { project: other.clone() });
    let change = ChangeAccess { project: other, now: Timestamp(NOW), change: end("first", NOW, None) };
    let refused = crate::apply::apply(Some(&table), &MetaCommand::ChangeAccess(Box::new(change)));
    assert_eq!(refused, Err(AccessRefusal::UnknownKey("first".into()).into()));
}

#[test]
fn expired_revocations_and_old_keys_are_removed_by_a_later_change() {
    let table = after(&after(&table(), NOW, token(NOW + 1)), NOW, end("first", NOW, None));
    let later = |days| after(&table, NOW + days * DAY_MS, Change::RevokeParticipant("eve".into()));
    let counts = |table: ClusterTable| {
        (table.access.of(&demo()).revocations.iter().filter(is_token).count(), table.access.key_owners.len())
    };
    assert_eq!([0, 1, 30].map(later).map(counts), [(1, 1), (0, 1), (0, 0)]);
}

#[test]
fn two_providers_cannot_share_issuer_and_audience() {
    let table = after(&table(), NOW, provider("login"));
    assert_eq!(table.access.provider("https://id.test", "app").unwrap().1, "login");
    assert_eq!(refusal(&table, provider("second")), AccessRefusal::ProviderTaken.into());
}

#[test]
fn project_at_its_api_key_limit_refuses_another_key_until_one_is_revoked() {
    let create = |number: usize| Change::CreateKey(key(&number.to_string()));
    let table = (0..MAX_API_KEYS).fold(table(), |table, number| after(&table, NOW, create(number)));
    let full = AccessRefusal::Full { what: "API keys", limit: MAX_API_KEYS };
    assert_eq!(refusal(&table, create(MAX_API_KEYS)), full.into());
    after(&after(&table, NOW, end("0", NOW, None)), NOW, create(MAX_API_KEYS));
}

#[test]
fn keys_can_be_revoked_and_participants_restored_when_access_data_is_at_its_size_limit() {
    let names = (0..MAX_REVOCATIONS).map(|number| format!("{number:0128}"));
    let full = with_revocations(names.map(|name| (Revocation::Participant(name), Timestamp(0))));
    let mut table = after(&table(), NOW, Change::RevokeParticipant("eve".into()));
    let others = 0..=MAX_ACCESS_BYTES / (128 * MAX_REVOCATIONS);
    table.access.projects.extend(others.map(|number| (format!("p{number}").parse().unwrap(), full.clone())));
    for change in [Change::CreateKey(key("a")), token(NOW + 1)] {
        assert!(matches!(refusal(&table, change), MetaRefusal::Access(AccessRefusal::Full { .. })));
    }
    after(&table, NOW, end("first", NOW, None));
    after(&table, NOW, Change::RestoreParticipant("eve".into()));
}

#[test]
fn full_space_for_revocations_does_not_stop_keys_and_providers_at_level_3() {
    let names = (0..MAX_REVOCATIONS).map(|number| format!("{number:0128}"));
    let full = with_revocations(names.map(|name| (Revocation::Participant(name), Timestamp(0))));
    let mut table = ClusterTable { feature_level: FeatureLevel(3), ..table() };
    let others = 0..=MAX_ACCESS_BYTES / (128 * MAX_REVOCATIONS);
    table.access.projects.extend(others.map(|number| (format!("p{number}").parse().unwrap(), full.clone())));
    for change in [Change::CreateKey(key("a")), end("a", NOW + 5, Some("b")), provider("login")] {
        table = after(&table, NOW, change);
    }
    assert!(table.access.key("b").is_some());
    let huge_key = ApiKeyRecord { display_name: "x".repeat(MAX_ACCESS_BYTES / 4 * 3), ..key("c") };
    for change in [Change::CreateKey(huge_key), token(NOW + 1)] {
        assert!(matches!(refusal(&table, change), MetaRefusal::Access(AccessRefusal::Full { .. })));
    }
}

#[test]
fn restoring_a_token_needs_level_3_and_frees_space_for_another_revocation() {
    let ids = (0..MAX_REVOCATIONS as u128).map(|number| (Revocation::Token(number.to_be_bytes()), Timestamp(u64::MAX)));
    let mut table = table();
    table.access.projects.insert(demo(), with_revocations(ids));
    let restore = Change::RestoreToken(vec![0_u8; 16].into());
    assert!(refusal(&table, restore.clone()).to_string().starts_with("feature_level"));

    table.feature_level = FeatureLevel(3);
    let full = AccessRefusal::Full { what: "revoked tokens", limit: MAX_REVOCATIONS };
    assert_eq!(refusal(&table, token(NOW + 1)), full.into());
    let restore = command(NOW, restore);
    assert_eq!(MetaCommand::decode(&restore.encode()).as_ref(), Ok(&restore));
    let table = changed(Some(&table), &restore);
    assert_eq!(crate::apply::apply(Some(&table), &restore), Ok(Applied::Unchanged));
    assert_eq!(
        after(&table, NOW, token(NOW + 1)).access.of(&demo()).revocations.iter().filter(is_token).count(),
        MAX_REVOCATIONS
    );
}
