//! Implements `conclave recover`, which makes a cluster from one data folder. It contacts no host.

mod objects;

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use conclave_cluster::{DataFolder, FolderError};
use conclave_host::recovery::{Recovery, ShardReport};
use conclave_proto::time::timestamp;
use conclave_storage::Engine;
use conclave_types::{Clock, ClusterUuid};
use serde_json::{Value, json};

use super::print;
use crate::config::{HostConfig, load_host, process_environment};
use crate::flags::{Output, RecoverArgs};
use crate::system_clock::SystemClock;

const COLUMNS: [&str; 4] = ["shard", "replica", "last_write", "unconfirmed_entries"];

pub async fn run(arguments: &RecoverArgs) -> Result<()> {
    let config = load_host(&arguments.host, &process_environment())?;
    let folder = open_folder(&config)?;
    let node = folder.node();
    let engine = open_store(&folder)?;
    let store = crate::roles::open_objects(arguments.files.object_store.as_ref().or(config.object_store.as_ref()));
    if arguments.objects_only {
        return objects::finish(&config.data, &*engine, store?).await;
    }
    let recovery = Recovery::plan(folder, engine.clone(), SystemClock::new().wall())?;
    let others = recovery.former.nodes_not_removed().filter(|other| other.node != node);
    let mut report = Report {
        former_cluster: recovery.former.cluster,
        other_hosts: others.map(|other| other.address.clone()).collect(),
        shards: recovery.shards.clone(),
        address: config.own_address().to_string(),
        cluster: None,
        object_bytes: conclave_backup::objects::size_bytes(&*engine, &recovery.former)?,
    };
    let mut lost = 0;
    if arguments.confirm {
        if !arguments.accept_missing_shards {
            report.check_no_shard_is_missing()?;
        }
        objects::remember_source(&config.data, report.former_cluster)?;
        report.cluster = Some(recovery.run(report.address.clone(), config.zone)?);
        (report.object_bytes, lost) = objects::copy_if_possible(&config.data, &*engine, store).await?;
    }
    match arguments.output {
        Output::Table => print::text(&report.text())?,
        Output::Json => print::text(&print::document(&report.json())?)?,
    }
    ensure!(lost == 0, "the folder is recovered and its host can start, but {lost} files or databases lack objects");
    Ok(())
}

fn open_folder(config: &HostConfig) -> Result<DataFolder> {
    let path = config.data.display();
    let folder = match DataFolder::open_for_recovery(&config.data, &config.cluster.token) {
        Err(FolderError::Unknown { .. }) => bail!("{path} is not a host's data folder: give that folder with --data"),
        folder => folder?,
    };
    if let Some(reason) = folder.condemned() {
        bail!("the store in {path} must not be used again ({reason}): recover from another folder or a backup");
    }
    Ok(folder)
}

/// Opens the store and holds its lock. Unlike a host, never creates, condemns or replaces a store.
#[cfg(feature = "rocksdb")]
pub fn open_store(folder: &DataFolder) -> Result<Arc<dyn Engine>> {
    use anyhow::Context;
    use conclave_storage::Damage;
    use conclave_storage_rocksdb::{RocksEngine, RocksOptions};

    let store = folder.store_path();
    let path = store.display();
    let cannot_open = || format!("the store in {path} cannot be opened");
    let is_in_use = crate::roles::is_locked(&store.join("LOCK")).with_context(cannot_open)?;
    ensure!(!is_in_use, "{path} is in use by another process; stop it");
    ensure!(RocksEngine::exists(&store)?, "{path} holds no database: recover from another folder or a backup");
    Ok(Arc::new(RocksEngine::open(&store, RocksOptions::default(), Damage::unattended()).with_context(cannot_open)?))
}

#[cfg(not(feature = "rocksdb"))]
pub fn open_store(_folder: &DataFolder) -> Result<Arc<dyn Engine>> {
    bail!("this build has no RocksDB: build conclave with its default features")
}

