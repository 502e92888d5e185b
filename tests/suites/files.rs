//! Tests files with real processes: both homes of their content under faults, HTTP, and the command line.

mod commands;
mod fixture;
mod hosts;
mod large;
mod large_group;
mod leftovers;
mod store;
mod sync;
mod web;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::claims::within;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, STABLE_LEADERS, binary, free_address};
use conclave_tests::node::{report_skipped, test_name};
use conclave_tests::object_store::{self, ObjectStore};
use conclave_tests::process::{Launch, Process};
use conclave_tests::site::{Need, enclosed};
use conclave_tests::worker::Worker;

use self::fixture::User;

/// The amount of work. `cargo xtask long files` selects the full form, and sets the size of the large file.
struct Scale {
    large_mib: u64,
    leftovers: usize,
    listed: usize,
    within: Duration,
}

impl Scale {
    fn from_environment() -> Scale {
        match std::env::var("CONCLAVE_FILES_MIB").ok().and_then(|mib| mib.parse().ok()) {
            Some(large_mib) => {
                Scale { large_mib, leftovers: 1_000, listed: 100_000, within: Duration::from_secs(3_000) }
            }
            None => Scale { large_mib: 16, leftovers: 16, listed: 2_100, within: Duration::from_secs(240) },
        }
    }
}

#[test]
fn both_homes_keep_every_byte_under_faults_and_leave_nothing_behind() {
    if let Err(missing) = object_store::program() {
        return report_skipped(&test_name(), &missing);
    }
    let scale = Scale::from_environment();
    enclosed(&[Need::Isolation], scale.within, || async {
        let mut store = ObjectStore::start()?;
        let short_log = [("CONCLAVE_HOST_COMPACT_AFTER_ENTRIES", "100"), ("CONCLAVE_HOST_KEEP_LOG_ENTRIES", "10")];
        let mut cluster = Cluster::start_with(3, 1, &[STABLE_LEADERS, short_log[0], short_log[1]]).await?;
        let result = Box::pin(check_both_homes(&mut cluster, &mut store, &scale)).await;
        result.with_context(|| cluster.last_lines(30))
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn http_and_the_command_line_transfer_files_and_refuse_bad_input() -> Result<()> {
    within(Box::pin(async {
        let (cluster, token) = crate::http_api::start().await?;
        let address = cluster.address();
        web::check(&User::join(&address, &token, "web").await?).await.context("HTTP")?;
        commands::check(&User::join(&address, &token, "commands").await?).await.context("commands")?;
        sync::check(&User::join(&address, &token, "sync").await?).await.context("sync")?;
        assert_eq!(cluster.panics(), [""; 0]);
        Ok(())
    }))
    .await
}

/// The cluster's own gateway has no object store, so it embeds all files. A second gateway has one.
async fn check_both_homes(cluster: &mut Cluster, store: &mut ObjectStore, scale: &Scale) -> Result<()> {
    let (gateway, address) = start_gateway_with_store(cluster)?;
    cluster.client_with_room("ada", "first").await?;
    let token = cluster.run_as_operator(&["token", "create", "--name=ada", "--scope=admin", "--scope=purge"]).await?;
    let embedded = User::join(&cluster.address(), token.trim(), "embedded").await?;
    let stored = User::join(&address, token.trim(), "stored").await?;
    let users = [&embedded, &stored];
    let settings = [
        &object_store::SETTINGS[..],
        &[("CONCLAVE_WORKER_OBJECT_GRACE", "1s"), ("FAULTS_DISTURBED_JOBS", "delete-objects")],
    ]
    .concat();
    let worker = Worker::start(cluster, &settings)?;

    leftovers::list_by_pages(&embedded.in_room("listed").await?, scale.listed).await.context("listing")?;
    store.wait_until_ready().await?;
    leftovers::check(users, store, scale.leftovers).await.context("leftovers")?;
    drop(worker);
    let memory = large::check(cluster, users, &gateway, scale.large_mib).await.context("the large file")?;
    let uploads = hosts::catch_up(cluster, users).await.context("catching up")?;
    hosts::replace_all(cluster).await.context("replacing the hosts")?;
    for user in users {
        user.verify(large::PATH, scale.large_mib << 20).await?;
        hosts::verify_uploads(user, uploads).await?;
    }
    store::check(&stored, &embedded, store).await.context("the object store's failures")?;
    ensure!(cluster.panics().is_empty() && !gateway.log().contains("panicked"), "{}", gateway.log());

    let Some(report) = std::env::var_os("CONCLAVE_REPORT") else { return Ok(()) };
    let Scale { large_mib, leftovers, listed, .. } = scale;
    let text = format!(
        "A room listed {listed} files.\nEach home had a file of {large_mib} MiB, {leftovers} interrupted uploads and \
         {leftovers} deletions.\n\n| process | peak memory, MiB |\n| --- | --- |\n{memory}"
    );
    Ok(std::fs::write(report, text)?)
}

fn start_gateway_with_store(cluster: &Cluster) -> Result<(Process, String)> {
    let address = free_address()?;
    let hosts = cluster.running_host_addresses();
    let mut command = vec![binary()?.display().to_string()];
    let arguments = ["gateway", "--listen", &address, "--cluster-token", CLUSTER_TOKEN, "--hosts", &hosts];
    command.extend(arguments.map(str::to_owned));
    let launch = Launch { command, environment: object_store::environment() };
    let mut gateway = Process::new("gateway with a store".to_owned(), launch, cluster.folder().join("stored.log"));
    gateway.start()?;
    Ok((gateway, format!("http://{address}")))
}
