//! Tests power cuts under load: every acknowledged write survives, no matter which hosts lose power or when.
//!
//! Each host has its own disk, and a power cut discards all unsynced data on that disk. A third of the cuts hit one
//! host, a third hit a majority, and a third hit all hosts at once. Some cuts hit hosts that are still starting.
//! Meanwhile, shards keep changing their groups.
//!
//! Two workloads run. The first workload (`Ledger`) records its acknowledged writes, and the test compares them with
//! the cluster's data between cuts. The second workload uses every feature of rooms, and the test checks its recorded
//! requests and responses at the end.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::GROUP_PER_HOST;
use conclave_tests::evidence::{Evidence, FAILOVER_WITHIN, size};
use conclave_tests::ledger::Ledger;
use conclave_tests::scale::small_or_full;
use conclave_tests::site::{Clocks, Disks, IMAGE_MIB, Layout, Site, Wires, enclosed};
use conclave_workload::checks::{Demand, verify_history};
use conclave_workload::dice::{Dice, choose_and_print_seed};
use conclave_workload::load::{Load, Workload};
use conclave_workload::patience::eventually;

/// Environment variable with the number of power cuts. Three cuts include each of the [`KINDS`] once.
const CUTS_VARIABLE: &str = "CONCLAVE_POWER_CUTS";
const HOSTS: usize = 3;
const SHARDS: u16 = 4;
/// Number of rooms whose acknowledged writes are verified after power cuts. With this many rooms, most shards hold
/// at least one.
const ROOMS: usize = 6;
/// Number of rooms for the workload that uses all features of Conclave. That workload records its requests and
/// responses, and the test checks the recording at the end.
const CHECKED_ROOMS: usize = 2;
/// Minimum number of operations of each kind that the workload must complete per power cut. With fewer operations, the
/// final check of the recorded history would have too little to verify.
const OPERATIONS_A_CUT: u64 = 2;
/// Number of operations of each kind that a run waits for, so that a short run also has the rare events.
const FEWEST_OPERATIONS: u64 = 100;
/// Number of power cuts per required large item. On average, the workload must send at least one item of 1 KiB or more
/// for every this many cuts.
const CUTS_A_LARGE_ITEM: u64 = 2;
/// Maximum random delay from the moment when writes succeed again to the next power cut. The delay leaves time for
/// RocksDB flushes and filesystem writeback.
const LONGEST_CALM: Duration = Duration::from_millis(1_500);
/// Maximum random delay between restarting hosts and cutting their power a second time. The second cut hits the hosts
/// during log replay and elections.
const LONGEST_RECOVERY: Duration = Duration::from_millis(1_000);
/// On average, one in this many power cuts is followed by a second cut while the hosts are still starting.
const RECOVERY_EVERY: usize = 4;
/// After this many cuts, the data is compared only at this interval and at the end. A comparison reads every write of
/// the run while the writers go on, so one for each cut would make a run grow exponentially.
const COMPARE_EVERY: u64 = 10;
/// Timeout for writes to resume after all hosts are restarted.
const SERVE_WITHIN: Duration = Duration::from_secs(20);
/// Time that each power cut adds to the test's timeout. A cut and its recovery normally take far less, even on a busy
/// machine.
const CUT_WITHIN: Duration = Duration::from_secs(30);
const START_WITHIN: Duration = Duration::from_secs(120);

const LAYOUT: Layout = Layout {
    hosts: HOSTS,
    shards: SHARDS,
    disks: Disks::Images { mib: IMAGE_MIB },
    wires: Wires::Loopback,
    clocks: Clocks::Shared,
};

#[test]
fn power_cuts_lose_no_acknowledged_write() {
    let cuts = size(CUTS_VARIABLE, small_or_full(3, 9));
    let within = START_WITHIN + CUT_WITHIN * cuts as u32;
    enclosed(&LAYOUT.needs(), within, || run(cuts));
}

async fn run(cuts: u64) -> Result<()> {
    let seed = choose_and_print_seed("power");
    let mut site = Site::start_with(LAYOUT, &[GROUP_PER_HOST])?;
    let result = run_power_cut_rounds(&mut site, cuts, seed).await;
    result.with_context(|| format!("seed {seed}\n{}", site.cluster().last_lines(30)))
}