struct Report {
    former_cluster: ClusterUuid,
    other_hosts: Vec<String>,
    shards: Vec<ShardReport>,
    address: String,
    /// The new cluster, once the folder has been rewritten.
    cluster: Option<ClusterUuid>,
    /// Size of the content in the object store that the new cluster still needs a copy of.
    object_bytes: u64,
}

impl Report {
    fn missing_shards(&self) -> Option<String> {
        let missing = self.shards.iter().filter(|shard| !shard.has_replica).count();
        (missing > 0).then(|| format!("this folder has no replica of {missing} of {} shards", self.shards.len()))
    }

    fn check_no_shard_is_missing(&self) -> Result<()> {
        let missing = self.missing_shards();
        ensure!(
            missing.is_none(),
            "{}, whose rooms would all be lost: bring other hosts back, or add --accept-missing-shards",
            missing.unwrap_or_default()
        );
        Ok(())
    }

    fn text(&self) -> String {
        let mut lines = vec![
            print::table(&COLUMNS, &self.shards.iter().map(record).collect::<Vec<_>>()),
            format!("A recovery of cluster {} from this folder loses:", self.former_cluster),
            "- any write after its shard's LAST WRITE, even an acknowledged one".to_owned(),
            "- any change of projects and keys that the folder lacks, so revoked credentials may work again".to_owned(),
        ];
        lines.extend(self.missing_shards().map(|missing| format!("- ALL ROOMS of the missing shards: {missing}")));
        if !self.other_hosts.is_empty() {
            let hosts = self.other_hosts.join(", ");
            lines.push(format!("- the other hosts, which can join again only with empty folders: {hosts}"));
        }
        if self.object_bytes > 0 {
            let remedy =
                if self.cluster.is_some() { objects::REMEDY } else { "with --object-store, the recovery copies them" };
            lines.push(format!(
                "- {} MiB of files and databases in the object store, until they are copied: {remedy}",
                self.object_bytes.div_ceil(1 << 20)
            ));
        }
        lines.push(match self.cluster {
            Some(cluster) => format!(
                "\nThe folder now holds cluster {cluster}, whose only host is {}.\n\
                 Start the host, restart the gateways, and repeat recent revocations.\n\
                 To continue the former cluster's backups, run `conclave backup allow-effects`.\n",
                self.address
            ),
            None => "\nNo data was changed. To recover, keep a copy of the folder and add --confirm.\n".to_owned(),
        });
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let shard = |shard| COLUMNS.into_iter().zip(record(shard)).collect::<Value>();
        json!({
            "former_cluster": self.former_cluster.to_string(),
            "other_hosts": self.other_hosts,
            "shards": self.shards.iter().map(shard).collect::<Value>(),
            "host": self.address,
            "uncopied_object_bytes": self.object_bytes,
            "cluster": self.cluster.map(|cluster| cluster.to_string()),
        })
    }
}

fn record(report: &ShardReport) -> Vec<Value> {
    vec![
        json!(report.shard.0),
        json!(if report.has_replica { "present" } else { "missing" }),
        json!(report.last_write.map(|time| timestamp(time).to_string())),
        json!(report.unconfirmed_entries),
    ]
}

#[cfg(test)]
mod tests {
    use conclave_types::ShardId;

    use super::*;

    #[test]
    fn missing_shard_is_reported_and_needs_its_own_flag() {
        let present = ShardReport { shard: ShardId(0), has_replica: true, last_write: None, unconfirmed_entries: 0 };
        let report = Report {
            former_cluster: ClusterUuid([9; 16]),
            other_hosts: Vec::new(),
            shards: vec![present, ShardReport { shard: ShardId(1), has_replica: false, ..present }],
            address: "a:1".into(),
            cluster: None,
            object_bytes: 0,
        };
        assert!(report.text().contains("no replica of 1 of 2 shards"), "{}", report.text());
        assert_eq!(report.json()["shards"][1]["replica"], "missing");
        assert!(report.check_no_shard_is_missing().unwrap_err().to_string().ends_with("--accept-missing-shards"));
    }
}
