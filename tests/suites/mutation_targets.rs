//! Minimal scenarios, one for each planted bug. A planted bug is a deliberate bug that the fault-injection build can
//! switch on. The mutation check runs each scenario with its bug enabled, and expects the scenario to fail.
//!
//! Without a planted bug, the scenarios are ordinary tests. A failing scenario names the violated guarantee, see
//! [`conclave_tests::violation`]. Each scenario enables its bug only at the step that it tests. If the bug were enabled
//! from the start, the cluster might not even bootstrap. The scenario would then fail without showing that its checks
//! detect the bug.

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use conclave_auth::{AccessibleRooms, CLAIMS_HEADER, Claims, Rights, Role as ParticipantRole, sign_claims};
use conclave_client::Client;
use conclave_proto::v1::ack_deliveries_response::Result as Acked;
use conclave_proto::v1::{
    AckDeliveriesRequest, CreateRoomRequest, Delivery, ListRoomsRequest, NewItem, ReceiveItemsRequest, SendItemsRequest,
};
use conclave_tests::cluster::{NodeConfig, free_address};
use conclave_tests::faults::{run_test_on_custom_cluster, run_with_fault_injection};
use conclave_tests::promise;
use conclave_tests::raw::RawClient;
use conclave_tests::receipts::Receipts;
use conclave_tests::site::{Disks, IMAGE_MIB, Layout, Site, Wires};
use conclave_tests::status::{have_purged_log_beyond, highest_log_index};
use conclave_tests::tampering::Tampering;
use conclave_types::Timestamp;
use conclave_workload::patience::eventually;
use prost::Message;
use tonic::Code;

const ROOM: &str = "targets";
/// Environment that turns off the bug that mutation testing injects. A test turns the bug on later, for single hosts.
const NO_BUG: [(&str, &str); 1] = [("CONCLAVE_PLANTED_BUG", "")];

/// Returns a cluster layout with three hosts and one shard. With one shard, all writes go to one Raft log, and the
/// log's last entry is the last item sent.
fn plain() -> Layout {
    Layout::plain(3, 1)
}

fn layout_with_disk_images() -> Layout {
    Layout { disks: Disks::Images { mib: IMAGE_MIB }, ..plain() }
}

/// Restarts every host with the planted bug (a deliberate bug that the test must catch) switched on.
async fn restart_hosts_with_planted_bug(site: &mut Site) -> Result<()> {
    for host in 0..site.hosts() {
        site.cluster_mut().stop_host(host).await?;
        site.enable_planted_bug(host);
    }
    (0..site.hosts()).try_for_each(|host| site.start_host(host))
}

fn start_hosts_without_planted_bug(site: &mut Site, hosts: &[usize]) -> Result<()> {
    for &host in hosts {
        site.disable_planted_bug(host);
        site.start_host(host)?;
    }
    Ok(())
}

fn others(site: &Site, host: usize) -> Vec<usize> {
    (0..site.hosts()).filter(|other| *other != host).collect()
}

/// Must fail if a host runs with the deliberately injected bug that skips syncing the Raft log.
#[test]
fn acknowledged_items_survive_a_power_cut_of_all_hosts() {
    run_with_fault_injection(layout_with_disk_images(), &NO_BUG, async |site| {
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        restart_hosts_with_planted_bug(site).await?;
        receipts.send(30).await?;
        let all = [0, 1, 2];
        site.cut_power(&all)?;
        start_hosts_without_planted_bug(site, &all)?;
        receipts.settle(&[]).await
    });
}

/// Catches the planted bug that counts failed appends towards the quorum.
#[test]
fn a_leader_without_a_quorum_acknowledges_nothing() {
    run_with_fault_injection(plain(), &NO_BUG, async |site| {
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        restart_hosts_with_planted_bug(site).await?;
        receipts.send(5).await?;
        let leader = site.cluster().leader_of(ROOM).await?;
        let followers = others(site, leader);
        site.cluster_mut().kill_hosts(&followers)?;
        let lonely = "sent to a leader alone";
        let acknowledged = receipts.try_send(lonely.into(), Duration::from_secs(1)).await;
        site.kill_host(leader)?;
        start_hosts_without_planted_bug(site, &followers)?;
        receipts.send(1).await?;
        eprintln!("the leader alone acknowledged: {acknowledged}");
        receipts.settle(&[lonely.into()]).await
    });
}

