//! Gives a data folder the identity of a recovered cluster.
//!
//! While a recovery rewrites the store, the identity file has another name. No host of any version starts on a folder
//! without an identity file, so a half-rewritten replica never returns to its former cluster.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use conclave_types::ClusterUuid;

use super::{DataFolder, FILE, FolderError, IdentityFileRecord, Origin, check, io_error, replace_file};
use crate::table::Node;
use crate::token::ClusterToken;

/// Name of the identity file during a recovery.
const RECOVERING_FILE: &str = "conclave-identity.recovering";
/// File whose presence marks a folder from which a cluster was recovered.
const RECOVERED_FILE: &str = "conclave-recovered";

impl DataFolder {
    /// Opens a used data folder, even if its last recovery was interrupted. Changes nothing.
    pub fn open_for_recovery(path: &Path, token: &ClusterToken) -> Result<DataFolder, FolderError> {
        match DataFolder::open_existing_node_folder(path, token) {
            Err(FolderError::RecoveryInterrupted { .. }) => {
                let file = path.join(RECOVERING_FILE);
                let bytes = fs::read(&file).map_err(|source| io_error(&file, "reading", source))?;
                let record = IdentityFileRecord::decode(&bytes, &file)?;
                check(path, &record, token, &record.origin)?;
                Ok(DataFolder::new(path.into(), record))
            }
            opened => opened,
        }
    }

    /// Durably keeps hosts from using the folder until [`DataFolder::finish_recovery`].
    pub fn begin_recovery(&self) -> Result<(), FolderError> {
        match rename(self.path(), FILE, RECOVERING_FILE) {
            Err(FolderError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(()),
            renamed => renamed,
        }
    }

    /// Makes this the folder of `host`, the only founder of `cluster`. The rewritten store must be durable.
    pub fn finish_recovery(self, cluster: ClusterUuid, host: &Node) -> Result<(), FolderError> {
        self.remember_other_hosts(&BTreeSet::new())?;
        replace_file(self.path(), RECOVERED_FILE, &format!("`conclave recover` made cluster {cluster} here\n"))?;
        let origin = Origin::Founder { hosts: vec![host.address.clone()], position: 0 };
        let former = self.identity.record.lock().clone();
        let record = IdentityFileRecord { node: host.node, cluster: Some(cluster), origin, ..former };
        replace_file(self.path(), RECOVERING_FILE, &record.encode())?;
        rename(self.path(), RECOVERING_FILE, FILE)
    }

    /// True if a cluster was recovered from this folder. The host's configuration may then still name hosts of the
    /// former cluster.
    pub fn is_recovered(&self) -> bool {
        self.path().join(RECOVERED_FILE).exists()
    }
}

/// Fails if the identity file is missing from `folder` because a recovery has not finished.
pub(super) fn check_not_interrupted(folder: &Path) -> Result<(), FolderError> {
    match folder.join(RECOVERING_FILE).exists() {
        true => Err(FolderError::RecoveryInterrupted { path: folder.into() }),
        false => Ok(()),
    }
}

fn rename(folder: &Path, from: &str, to: &str) -> Result<(), FolderError> {
    fs::rename(folder.join(from), folder.join(to))
        .and_then(|()| fs::File::open(folder)?.sync_all())
        .map_err(|source| io_error(folder, "renaming the identity file", source))
}
