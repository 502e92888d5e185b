//! Tests damaged files: no wrong byte is served, the damaged host repairs itself, and clients are not affected.
//!
//! In each round, the test stops one host, damages one of its files, and restarts the host. The damage is harmless if
//! it hit data that is never read or was never synced. After any other damage, the host discards its store and rebuilds
//! it from its peers.
//!
//! The next round stops a different host. A write can then reach a quorum only with the repaired host, so successful
//! writes prove the repair. The test also reads back all acknowledged data.
//!
//! A flipped bit goes unnoticed until the host reads it. If the bit is still unnoticed when the next round starts, the
//! test flips it back. Otherwise the bit and the next round's damage would affect two of the three replicas at once.
//! Conclave does not guarantee to survive two damaged replicas.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use conclave_client::Client;
use conclave_proto::v1::{NewMessage, PostMessageRequest};
use conclave_tests::evidence::{Evidence, FAILOVER_WITHIN, size};
use conclave_tests::ledger::Ledger;
use conclave_tests::site::damage::{Damage, Kind, Part, files, store};
use conclave_tests::site::{Layout, Site, enclosed};
use conclave_workload::dice::{Dice, choose_and_print_seed};

/// Number of files that this test damages under `cargo xtask test`: one round for each kind of file, on each of two
/// clusters. Under `cargo xtask long damage`, the default is 500 files.
const DAMAGES: u64 = 2 * Part::ALL.len() as u64;
const DAMAGES_VARIABLE: &str = "CONCLAVE_DAMAGES";
const HOSTS: usize = 3;
const SHARDS: u16 = 4;
const ROOMS: usize = 4;
/// Number of rounds, each with one damaged store, after which the test starts a new cluster. Each round reads back all
/// data written so far, so rounds on one cluster get slower and slower.
const DAMAGES_A_CLUSTER: u64 = 30;
/// Settings for every second cluster that the test starts. They keep the Raft log so short that a damaged host is
/// rebuilt from snapshots. Receiving a snapshot creates temporary files, which the test can also damage.
const SHORT_LOGS: [(&str, &str); 2] =
    [("CONCLAVE_HOST_COMPACT_AFTER_ENTRIES", "100"), ("CONCLAVE_HOST_KEEP_LOG_ENTRIES", "10")];
/// Number and size of filler messages. The messages make a snapshot so large that the test can interrupt its transfer.
const STUFFING: usize = 40;
const STUFFING_BYTES: usize = 200 << 10;
const SERVE_WITHIN: Duration = Duration::from_secs(20);
/// Timeout for a damaged host to be rebuilt.
const REPAIR_WITHIN: Duration = Duration::from_secs(30);
/// Timeout for the first part of a snapshot to arrive at an empty host.
const STAGED_WITHIN: Duration = Duration::from_secs(10);
/// Time added to the test's timeout for each round, in which the test damages one file. A round normally takes far
/// less, even on a busy machine.
const DAMAGE_WITHIN: Duration = Duration::from_secs(20);
const START_WITHIN: Duration = Duration::from_secs(120);
/// Each kind of file in a store must be damaged at least once per this many rounds.
const PARTS_EVERY: u64 = 12;

const KINDS: [Kind; 3] = [Kind::FlipBit, Kind::FlipBit, Kind::Truncate];

const CONDEMNED: &str = "store condemned and filled again";
const HARMLESS: &str = "damage that did not matter";
const HIDDEN: &str = "damage that nobody has read, taken back";

#[test]
fn damaged_data_is_never_served_and_the_host_repairs_itself() {
    let damages = size(DAMAGES_VARIABLE, DAMAGES);
    let within = START_WITHIN + DAMAGE_WITHIN * damages as u32;
    enclosed(&[], within, || run(damages));
}