/// Catches the planted bug that accepts an ack without checking its attempt number.
#[test]
fn an_ack_is_stale_after_its_item_was_redelivered() {
    run_with_fault_injection(Layout::plain(1, 1), &[], async |site| {
        let client = site.cluster().client_with_room("consumer", ROOM).await?;
        let queue = format!("rooms/{ROOM}/queues/fenced");
        let items = vec![NewItem { body: "work".into(), ..Default::default() }];
        client.send_items(SendItemsRequest { parent: queue.clone(), items, ..Default::default() }).await?;
        let first = receive(&client, &queue, 1).await?;
        let second = receive(&client, &queue, 600).await?;
        let (first, second) = (first.id.context("an id")?, second.id.context("an id")?);
        ensure!(first.item == second.item && first.attempt < second.attempt, "{first:?}, then {second:?}");
        let late = acknowledge(&client, &queue, first).await?;
        promise!(
            late == Acked::Stale,
            "attempt {} was answered {late:?} while {} was out",
            first.attempt,
            second.attempt
        );
        let right = acknowledge(&client, &queue, second).await?;
        promise!(right == Acked::Acked, "the attempt that was out was answered {right:?}");
        Ok(())
    });
}

/// Receives the next delivery, waiting for an earlier lease to expire if necessary.
async fn receive(client: &Client, queue: &str, lease_seconds: i64) -> Result<Delivery> {
    let seconds = |seconds| Some(prost_types::Duration { seconds, nanos: 0 });
    let (lease, wait) = (seconds(lease_seconds), seconds(30));
    let request = ReceiveItemsRequest { parent: queue.to_owned(), max_items: 1, lease, wait, ..Default::default() };
    client.receive_items(request).await?.deliveries.pop().context("nothing was delivered")
}

async fn acknowledge(client: &Client, queue: &str, delivery: conclave_proto::v1::DeliveryId) -> Result<Acked> {
    let deliveries = vec![delivery];
    let request = AckDeliveriesRequest { parent: queue.to_owned(), deliveries, ..Default::default() };
    let answered = client.ack_deliveries(request).await?;
    answered.results().next().context("no result")
}

/// Catches the planted bug that serves a read without confirming leadership. Only a deposed leader shows that bug,
/// because a follower refuses reads anyway.
#[test]
fn a_replica_without_a_majority_answers_no_read() {
    run_with_fault_injection(Layout { wires: Wires::Namespaces, ..plain() }, &NO_BUG, async |site| {
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        let claims = claims(site).await?;
        restart_hosts_with_planted_bug(site).await?;
        receipts.send(1).await?;
        let mut hosts = Vec::new();
        for host in 0..site.hosts() {
            let connected =
                eventually("a connection", || RawClient::connect(site.cluster().host_address(host))).await?;
            hosts.push(connected.with_binary_header(CLAIMS_HEADER, &claims));
        }
        let deposed = create_room_at_leader(&hosts, &[0, 1, 2], "before").await?;
        site.network()?.isolate_from_peers(deposed)?;
        create_room_at_leader(&hosts, &others(site, deposed), "after").await?;
        let request = ListRoomsRequest::default().encode_to_vec().into();
        let answer = hosts[deposed].first("RoomService/ListRooms", vec![request]).await;
        promise!(answer.is_err(), "a deposed leader answered a read after its successor acknowledged a write");
        ensure!(answer.as_ref().is_err_and(|status| status.code() == Code::Unavailable), "{answer:?}");
        Ok(())
    });
}

/// Asks each of `candidates` to create a room, until one does. Returns that host.
async fn create_room_at_leader(hosts: &[RawClient], candidates: &[usize], room: &str) -> Result<usize> {
    let request = CreateRoomRequest { name: format!("rooms/{room}"), request_id: room.into(), ..Default::default() };
    eventually("a leader", || async {
        let mut refusals = Vec::new();
        for &host in candidates {
            match hosts[host].first("RoomService/CreateRoom", vec![request.encode_to_vec().into()]).await {
                Ok(_) => return Ok(host),
                Err(refusal) => refusals.push(refusal),
            }
        }
        bail!("{refusals:?}")
    })
    .await
}

/// Returns signed admin permissions, in the form in which a gateway attaches them to a request. With them, a test can
/// call a host directly.
async fn claims(site: &Site) -> Result<Vec<u8>> {
    let table = site.cluster().table().await?;
    let now = Timestamp(SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_millis() as u64);
    let claims = Claims {
        project: "default".parse()?,
        participant: "reader".parse()?,
        role: ParticipantRole::User,
        rooms: AccessibleRooms::All,
        rights: Rights::admin(),
        expires: now.plus_ms(3_600_000),
        makers: Vec::new(),
        issued_for: None,
    };
    let secret = conclave_tests::cluster::claims_key(&table)?;
    Ok(sign_claims(&secret, &claims, now))
}

