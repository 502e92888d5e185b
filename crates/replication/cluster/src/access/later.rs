//! Adds to a backup's table what a later table has revoked, so that a restore revives no known credential.

use conclave_types::{ProjectId, Timestamp};

use crate::table::ClusterTable;

impl ClusterTable {
    /// True if `other` is a table of this cluster or of one that was restored from it, and has the same life of the
    /// project.
    pub fn shares_project(&self, other: &ClusterTable, project: &ProjectId) -> bool {
        let life = |table: &ClusterTable| {
            let access = table.access.of(project);
            (table.projects.contains(project) && !access.deleting).then_some(access.created)
        };
        self.secret == other.secret && life(self).is_some() && life(self) == life(other)
    }

    /// Ends the project's credentials that have ended in `later`, the table at `time`. Adds no credential.
    pub fn add_revocations_of(&mut self, later: &ClusterTable, project: &ProjectId, time: Timestamp) {
        let (mut access, theirs) = (self.access.of(project).clone(), later.access.of(project));
        // A cluster that was restored from an earlier backup lacks credentials that nobody has ended.
        let has_seen_all = later.cluster == self.cluster;
        theirs.revocations.iter().for_each(|(revocation, time)| access.revocations.put(revocation.clone(), time));
        for key in self.built_in_keys(project) {
            let has_key = |table: &ClusterTable| table.built_in_keys(project).any(|theirs| theirs.kid == key.kid);
            if theirs.keys.contains_key(&key.kid) || !has_key(later) {
                access.keys.entry(key.kid.clone()).or_insert(key);
            }
        }
        for key in access.keys.values_mut() {
            let (revoked, ends_ms) = match theirs.keys.get(&key.kid) {
                Some(theirs) => (theirs.revoked, theirs.ends_ms),
                // The record of a key is dropped some time after its end.
                None if has_seen_all || key.format() == conclave_proto::v1::ApiKeyFormat::BuiltIn => {
                    (true, Some(time.0))
                }
                None => continue,
            };
            key.revoked |= revoked;
            key.ends_ms = key.ends_ms.into_iter().chain(ends_ms).min();
        }
        if has_seen_all {
            access.providers.retain(|id, _| theirs.providers.contains_key(id));
        }
        self.token_keys.retain(|kid, _| !access.keys.get(kid.as_str()).is_some_and(|key| key.revoked));
        self.access.set(project, access);
    }
}