async fn run(damages: u64) -> Result<()> {
    let seed = choose_and_print_seed("damage");
    let mut dice = Dice::new(seed);
    let mut evidence = Evidence::default();
    evidence.fact("seed", seed);
    evidence.require(CONDEMNED, damages / PARTS_EVERY);
    for part in Part::ALL {
        evidence.require(format!("{part:?} damaged"), damages / PARTS_EVERY);
    }
    // Temporary snapshot files need to be damaged less often than other files, because only half of the test's clusters
    // use snapshots.
    evidence.require(format!("{:?} damaged", Part::Staged), damages / PARTS_EVERY / 4);
    let mut left = damages;
    for environment in [&[][..], &SHORT_LOGS].into_iter().cycle() {
        // A short run, too, uses both kinds of cluster.
        let here = left.min(DAMAGES_A_CLUSTER).min(damages.div_ceil(2));
        let mut site = Site::start_with(Layout::plain(HOSTS, SHARDS), environment)?;
        let run = Run { site: &mut site, dice: &mut dice, evidence: &mut evidence, is_staged: !environment.is_empty() };
        let result = run.damage_and_recover_hosts_repeatedly(here).await;
        result.with_context(|| format!("seed {seed}\n{}", site.cluster().last_lines(30)))?;
        left -= here;
        if left == 0 {
            break;
        }
    }
    evidence.save()?;
    eprintln!("{}", evidence.report());
    evidence.check()
}

/// State of the test while it damages files on one cluster, one file per round.
struct Run<'a> {
    site: &'a mut Site,
    dice: &'a mut Dice,
    evidence: &'a mut Evidence,
    /// True if a damaged host is rebuilt from Raft snapshots instead of from the log.
    is_staged: bool,
}

