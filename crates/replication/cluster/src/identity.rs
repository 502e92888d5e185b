//! The identity of a data folder: its node, its cluster and its data format.
//!
//! A host writes the identity file before anything else in the folder. At startup the host checks the file before
//! reading anything else, and rejects a folder of another cluster. Every change replaces the file atomically, so a
//! power cut leaves either the old or the new identity.
//!
//! The file also records which store (RocksDB database) is in use; see [`store`]. A store that was marked unusable is
//! never used again.

mod file;
mod other_hosts;
mod recovery;
pub mod store;

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use conclave_types::{ClusterUuid, NodeUuid, ReplicaId};
use parking_lot::Mutex;

use crate::table::ClusterTable;
use crate::token::{ClusterToken, Purpose};
use file::IdentityFileRecord;
use store::FIRST_STORE;
pub use store::{StoreInvalidator, Successor};

/// Format of everything in a data folder. A folder of another format is refused.
pub const DATA_FORMAT: u32 = 1;

/// Name of the identity file.
const FILE: &str = "conclave-identity";
const NEW_FILE: &str = "conclave-identity.new";

/// The way in which the node became a member of its cluster. It is set when the data folder is first used, and only
/// a recovery changes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// One of the initial hosts of a new cluster.
    Founder {
        /// Internal addresses of the initial hosts. The list is the same on each of them.
        hosts: Vec<String>,
        /// This host's index in `hosts`, from 0.
        position: usize,
    },
    /// The node joined an existing cluster.
    Joined,
}

impl Origin {
    /// Returns the `Origin` of one of a new cluster's initial hosts. `advertise` is that host's own address.
    pub fn founder(hosts: Vec<String>, advertise: &str) -> Result<Origin, FolderError> {
        if let Some(bad) = hosts.iter().find(|host| crate::table::check_address(host).is_err()) {
            return Err(FolderError::InitialHosts(format!("{bad:?} is not host:port")));
        }
        if (1..hosts.len()).any(|end| hosts[..end].contains(&hosts[end])) {
            return Err(FolderError::InitialHosts("a host is listed twice".into()));
        }
        match hosts.iter().position(|host| host == advertise) {
            Some(position) => Ok(Origin::Founder { hosts, position }),
            None => Err(FolderError::InitialHosts(format!("this host's address {advertise} is not in the list"))),
        }
    }

    /// Returns the id of the metadata replica that this node holds when the cluster is created, if any. If the cluster
    /// starts with five or more hosts, the first five hold a metadata replica each. Otherwise the first three do.
    pub fn meta_replica(&self) -> Option<ReplicaId> {
        match self {
            Origin::Founder { hosts, position } if *position < metadata_host_count(hosts.len()) => {
                Some(ReplicaId(*position as u64 + 1))
            }
            Origin::Founder { .. } | Origin::Joined => None,
        }
    }
}

/// Returns the number of initial hosts that hold a metadata replica.
pub(crate) fn metadata_host_count(hosts: usize) -> usize {
    match hosts {
        0..=2 => hosts,
        3..=4 => 3,
        5.. => 5,
    }
}

/// Error from opening a data folder. Each message says what was found, what was expected and what to do.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    #[error("{path}: {what} failed: {source}", path = path.display())]
    Io { path: PathBuf, what: &'static str, source: io::Error },
    #[error(
        "{path} holds files but no Conclave identity (found {found:?}): give an empty folder, or the right one",
        path = path.display()
    )]
    Foreign { path: PathBuf, found: String },
    #[error("{path} is not a Conclave identity: {reason}; restore the file, or start with an empty folder, which the other hosts rebuild", path = path.display())]
    Damaged { path: PathBuf, reason: String },
    #[error(
        "{path} has data format {found}, this version reads {DATA_FORMAT}: start the version that wrote it, or give another folder",
        path = path.display()
    )]
    Format { path: PathBuf, found: u32 },
    #[error("{path} belongs to a cluster with another token: start with that token, or give another folder", path = path.display())]
    Token { path: PathBuf },
    #[error(
        "{path} belongs to cluster {found}, not to cluster {expected}: give the folder of this cluster, or an empty one",
        path = path.display()
    )]
    Cluster { path: PathBuf, found: ClusterUuid, expected: ClusterUuid },
    #[error("{path} was started {found}, not {expected}: start it as before, or give another folder", path = path.display())]
    Origin { path: PathBuf, found: String, expected: String },
    #[error(
        "{path} knows no cluster yet: say which hosts found one (--initial-hosts) or which to join (--join)",
        path = path.display()
    )]
    Unknown { path: PathBuf },
    #[error("the recovery of {path} has not finished: run `conclave recover --confirm` again", path = path.display())]
    RecoveryInterrupted { path: PathBuf },
    /// The only host of a cluster lost its store, so there is no peer to rebuild from.
    #[error(
        "the store in {store} cannot be used ({reason}), and this host is its whole cluster, so nobody can rebuild what it \
         held: bring the whole data folder back from a copy, or start with an empty one as a new cluster",
        store = store.display()
    )]
    NoPeers { store: PathBuf, reason: String },
    #[error(
        "the address {address} is already in use by a running host, node {node}: give this host an address of its own, \
         or stop the other host if this one should replace it"
    )]
    AddressInUse { address: String, node: NodeUuid },
    #[error("initial hosts: {0}")]
    InitialHosts(String),
    #[error("no random bytes for a new node: {0}")]
    Random(#[from] getrandom::Error),
}

