//! Implements `conclave backup restore` and `restore-room`.
//!
//! Both make a cluster with one host from the backup. For a room, that cluster runs in this process until the room is
//! exported, so the room arrives exactly as an import would bring it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use conclave_backup::Manifest;
use conclave_backup::restore::{Restore, Scratch};
use conclave_cluster::{ClusterToken, DataFolder, MetaClient, Origin};
use conclave_host::recovery::Recovery;
use conclave_operations::RoomCopy;
use conclave_proto::v1::RoomImport;
use conclave_storage::Engine;
use conclave_types::{Clock, ClusterUuid};
use futures::future::LocalBoxFuture;
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::{Connection, open, report, stop_on_signal};
use crate::config::{HostConfig, load_host, network_to_hosts, process_environment, read_token_file};
use crate::flags::backup::{RestoreArgs, RestoreRoomArgs};
use crate::flags::{HostAndGatewayFlags, HostFlags};
use crate::origin;
use crate::roles::assembly::open_objects;
use crate::roles::{host, store};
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
    let repository = open(&arguments.source.common)?;
    let backup = repository.find(&arguments.source.backup).await?;
    config.cluster.token = token_of(&backup, config.token_forms())?;
    let restore = Restore::of_cluster(repository, backup, open_objects(arguments.files.object_store.as_ref())?)?;
    let scratch = Scratch::inside(&config.data)?;
    let cluster = fill(&scratch.path, &restore, &config, &stop).await.context("nothing was restored")?;
    scratch.publish(&config.data)?;
    let (id, address) = (restore.backup.id(), config.own_address().to_string());
    let text = format!(
        "Backup {id} is now cluster {cluster}, whose only host is {address}.\n\
         Start that host, let other hosts join it, and repeat the revocations and deletions since the backup.\n\
         Webhooks, mail and services wait for `conclave backup allow-effects`."
    );
    report(output, &text, &json!({ "backup": id, "cluster": cluster.to_string(), "host": address }))
}

pub async fn room(arguments: &RestoreRoomArgs) -> Result<()> {
    let RestoreRoomArgs { room, to, project, source, operator, .. } = arguments;
    [room, to].into_iter().try_for_each(|name| name.check_not_system())?;
    let objects = open_objects(arguments.files.object_store.as_ref())?;
    let repository = open(&source.common)?;
    let backup = repository.find(&source.backup).await?;
    let target = Box::pin(Connection::open(operator, objects.clone())).await?;
    let tokens = match &arguments.backup_token_file {
        Some(path) => read_token_file(path)?.forms(),
        None => vec![target.client.cluster_token().clone()],
    };
    let token = token_of(&backup, tokens).context("--backup-token-file")?;
    let restore = Restore::of_room(repository, backup, objects, project.as_str(), room.as_str()).await?;

    let id = restore.backup.id();
    let copy = RoomCopy {
        restore,
        token,
        project: project.clone(),
        room: room.clone(),
        writer: target.edge.own_actor(arguments.to_project.as_ref().unwrap_or(project).as_str()).client()?,
        new_room: to.clone(),
        stop: stop_on_signal(),
    };
    let warnings = copy_room(copy).await?;
    warnings.iter().for_each(|warning| eprintln!("notice: {}", warning.escape_debug()));
    let json = json!({ "backup": id, "room": to.as_str(), "warnings": warnings });
    report(source.common.output, &format!("Room {room} of backup {id} is now room {to}."), &json)
}

/// Returns the warnings of the import.
pub fn copy_room(copy: RoomCopy) -> LocalBoxFuture<'static, Result<Vec<String>>> {
    Box::pin(async move {
        let scratch = Scratch::temporary()?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let config = temporary_host(&scratch.path, &listener, copy.token.clone())?;
        let cluster = fill(&scratch.path, &copy.restore, &config, &copy.stop).await?;
        let copied = Box::pin(serve_and_copy(&copy, config, listener)).await;
        copy.restore.delete_objects(cluster).await;
        Ok(copied?.warnings)
    })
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
fn token_of(backup: &Manifest, tokens: Vec<ClusterToken>) -> Result<ClusterToken> {
    let checked = tokens.into_iter().map(|token| backup.check_token(&token).map(|()| token));
    checked.reduce(Result::or).context("the cluster token is missing")?
}

/// Makes `path` the data folder of the only host of a new cluster.
async fn fill(path: &Path, restore: &Restore, config: &HostConfig, stop: &CancellationToken) -> Result<ClusterUuid> {
    let address = config.own_address().to_string();
    let folder = DataFolder::open(path, &config.cluster.token, Origin::founder(vec![address.clone()], &address)?)?;
    let engine: Arc<dyn Engine> = Arc::new(store::open(&folder)?);
    unless_stopped(stop, restore.load_records(engine.clone())).await?;
    let cluster = Recovery::plan(folder, engine, SystemClock::new().wall())?.run(address, config.zone.clone())?;
    let loaded = unless_stopped(stop, restore.load_objects(cluster)).await;
    if loaded.is_err() {
        restore.delete_objects(cluster).await;
    }
    loaded.map(|()| cluster)
}

fn temporary_host(data: &Path, listener: &TcpListener, token: ClusterToken) -> Result<HostConfig> {
    let listen = Some(listener.local_addr()?.to_string());
    let common = HostAndGatewayFlags { listen, cluster_token: Some("is replaced below".into()), ..Default::default() };
    let flags = HostFlags { common, data: Some(data.display().to_string()), ..Default::default() };
    let mut config = load_host(&flags, &[])?;
    config.cluster.token = token;
    config.cluster.disk_reserve_bytes = Some(0);
    Ok(config)
}

async fn serve_and_copy(copy: &RoomCopy, config: HostConfig, listener: TcpListener) -> Result<RoomImport> {
    let RoomCopy { restore, project, room, writer, new_room, stop, .. } = copy;
    let address = config.own_address().to_string();
    let HostConfig { cluster, log_bounds, zone, data, .. } = config;
    let folder = DataFolder::open_existing_node_folder(data, &cluster.token)?;
    let connections = host::Connections::new(listener, None, &address)?;
    let running = host::start(&cluster, log_bounds, zone, Vec::new(), address.clone(), folder, connections).await?;
    let copy = async {
        let source = Connection::to(vec![address], MetaClient::new(cluster.token), restore.objects.clone()).await?;
        let reader = source.edge.own_actor(project.as_str()).client()?;
        conclave_backup::progress::note("importing the room, which a worker of the cluster completes");
        Ok(Box::pin(conclave_archives::copy(&reader, room.as_str(), writer, new_room.as_str())).await?)
    };
    let copied = unless_stopped(stop, Box::pin(copy)).await;
    // The folder is deleted next, so a failed stop loses nothing.
    let _ = running.stop().await;
    copied
}

async fn unless_stopped<T>(stop: &CancellationToken, work: impl Future<Output = Result<T>>) -> Result<T> {
    stop.run_until_cancelled(work).await.unwrap_or_else(|| Err(anyhow!("interrupted")))
}