impl Run<'_> {
    async fn damage_and_recover_hosts_repeatedly(mut self, damages: u64) -> Result<()> {
        let client = self.site.cluster().client_with_room("writer", "ledger").await?;
        if self.is_staged {
            stuff(self.site, &client).await?;
        }
        let mut ledger = Ledger::open_with_large_writes(client, ROOMS).await?;
        ledger.flow(SERVE_WITHIN).await?;
        self.site.wait_until_replicated(SERVE_WITHIN).await?;
        let parts = if self.is_staged { &Part::ALL[..] } else { &Part::ALL[..Part::ALL.len() - 1] };
        let mut last = None;
        for number in 0..damages {
            let victim = self.another(last);
            let part = parts[number as usize % parts.len()];
            self.stop(&mut ledger, victim).await?;
            let damage =
                self.damage(&mut ledger, victim, part).await.with_context(|| format!("{part:?} of {victim}"))?;
            self.recover(&mut ledger, victim, &damage).await.with_context(|| format!("host {victim}, {damage}"))?;
            last = Some(victim);
        }
        // Check that the most recently repaired host works, by stopping another host. Writes then need the repaired
        // host for their quorum.
        let witness = self.another(last);
        self.stop(&mut ledger, witness).await?;
        self.site.start_host(witness)?;
        self.site.wait_until_replicated(REPAIR_WITHIN).await?;
        let account = ledger.close().await?;
        self.evidence.saw("cluster");
        self.evidence.fact(format!("writes and reads of cluster {}", self.evidence.count("cluster")), &account);
        account.check()
    }

    /// Kills a host and checks that the other two accept writes and hold all acknowledged data.
    async fn stop(&mut self, ledger: &mut Ledger, victim: usize) -> Result<()> {
        self.site.kill_host(victim)?;
        let flowed = ledger.flow(FAILOVER_WITHIN).await.with_context(|| format!("without host {victim}"))?;
        self.evidence.failover(flowed);
        ledger.compare_and_fail_on_violation().await.with_context(|| format!("without host {victim}"))?;
        Ok(())
    }

    /// Damages a file of the kind `part` in a stopped host's store. If the store has no such file, first makes the host
    /// create one.
    async fn damage(&mut self, ledger: &mut Ledger, victim: usize, part: Part) -> Result<Damage> {
        if files(self.site.data(victim), part)?.is_empty() {
            match part {
                Part::Table | Part::Blob => self.restart_until_flushed(ledger, victim, part).await?,
                Part::Staged => self.kill_while_receiving_snapshot(victim).await?,
                _ => bail!("the store has no such file"),
            }
        }
        let kind = *self.dice.pick(&KINDS);
        self.site.damage(victim, part, kind, self.dice)?.context("the store has no such file")
    }

    /// Starts and kills the stopped host `victim` until its store has a file of the kind `part`. A host writes SST files
    /// and blob files when it replays its write-ahead log. A host that was just rebuilt from snapshots writes a blob file
    /// only after the next large write.
    async fn restart_until_flushed(&mut self, ledger: &mut Ledger, victim: usize, part: Part) -> Result<()> {
        let began = Instant::now();
        while files(self.site.data(victim), part)?.is_empty() {
            ensure!(began.elapsed() < REPAIR_WITHIN, "the host wrote no such file within {REPAIR_WITHIN:?}");
            self.site.start_host(victim)?;
            self.site.wait_until_replicated(REPAIR_WITHIN).await?;
            self.stop(ledger, victim).await?;
        }
        Ok(())
    }

    /// Kills the host `victim` while it receives a snapshot. The host must be stopped at first. The function corrupts
    /// the host's store and starts the host, which then switches to an empty store and needs snapshots. The function
    /// kills the host as soon as the host has written a temporary snapshot file.
    async fn kill_while_receiving_snapshot(&mut self, victim: usize) -> Result<()> {
        let empties = self.site.damage(victim, Part::Current, Kind::Truncate, self.dice)?.context("no database")?;
        let before = store(self.site.data(victim))?;
        self.site.start_host(victim)?;
        let began = Instant::now();
        while files(self.site.data(victim), Part::Staged)?.is_empty() {
            ensure!(
                began.elapsed() < STAGED_WITHIN,
                "no part of a snapshot came within {STAGED_WITHIN:?} of {empties}"
            );
            self.site.supervise()?;
            // Poll quickly, because a temporary snapshot file exists only until the next part of the snapshot arrives.
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        self.site.kill_host(victim)?;
        ensure!(store(self.site.data(victim))? != before, "{empties} did not condemn the store");
        Ok(())
    }

    /// Starts the damaged host, waits for its recovery, and records the outcome.
    async fn recover(&mut self, ledger: &mut Ledger, victim: usize, damage: &Damage) -> Result<()> {
        let before = store(self.site.data(victim))?;
        let endings = self.site.endings().len();
        self.site.start_host(victim)?;
        ledger.flow(FAILOVER_WITHIN).await?;
        let took = self.site.wait_until_replicated(REPAIR_WITHIN).await?;
        let is_hidden = damage.take_back()?;
        if is_hidden {
            // The host may have read the bit just now, and would then discard its store during the next round. After a
            // restart it has either done so, or cannot know of the bit.
            self.site.kill_host(victim)?;
            self.site.start_host(victim)?;
            self.site.wait_until_replicated(REPAIR_WITHIN).await?;
        }
        let outcome = outcome(self.site, victim, &before, endings, is_hidden)?;
        eprintln!("host {victim}, {damage}: {outcome} ({took:?})");
        self.evidence.saw(format!("{:?} damaged", damage.part));
        self.evidence.saw(format!("{:?}, {:?}: {outcome}", damage.part, damage.kind));
        self.evidence.saw(outcome);
        self.evidence.save()
    }

    fn another(&mut self, last: Option<usize>) -> usize {
        let others: Vec<usize> = (0..HOSTS).filter(|host| Some(*host) != last).collect();
        *self.dice.pick(&others)
    }
}

fn outcome(site: &Site, victim: usize, before: &Path, endings: usize, is_hidden: bool) -> Result<&'static str> {
    let endings = &site.endings()[endings..];
    ensure!(endings.iter().all(|ending| ending.host == victim), "others ended: {endings:?}");
    Ok(if store(site.data(victim))? != before {
        CONDEMNED
    } else {
        ensure!(endings.is_empty(), "it ended and kept its store: {endings:?}");
        if is_hidden { HIDDEN } else { HARMLESS }
    })
}

/// Fills one shard with a few megabytes of state.
async fn stuff(site: &Site, client: &Client) -> Result<()> {
    site.cluster().client_with_room("writer", "stuffing").await?;
    for _ in 0..STUFFING {
        let message =
            NewMessage { r#type: "stuffing".into(), body: vec![7; STUFFING_BYTES].into(), ..Default::default() };
        let parent = "rooms/stuffing".into();
        client.post_message(PostMessageRequest { parent, message: Some(message), ..Default::default() }).await?;
    }
    Ok(())
}