/// An opened data folder and its identity.
#[derive(Debug)]
pub struct DataFolder {
    identity: Arc<Identity>,
    origin: Origin,
}

/// The identity file and its contents. A thread that changes `record` holds the lock until it has replaced the file, so
/// concurrent changes cannot overwrite each other.
#[derive(Debug)]
struct Identity {
    path: PathBuf,
    record: Mutex<IdentityFileRecord>,
}

impl DataFolder {
    /// Opens a data folder, and checks that it was created with the same `token` and `origin`. If the folder is empty
    /// or missing, initializes it for a new node.
    pub fn open(path: impl Into<PathBuf>, token: &ClusterToken, origin: Origin) -> Result<DataFolder, FolderError> {
        let path = path.into();
        let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(&path);
        created.map_err(|source| io_error(&path, "creating the folder", source))?;
        let file = path.join(FILE);
        match fs::read(&file) {
            Ok(bytes) => {
                let record = IdentityFileRecord::decode(&bytes, &file)?;
                check(&path, &record, token, &origin)?;
                Ok(DataFolder::new(path, record))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => DataFolder::create(path, token, origin),
            Err(source) => Err(io_error(&file, "reading", source)),
        }
    }

    /// Opens the data folder of an existing node. Reads from the folder whether the node founded or joined its cluster.
    pub fn open_existing_node_folder(
        path: impl Into<PathBuf>,
        token: &ClusterToken,
    ) -> Result<DataFolder, FolderError> {
        let path = path.into();
        let file = path.join(FILE);
        let bytes = match fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                recovery::check_not_interrupted(&path)?;
                return Err(FolderError::Unknown { path });
            }
            read => read.map_err(|source| io_error(&file, "reading", source))?,
        };
        let record = IdentityFileRecord::decode(&bytes, &file)?;
        check(&path, &record, token, &record.origin)?;
        Ok(DataFolder::new(path, record))
    }

    /// Rereads the identity file, because another process that used the data folder may have changed the file.
    pub fn reload(&self) -> Result<(), FolderError> {
        let mut record = self.identity.record.lock();
        let file = self.path().join(FILE);
        let bytes = fs::read(&file).map_err(|source| io_error(&file, "reading", source))?;
        *record = IdentityFileRecord::decode(&bytes, &file)?;
        Ok(())
    }

    pub fn path(&self) -> &Path {
        &self.identity.path
    }

    pub fn node(&self) -> NodeUuid {
        self.identity.record.lock().node
    }

    /// Returns the cluster id recorded in the folder, or `None` until the node has received its first cluster table.
    pub fn cluster(&self) -> Option<ClusterUuid> {
        self.identity.record.lock().cluster
    }

    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Records the cluster id permanently. Does nothing if that id is already recorded.
    pub fn learn_cluster(&self, cluster: ClusterUuid) -> Result<(), FolderError> {
        self.identity.change(|record| match record.cluster {
            Some(found) if found != cluster => {
                Err(FolderError::Cluster { path: self.path().into(), found, expected: cluster })
            }
            _ => {
                record.cluster = Some(cluster);
                Ok(())
            }
        })
    }

    /// Records a change of the cluster token, so that the folder opens with the new token and no longer with the old.
    pub(crate) fn learn_token(&self, token: &ClusterToken, table: &ClusterTable) -> Result<(), FolderError> {
        let (token, 1..) = token.in_force(table) else { return Ok(()) };
        self.identity.change(|record| {
            record.token_proof = token.proof(Purpose::ChangedFolder, &[]);
            Ok(())
        })
    }

    /// Prepares a host's new data folder for joining an existing cluster. Must be called before the store is opened.
    ///
    /// If the table lists a node at the address `advertise`, that node has lost its folder. This folder then takes over
    /// that node's id, with a higher store number. The higher number tells the cluster that the node's data is lost, so
    /// the cluster rebuilds the node's replicas. A host that is configured as one of the initial hosts always gets a
    /// higher store number, even if the table does not list it. If it kept the first store number, it could vote as a
    /// founder again.
    ///
    /// If the cluster table already lists this data folder's own node id, the folder keeps its store number, and this
    /// function only records the cluster id in it.
    pub fn prepare_folder_for_existing_cluster(
        &self,
        table: &ClusterTable,
        advertise: &str,
        unix_seconds: u32,
    ) -> Result<(), FolderError> {
        let predecessor = table.nodes_not_removed().find(|node| node.address == advertise);
        self.identity.change(|record| {
            if table.node(record.node).is_some() {
                record.cluster.get_or_insert(table.cluster);
            }
            if record.cluster.is_some() || predecessor.is_none() && record.origin == Origin::Joined {
                return Ok(());
            }
            if let Some(predecessor) = predecessor {
                tracing::warn!(node = %predecessor.node, "this empty host takes the place of the host that had its address");
                record.node = predecessor.node;
            }
            let last_store = predecessor.map_or(FIRST_STORE, |node| node.store).max(record.store);
            record.store = unix_seconds.max(last_store.saturating_add(1));
            (record.cluster, record.store_begun, record.condemned) = (Some(table.cluster), false, None);
            Ok(())
        })
    }

    fn create(path: PathBuf, token: &ClusterToken, origin: Origin) -> Result<DataFolder, FolderError> {
        check_empty(&path)?;
        let mut node = [0; 16];
        getrandom::fill(&mut node)?;
        let record = IdentityFileRecord {
            node: NodeUuid(node),
            cluster: None,
            token_proof: token.proof(Purpose::Folder, &[]),
            origin,
            store: FIRST_STORE,
            store_begun: false,
            condemned: None,
        };
        write_record(&path, &record)?;
        Ok(DataFolder::new(path, record))
    }

    fn new(path: PathBuf, record: IdentityFileRecord) -> DataFolder {
        let origin = record.origin.clone();
        DataFolder { identity: Arc::new(Identity { path, record: Mutex::new(record) }), origin }
    }
}

