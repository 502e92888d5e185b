//! Brings back what the cluster table held for a project: revocations, quotas, pools, API keys and identity providers.

use std::time::Duration;

use anyhow::Result;
use conclave_cluster::access::{ChangeAccess, is_revoked_or_expired};
use conclave_cluster::{ClusterTable, MetaClientError, MetaCommand};
use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::internal::v1::{AccessChange, ApiKeyRecord, ChangePool, ProviderRecord};
use conclave_proto::v1::ApiKeyFormat;
use conclave_types::{Clock, ProjectId};

use crate::flags::backup::RestoreProjectArgs;
use crate::roles::backup::Connection;
use crate::system_clock::SystemClock;

const CHANGE_WITHIN: Duration = Duration::from_secs(30);
/// Keeps a command below 100 KiB.
const REVOCATIONS_AT_ONCE: usize = 200;

pub struct Access<'a> {
    /// The table of the backup, with the revocations of later ones.
    pub saved: ClusterTable,
    pub target: &'a Connection,
    pub project: &'a ProjectId,
}

impl Access<'_> {
    /// True if the backup's project was never deleted. Its present revocations and quotas are then the right ones.
    pub fn is_same_life(&self) -> bool {
        let [saved, present] = [&self.saved, &*self.target.table];
        saved.secret == present.secret
            && present.projects.contains(self.project)
            && saved.access.of(self.project).created == present.access.of(self.project).created
    }

    /// Returns false if the project exists. It does not get the quota with which new projects start.
    pub async fn create_project(&self) -> Result<bool> {
        Ok(self.change(Change::CreateProject(false)).await?)
    }

    pub async fn restore_revocations(&self) -> Result<()> {
        let saved = self.saved.access.of(self.project).revocations.iter();
        let records: Vec<_> = saved.map(|(revocation, time)| revocation.to_wire(Some(time))).collect();
        for revocations in records.chunks(REVOCATIONS_AT_ONCE).map(<[_]>::to_vec) {
            self.change(Change::AddRevocations(AccessChange { revocations, ..Default::default() })).await?;
        }
        Ok(())
    }

    /// Returns a warning for each quota, pool, key and provider that did not come back.
    pub async fn restore_settings(&self, arguments: &RestoreProjectArgs) -> Result<Vec<String>> {
        let [saved, present] = [&self.saved, &*self.target.table].map(|table| table.access.of(self.project));
        let consented = |change| if arguments.with_keys { Ok(change) } else { Err("add --with-keys") };
        let mut changes = Vec::new();
        for (subject, quota) in
            saved.quotas.iter().filter(|(subject, _)| !self.is_same_life() && !present.quotas.contains_key(*subject))
        {
            changes.push((format!("quota of {subject}"), Ok(Change::PutQuota(quota.clone()))));
        }
        for (name, pool) in
            saved.pools.iter().filter(|(name, _)| !self.is_same_life() && !present.pools.contains_key(*name))
        {
            let change = ChangePool { settings: Some(pool.clone()), fields: pool.set_fields() };
            changes.push((format!("configuration of {name}"), Ok(Change::Pool(change))));
        }
        for (id, provider) in saved.providers.iter().filter(|(id, _)| !present.providers.contains_key(*id)) {
            let record = ProviderRecord { id: id.clone(), settings: Some((**provider).clone()) };
            changes.push((format!("identity provider {id}"), consented(Change::PutProvider(record))));
        }
        let built_in = self.saved.built_in_keys(self.project).filter(|key| !saved.keys.contains_key(&key.kid));
        // A project that was never deleted lacks only the keys that have ended.
        for key in saved.keys.values().cloned().chain(built_in).filter(|_| !self.is_same_life()) {
            if !present.keys.contains_key(&key.kid) && !is_revoked_or_expired(&key, SystemClock::new().wall()) {
                let subject = format!("API key {} {:?}", key.kid, key.display_name);
                changes.push((
                    subject,
                    if self.can_work(&key) {
                        consented(Change::CreateKey(key))
                    } else {
                        Err("it cannot work in this cluster, so create another")
                    },
                ));
            }
        }
        let mut warnings = Vec::new();
        for (subject, change) in changes {
            let cause = match change {
                Err(cause) => cause.to_owned(),
                Ok(change) => match self.change(change).await {
                    Ok(_) => continue,
                    Err(refusal @ MetaClientError::Refused { .. }) => refusal.to_string(),
                    Err(error) => return Err(error.into()),
                },
            };
            warnings.push(format!("the {subject} was left out: {cause}"));
        }
        Ok(warnings)
    }

    /// A key's secret derives from the cluster's secret, and from the cluster token under which the key was created.
    fn can_work(&self, key: &ApiKeyRecord) -> bool {
        let history = &self.target.table.token_history;
        key.format() != ApiKeyFormat::BuiltIn
            && self.saved.secret == self.target.table.secret
            && (history.first_valid_generation..=history.generation()).contains(&key.token_generation)
    }

    async fn change(&self, change: Change) -> Result<bool, MetaClientError> {
        let hosts: Vec<_> = self.target.table.nodes_not_removed().map(|node| node.address.clone()).collect();
        let command = MetaCommand::ChangeAccess(Box::new(ChangeAccess {
            project: self.project.clone(),
            now: SystemClock::new().wall(),
            change,
        }));
        Ok(Box::pin(self.target.client.propose(&hosts, &command, CHANGE_WITHIN)).await?.changed)
    }
}
