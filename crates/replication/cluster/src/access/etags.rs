//! Computes the etags of a project's records, and applies a change only if its record has a given etag.
//!
//! An etag is a digest of the record, so nothing is stored for it. Every replica must compute the same digest.

use conclave_proto::internal::v1::ConditionalChange;
use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::ProjectSettings;
use prost::Message;
use sha2::{Digest, Sha256};

use super::{AccessRefusal, ChangeAccess, ProjectAccess, SEPARATE_ACCESS_LEVEL};
use crate::apply::MetaRefusal;
use crate::table::{ClusterTable, TableError};

/// The etag of a record that does not exist.
const ABSENT: &str = "-";

fn etag(record: Option<&impl Message>) -> String {
    record.map_or_else(|| ABSENT.into(), |record| hex::encode(&Sha256::digest(record.encode_to_vec())[..8]))
}

impl ProjectAccess {
    pub fn quota_etag(&self, subject: &str) -> String {
        etag(self.quotas.get(subject))
    }

    pub fn provider_etag(&self, id: &str) -> String {
        etag(self.providers.get(id).map(AsRef::as_ref))
    }

    /// `name` is `pools/{queue}`.
    pub fn pool_etag(&self, name: &str) -> String {
        etag(self.pools.get(name))
    }

    pub fn settings(&self) -> ProjectSettings {
        ProjectSettings {
            locked: self.locked,
            trash_period: Some(duration_of_ms(self.trash.period_ms())),
            trash_max_bytes: self.trash.max_bytes,
        }
    }

    pub fn settings_etag(&self) -> String {
        etag(Some(&self.settings()))
    }

    fn etag_of_target(&self, change: &Change) -> Option<String> {
        match change {
            Change::PutQuota(quota) => Some(self.quota_etag(&quota.subject)),
            Change::DeleteQuota(subject) => Some(self.quota_etag(subject)),
            Change::PutProvider(provider) => Some(self.provider_etag(&provider.id)),
            Change::DeleteProvider(id) => Some(self.provider_etag(id)),
            Change::Pool(pool) => Some(self.pool_etag(&pool.settings.as_ref()?.name)),
            Change::Settings(_) => Some(self.settings_etag()),
            _ => None,
        }
    }
}

pub(super) fn apply(
    table: &mut ClusterTable,
    command: &ChangeAccess,
    conditional: &ConditionalChange,
) -> Result<(), MetaRefusal> {
    if table.feature_level < SEPARATE_ACCESS_LEVEL {
        return Err(TableError::new("feature_level", "must be at least 5 for this change").into());
    }
    let unfit = || TableError::new("then", "must change a record that has an etag");
    let change = conditional.then.as_ref().and_then(|then| then.change.clone()).ok_or_else(unfit)?;
    if table.access.of(&command.project).etag_of_target(&change).ok_or_else(unfit)? != conditional.etag {
        return Err(AccessRefusal::EtagMismatch.into());
    }
    super::apply(table, &ChangeAccess { project: command.project.clone(), now: command.now, change })
}