impl Identity {
    /// Applies `change` to the identity record. Writes the identity file before it updates the copy in memory. Writes
    /// nothing if the record is unchanged.
    fn change(
        &self,
        change: impl FnOnce(&mut IdentityFileRecord) -> Result<(), FolderError>,
    ) -> Result<(), FolderError> {
        let mut present = self.record.lock();
        let mut next = present.clone();
        change(&mut next)?;
        if next != *present {
            write_record(&self.path, &next)?;
            *present = next;
        }
        Ok(())
    }
}

fn check(path: &Path, record: &IdentityFileRecord, token: &ClusterToken, origin: &Origin) -> Result<(), FolderError> {
    if !token.opens_folder(&record.token_proof) {
        return Err(FolderError::Token { path: path.into() });
    }
    if record.origin != *origin {
        let (found, expected) = (describe(&record.origin), describe(origin));
        return Err(FolderError::Origin { path: path.into(), found, expected });
    }
    Ok(())
}

fn describe(origin: &Origin) -> String {
    match origin {
        Origin::Founder { hosts, position } => {
            format!("as host {} of the initial hosts {}", position + 1, hosts.join(","))
        }
        Origin::Joined => "to join a cluster".into(),
    }
}

/// Checks that the folder is empty, apart from `lost+found` and the temporary file of an interrupted first write.
fn check_empty(path: &Path) -> Result<(), FolderError> {
    let list = |source| io_error(path, "listing", source);
    for entry in fs::read_dir(path).map_err(list)? {
        let name = entry.map_err(list)?.file_name();
        if name != NEW_FILE && name != "lost+found" {
            return Err(FolderError::Foreign { path: path.into(), found: name.to_string_lossy().into_owned() });
        }
    }
    Ok(())
}

fn write_record(folder: &Path, record: &IdentityFileRecord) -> Result<(), FolderError> {
    replace_file(folder, FILE, &record.encode())
}

/// Replaces a file of the data folder atomically: syncs the new file, renames it, then syncs the folder.
fn replace_file(folder: &Path, name: &str, text: &str) -> Result<(), FolderError> {
    let (new, file) = (folder.join(format!("{name}.new")), folder.join(name));
    let mut written = fs::File::create(&new).map_err(|source| io_error(&new, "creating", source))?;
    written
        .write_all(text.as_bytes())
        .and_then(|()| written.sync_all())
        .map_err(|source| io_error(&new, "writing", source))?;
    fs::rename(&new, &file).map_err(|source| io_error(&file, "replacing", source))?;
    let synced = fs::File::open(folder).and_then(|folder| folder.sync_all());
    synced.map_err(|source| io_error(folder, "syncing the folder", source))?;
    // Sync the parent directory too, so that a newly created data folder survives a power cut.
    match folder.parent().filter(|parent| !parent.as_os_str().is_empty()) {
        Some(parent) => fs::File::open(parent)
            .and_then(|parent| parent.sync_all())
            .map_err(|source| io_error(parent, "syncing the folder", source)),
        None => Ok(()),
    }
}

fn io_error(path: &Path, what: &'static str, source: io::Error) -> FolderError {
    FolderError::Io { path: path.into(), what, source }
}

#[cfg(test)]
pub(crate) mod tests;
