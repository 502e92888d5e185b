//! Crash tests with a torn or corrupt write-ahead log.

use std::io::Write;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use conclave_tests::faults::run_with_fault_injection;
use conclave_tests::receipts::Receipts;
use conclave_tests::site::Site;
use conclave_tests::site::damage::{self, Part};
use conclave_workload::patience::eventually;

use super::{ROOM, VICTIM, plain};

/// A power cut during a write leaves a partial record at the end of the write-ahead log. The host must keep its store,
/// because all earlier records are still valid.
#[test]
fn a_torn_log_tail_is_not_treated_as_corruption() {
    run_with_fault_injection(plain(), &[], async |site| {
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        receipts.send(20).await?;
        site.kill_host(VICTIM)?;
        let log = newest_wal_file(site)?;
        std::fs::OpenOptions::new().append(true).open(&log)?.write_all(&[0x5a; 11])?;
        receipts.send(5).await?;
        site.start_host(VICTIM)?;
        site.make_leader(VICTIM, ROOM).await?;
        ensure!(damage::store(site.data(VICTIM))?.ends_with("store"), "a torn end was taken for damage");
        receipts.settle(&[]).await
    });
}

/// A host with a corrupt write-ahead log must not serve from that store. The host creates an empty store and rebuilds
/// its replicas from its peers.
#[test]
fn a_host_whose_log_is_corrupt_is_rebuilt() {
    run_with_fault_injection(plain(), &[], async |site| {
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        receipts.send(50).await?;
        site.kill_host(VICTIM)?;
        corrupt(site)?;
        receipts.send(5).await?;
        site.start_host(VICTIM)?;
        replaced(site).await?;
        site.make_leader(VICTIM, ROOM).await?;
        receipts.settle(&[]).await
    });
}

/// The host crashes after marking its store as damaged, but before creating a replacement store. After the restart, the
/// old store must still be marked as damaged.
#[test]
fn a_store_marked_as_damaged_is_still_replaced_after_a_crash() {
    run_with_fault_injection(plain(), &[], async |site| {
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        receipts.send(50).await?;
        site.kill_host(VICTIM)?;
        corrupt(site)?;
        site.arm(VICTIM, "store-condemned");
        site.start_host(VICTIM)?;
        site.stopped(VICTIM).await?;
        site.kill_host(VICTIM)?;
        receipts.send(5).await?;
        site.start_without_crash_point(VICTIM)?;
        replaced(site).await?;
        site.make_leader(VICTIM, ROOM).await?;
        receipts.settle(&[]).await
    });
}

/// Returns the most recently written file of the write-ahead log.
fn newest_wal_file(site: &Site) -> Result<PathBuf> {
    let logs = damage::files(site.data(VICTIM), Part::Log)?.into_iter().map(|(path, _)| path);
    let written = |path: &PathBuf| std::fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    logs.max_by_key(written).context("the store has no log")
}

/// Flips a bit in the newest WAL file, in the middle of the records that follow the file's header block.
fn corrupt(site: &Site) -> Result<()> {
    const HEADER_BLOCK: usize = 4096;
    let log = newest_wal_file(site)?;
    let mut bytes = std::fs::read(&log)?;
    ensure!(bytes.len() > 2 * HEADER_BLOCK, "the log holds {} bytes", bytes.len());
    let middle = HEADER_BLOCK + (bytes.len() - HEADER_BLOCK) / 2;
    bytes[middle] ^= 1;
    Ok(std::fs::write(&log, bytes)?)
}

/// Waits until the host `VICTIM` has replaced its damaged store with a new one. Restarts the host whenever it exits.
async fn replaced(site: &mut Site) -> Result<()> {
    let site = tokio::sync::Mutex::new(site);
    let look = || async {
        let mut site = site.lock().await;
        site.supervise()?;
        let store = damage::store(site.data(VICTIM))?;
        ensure!(!store.ends_with("store"), "it lives on {}", store.display());
        Ok(())
    };
    eventually("another store", look).await
}