/// Catches a deliberately injected bug, in which a restarted leader continues to lead in its old term. The followers
/// must not elect another leader first. They would do so as soon as the leader's process ends, so they are down during
/// its restart. A long election timeout then gives the leader time to reach them.
#[test]
fn a_restarted_leader_does_not_resume_leading_in_its_old_term() {
    let slow = [("CONCLAVE_CLUSTER_ELECTION_MIN_MS", "3000"), ("CONCLAVE_CLUSTER_ELECTION_MAX_MS", "4000")];
    run_with_fault_injection(plain(), &slow, async |site| {
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        receipts.send(5).await?;
        let leader = site.cluster().leader_of(ROOM).await?;
        let before = parse_terms_as_leader(&site.cluster().host_log(leader))?;
        let last = *before.last().with_context(|| format!("host {leader} leads and has not logged it"))?;
        let followers = [(leader + 1) % 3, (leader + 2) % 3];
        followers.iter().try_for_each(|host| site.kill_host(*host))?;
        site.kill_host(leader)?;
        let lived = site.cluster().host_log(leader).len();
        site.start_host(leader)?;
        followers.iter().try_for_each(|host| site.start_host(*host))?;
        receipts.send(5).await?;
        let after = parse_terms_as_leader(&site.cluster().host_log(leader)[lived..])?;
        promise!(after.iter().all(|term| *term > last), "a leader of term {last} was restarted and led {after:?}");
        receipts.settle(&[]).await
    });
}

/// Returns the terms in which a host led the shard, parsed from its log output.
fn parse_terms_as_leader(log: &str) -> Result<Vec<u64>> {
    let lines = log.lines().filter(|line| line.contains(": leading "));
    let term = |line: &str| {
        let (_, term) = line.split_once("term=").with_context(|| format!("no term in {line}"))?;
        let digits: String = term.chars().take_while(char::is_ascii_digit).collect();
        digits.parse().with_context(|| format!("no term in {line}"))
    };
    lines.map(term).collect()
}

/// Must fail when mutation testing injects the bug that drops the last Raft log entry on opening the log.
#[test]
fn the_last_raft_log_entry_survives_a_power_cut_of_all_hosts() {
    run_with_fault_injection(layout_with_disk_images(), &NO_BUG, async |site| {
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        receipts.send(20).await?;
        let all = [0, 1, 2];
        // Cut the power of all hosts. The state machine's writes are not synced to disk, so after the power cut the
        // last sent item exists only in the Raft log.
        site.cut_power(&all)?;
        for host in all {
            site.enable_planted_bug(host);
            site.start_host(host)?;
        }
        receipts.settle(&[]).await
    });
}

/// Catches the planted bug that installs a snapshot which was corrupted in transit.
#[test]
fn a_snapshot_corrupted_in_transit_is_refused() {
    const BEHIND: usize = 2;
    /// Numbers of items to send. The `GENUINE` items contain a byte pattern that the proxy corrupts, and the `PLAIN`
    /// items do not. Together the items trigger two compactions of the Raft log, which purge all items with the pattern
    /// from the log. The pattern thus reaches the proxy only inside the snapshot.
    const GENUINE: usize = 150;
    const PLAIN: usize = 70;
    /// Number of item bodies that the proxy corrupts. All of them are in the first snapshot transfer, so the second
    /// transfer arrives intact.
    const CHANGED: u64 = 5;
    let listen = free_address().expect("a free port");
    let furnish = |host: usize, mut place: NodeConfig| {
        let short_log = [("CONCLAVE_HOST_COMPACT_AFTER_ENTRIES", "100"), ("CONCLAVE_HOST_KEEP_LOG_ENTRIES", "10")];
        place.environment.extend(short_log.iter().chain(&NO_BUG).map(|(key, value)| ((*key).into(), (*value).into())));
        place.listen = (host == BEHIND).then(|| listen.clone());
        Ok(place)
    };
    let site = || Site::start_with_host_configs(plain(), furnish);
    run_test_on_custom_cluster(plain(), site, async |site| {
        let tampering = Tampering::start(site.cluster().host_address(BEHIND), listen.clone())?;
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        let end = highest_log_index(site.cluster()).await?;
        site.kill_host(BEHIND)?;
        for number in 0..GENUINE {
            receipts.send_item_until_acknowledged(format!("item {number} is genuine").into()).await?;
        }
        receipts.send(PLAIN).await?;
        // Keep sending until the other hosts have purged the log entries that the stopped host is missing. The purge
        // can take a while: the leader first waits for its last append request to the stopped host to fail.
        while !have_purged_log_beyond(site.cluster(), &[0, 1], end).await? {
            receipts.send(1).await?;
        }
        tampering.change(CHANGED);
        site.enable_planted_bug(BEHIND);
        site.start_host(BEHIND)?;
        let changed = || async {
            ensure!(tampering.changed() > 0, "no snapshot has passed");
            Ok(())
        };
        eventually("a snapshot on its way", changed).await?;
        site.make_leader(BEHIND, ROOM).await?;
        receipts.settle(&[]).await
    });
}