async fn run_power_cut_rounds(site: &mut Site, cuts: u64, seed: u64) -> Result<()> {
    let mut dice = Dice::new(seed);
    let mut evidence = Evidence::default();
    for (kind, victims) in KINDS {
        evidence.require(kind, cuts / KINDS.len() as u64);
        ensure!(victims <= HOSTS, "{kind}");
    }
    evidence.fact("seed", seed);
    let client = site.cluster().client_with_room("writer", "ledger").await?;
    let workload = Workload::start(vec![client.clone()], Load::new(CHECKED_ROOMS, seed)).await?;
    let mut ledger = Ledger::open(client, ROOMS).await?;
    ledger.flow(SERVE_WITHIN).await?;
    let _reassigning = site.cluster().keep_reassigning(SHARDS)?;
    for cut in 0..cuts {
        let (kind, victims) = KINDS[cut as usize % KINDS.len()];
        let mut hosts: Vec<usize> = (0..HOSTS).collect();
        dice.shuffle(&mut hosts);
        hosts.truncate(victims);
        // Sleep so that the power cut comes at a random moment. The test is not waiting for any condition here.
        tokio::time::sleep(dice.time(LONGEST_CALM)).await;
        site.cut_power(&hosts)?;
        evidence.saw(kind);
        if victims == 1 {
            let flowed = ledger.flow(FAILOVER_WITHIN).await.with_context(|| format!("cut {cut} of {hosts:?}"))?;
            evidence.failover(flowed);
        }
        start(site, &hosts)?;
        if dice.roll(RECOVERY_EVERY) == 0 {
            tokio::time::sleep(dice.time(LONGEST_RECOVERY)).await;
            site.cut_power(&hosts)?;
            evidence.saw(format!("{kind}, again while coming up"));
            start(site, &hosts)?;
        }
        ledger.flow(SERVE_WITHIN).await.with_context(|| format!("after cut {cut} of {hosts:?}"))?;
        site.wait_until_replicated(SERVE_WITHIN).await.with_context(|| format!("after cut {cut} of {hosts:?}"))?;
        ensure!(site.endings().is_empty(), "after cut {cut} of {hosts:?}: {:?}", site.endings());
        if cut >= COMPARE_EVERY && cut % COMPARE_EVERY != 0 {
            continue;
        }
        let account =
            ledger.compare_and_fail_on_violation().await.with_context(|| format!("after cut {cut} of {hosts:?}"))?;
        evidence.fact("writes and reads", account);
        evidence.save()?;
    }
    let account = ledger.close().await?;
    evidence.fact("writes and reads", &account);
    let recorder = workload.recorder();
    eventually("enough operations", || async {
        let missing = Demand::new(FEWEST_OPERATIONS).describe_operation_count_shortfalls(&recorder.tally());
        ensure!(missing.is_empty(), "{missing:?}");
        ensure!(site.cluster().reassignments().await? > cuts / 4, "too few reassignments");
        Ok(())
    })
    .await?;
    let history = workload.finish().await?;
    let verdict = verify_history(&history, &Demand::new(cuts * OPERATIONS_A_CUT).large_items(cuts / CUTS_A_LARGE_ITEM));
    let tally = verdict.settle("power", &history, &std::env::temp_dir())?;
    evidence.fact("reassignments", site.cluster().reassignments().await?);
    evidence.fact("operations that were checked", tally.all());
    evidence.fact("large items among what was sent", tally.large_items());
    evidence.save()?;
    eprintln!("{}", evidence.report());
    account.check()?;
    evidence.check()
}

/// Kinds of power cuts, each with the number of hosts that lose power.
const KINDS: [(&str, usize); 3] =
    [("power cut of one host", 1), ("power cut of a majority", 2), ("power cut of all", 3)];

fn start(site: &mut Site, hosts: &[usize]) -> Result<()> {
    hosts.iter().try_for_each(|host| site.start_host(*host))
}
