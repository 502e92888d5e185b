//! Tests crashes during the first second of a new cluster. In that second, each host writes its identity file, creates
//! its store and starts its Raft logs.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::evidence::size;
use conclave_tests::receipts::Receipts;
use conclave_tests::site::{Site, enclosed};
use conclave_workload::dice::{Dice, choose_and_print_seed};
use conclave_workload::patience::READY_WITHIN;
use tokio::time::{interval, sleep, timeout};

use super::{ALL, ROOM, layout_with_disk_images};

/// Number of power cuts to test. Each cut hits a new cluster while that cluster is being founded.
const CUTS: u64 = 4;
const CUTS_VARIABLE: &str = "CONCLAVE_FOUNDING_CUTS";
/// Maximum of the random delay between a step of cluster creation and the power cut. Consecutive steps are about this
/// far apart.
const LONGEST_DELAY: Duration = Duration::from_millis(120);
/// The test's timeout grows by this much for each power cut. The value is longer than any single wait in the test, so a
/// stuck wait fails with its own error before the whole test times out.
const CUT_WITHIN: Duration = Duration::from_secs(90);

/// A step in the creation of a cluster that a test can observe in a host's files or log.
#[derive(Debug, Clone, Copy)]
enum Step {
    /// The host has written a file of this name to its data folder.
    Wrote(&'static str),
    Logged(&'static str),
}

const STEPS: [Step; 4] = [
    Step::Wrote("conclave-identity"),
    Step::Wrote("store/CURRENT"),
    Step::Logged("initialised the metadata group"),
    // Nobody logs the creation itself if its proposer loses the leadership meanwhile.
    Step::Logged("leading group="),
];

#[test]
fn new_cluster_starts_after_a_power_cut_during_its_creation() {
    let cuts = size(CUTS_VARIABLE, CUTS);
    enclosed(&layout_with_disk_images().needs(), CUT_WITHIN * cuts as u32, || async {
        let seed = choose_and_print_seed("founding");
        let mut dice = Dice::new(seed);
        for (cut, step) in (0..cuts).zip(STEPS.into_iter().cycle()) {
            let delay = dice.time(LONGEST_DELAY);
            let mut site = Site::start(layout_with_disk_images())?;
            cut_power_and_restart(&mut site, step, delay).await.with_context(|| {
                format!("seed {seed}, cut {cut}, {delay:?} after {step:?}\n{}", site.cluster().last_lines(30))
            })?;
        }
        Ok(())
    });
}

async fn cut_power_and_restart(site: &mut Site, step: Step, delay: Duration) -> Result<()> {
    timeout(READY_WITHIN, wait_until_host_reaches_step(site, step)).await.context("no host reached the step")?;
    // Let the power cut hit at a random moment after the step. The test does not rely on anything happening during this
    // sleep.
    sleep(delay).await;
    site.cut_power(&ALL)?;
    ALL.into_iter().try_for_each(|host| site.start_host(host))?;
    let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
    receipts.send(3).await?;
    site.wait_until_replicated(READY_WITHIN).await?;
    ensure!(site.endings().is_empty(), "a host exited: {:?}", site.endings());
    for host in ALL {
        ensure!(!site.cluster().host_log(host).contains("must not be used again"), "host {host} gave up its store");
    }
    receipts.settle(&[]).await
}

/// Waits until any host has reached `step`. Polls every millisecond, because the steps follow each other faster than
/// the tests' usual polling interval.
async fn wait_until_host_reaches_step(site: &Site, step: Step) {
    let has_reached = |host| match step {
        Step::Wrote(file) => site.data(host).join(file).exists(),
        Step::Logged(text) => site.cluster().host_log(host).contains(text),
    };
    let mut look = interval(Duration::from_millis(1));
    while !ALL.into_iter().any(has_reached) {
        look.tick().await;
    }
}
