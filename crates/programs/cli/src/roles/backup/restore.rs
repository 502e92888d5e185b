//! Implements `conclave backup restore`, which makes a cluster with one host from a backup.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use conclave_backup::Manifest;
use conclave_backup::losses::Loss;
use conclave_backup::restore::{ACCEPT_PARTIAL, Restore, Scratch, Stage};
use conclave_cluster::{ClusterToken, DataFolder, MetaClient, Origin};
use conclave_host::recovery::Recovery;
use conclave_storage::Engine;
use conclave_types::Clock;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::{lines_of, open_for_reading, report, stop_on_signal};
use crate::config::{HostConfig, load_host, network_to_hosts, process_environment};
use crate::flags::backup::RestoreArgs;
use crate::origin;
use crate::roles::{open_objects, store};
use crate::system_clock::SystemClock;

const ASK_EVERY: Duration = Duration::from_millis(500);

pub async fn cluster(arguments: &RestoreArgs) -> Result<()> {
    ensure!(store::KEEPS_DATA, "this build has no RocksDB: build conclave with its default features");
    let stop = stop_on_signal();
    let mut config = load_host(&arguments.host, &process_environment())?;
    let output = arguments.source.common.output;
    if arguments.if_needed && !unless_stopped(&stop, Box::pin(is_needed(&config))).await? {
        return report(output, "This host needs no restore.", &json!({ "backup": null }));
    }
    let repository = open_for_reading(&arguments.source.common, &arguments.source.past)?;
    let backup = unless_stopped(&stop, repository.find(&arguments.source.backup)).await?;
    if !arguments.accept_losses {
        backup.check_whole(ACCEPT_PARTIAL)?;
    }
    config.cluster.token = token_of(&backup, config.token_forms())?;
    let (id, address) = (backup.id(), config.own_address().to_string());
    let object_store = arguments.files.object_store.as_ref().or(config.object_store.as_ref());
    let task = format!("{id} {} {address} {object_store:?}", backup.cluster);
    let mut restore = Restore::of_cluster(repository, backup, open_objects(object_store)?)?;
    restore.accepts_losses = arguments.accept_losses;
    let (mut scratch, abandoned) = Scratch::inside(&config.data, task)?;
    if let Some(cluster) = abandoned {
        eprintln!("notice: starting anew, because the unfinished restore has another backup, address or object store");
        restore.delete_objects(cluster).await;
    }
    let filled = unless_stopped(&stop, Box::pin(fill(&mut scratch, &restore, &config, Life::Lasting))).await;
    let losses = filled.context("the restore is unfinished, and goes on when you run the command again")?;
    scratch.publish(&config.data)?;
    let cluster = scratch.cluster();
    let text = format!(
        "Backup {id} is now cluster {cluster}, whose only host is {address}.\n\
         Start that host, let other hosts join it, and repeat the deletions since the backup, and the revocations since the \
         newest backup.\n\
         Webhooks, mail and services wait for `conclave backup allow-effects`."
    );
    let (unreachable, notice) = (restore.backup.unreachable(), restore.backup.partial_notice());
    let json = json!({
        "backup": id, "cluster": cluster.to_string(), "host": address, "lost": losses, "unreachable": unreachable
    });
    report(output, &[lines_of(&losses), Vec::from_iter(notice), vec![text]].concat().join("\n"), &json)
}

/// True if this host must restore. Any other host of a new cluster returns once that cluster runs.
async fn is_needed(config: &HostConfig) -> Result<bool> {
    if !Scratch::fits_into(&config.data)? {
        return Ok(false);
    }
    let first = config.bootstrap.initial_hosts.first().context("--if-needed needs --initial-hosts")?;
    let network = network_to_hosts(config.node_tls.as_ref())?;
    eprintln!("looking for the cluster, which {first} restores if it is not running");
    loop {
        for token in config.token_forms() {
            if origin::find_cluster(config, &MetaClient::over(network.clone(), token)).await.is_some() {
                return Ok(false);
            }
        }
        if first == config.own_address() {
            return Ok(true);
        }
        // Poll, because a host gives no notice when it starts.
        tokio::time::sleep(ASK_EVERY).await;
    }
}

/// Returns the one of `tokens` that fits the backup.
pub fn token_of(backup: &Manifest, tokens: Vec<ClusterToken>) -> Result<ClusterToken> {
    let checked = tokens.into_iter().map(|token| backup.check_token(&token).map(|()| token));
    checked.reduce(Result::or).context("the cluster token is missing")?
}

/// The time for which a restored cluster runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Life {
    Lasting,
    /// It serves one copy. A single host would merge its groups, and each merge ends the exports of the moved shards.
    Temporary,
}

/// Makes the data folder of the only host of a new cluster, and returns what the backup has lost.
pub async fn fill(scratch: &mut Scratch, restore: &Restore, config: &HostConfig, life: Life) -> Result<Vec<Loss>> {
    let address = config.own_address().to_string();
    let token = &config.cluster.token;
    let folder = match scratch.stage() {
        Stage::New => DataFolder::open(scratch.data(), token, Origin::founder(vec![address.clone()], &address)?)?,
        Stage::Loading | Stage::Salvaging => DataFolder::open_for_recovery(&scratch.data(), token)?,
        Stage::Publishing => return restore.losses(scratch).await,
    };
    let engine: Arc<dyn Engine> = match scratch.stage() {
        Stage::New => Arc::new(store::open(&folder, crate::roles::host::MAX_STORE_CACHE_BYTES)?),
        // A host would replace a damaged store with an empty one, of which the journal knows nothing.
        _ => crate::verbs::recover::open_store(&folder).context("empty --data to start anew")?,
    };
    let losses = restore.load(engine.clone(), scratch).await?;
    let mut recovery = Recovery::plan(folder, engine, SystemClock::new().wall())?;
    if life == Life::Temporary {
        recovery.pause_regrouping();
    }
    recovery.run_as(scratch.cluster(), address, config.zone.clone())?;
    Ok(losses)
}

pub async fn unless_stopped<T>(stop: &CancellationToken, work: impl Future<Output = Result<T>>) -> Result<T> {
    stop.run_until_cancelled(work).await.unwrap_or_else(|| Err(anyhow!("interrupted")))
}
