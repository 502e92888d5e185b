//! Implements `conclave status`, which lists the hosts with their stores, the shards or groups with their leaders, or
//! the moves of replicas. The output also shows which replicas have stopped, and why.

mod disks;
mod groups;
mod moves;
mod reports;
mod slow_peers;
mod state;
mod webhooks;

use anyhow::Result;
use conclave_cluster::balance::{self, Health, regrouping_advice, shortages};
use conclave_cluster::{ClusterTable, Node};
use conclave_proto::internal::v1::ShardStatus;
use conclave_types::{ReplicaId, ShardId};
use serde_json::{Value, json};

use super::node::{membership, zone};
use super::operator::{start_operator_client, table};
use super::print;
use crate::flags::{Output, StatusArgs};
use reports::{HostReport, Reports};

const HOST_COLUMNS: [&str; 7] = ["host", "store", "replicas", "leading", "metadata", "stopped", "state"];
/// Fields of a host that appear only in the JSON output. They cannot be appended to the table, because `state` must
/// stay its last column: scripts read that free text up to the end of the line. `conclave node list` shows the first
/// three in a table, and the others get a notice.
const HOST_JSON_KEYS: [&str; 6] = ["zone", "membership", "node", "slow_peers_ms", "effects_held", "disk_problem"];
const SHARD_COLUMNS: [&str; 10] =
    ["shard", "epoch", "leader", "voters", "learners", "stopped", "caught_up", "behind", "moving", "group"];
/// Maximum lag, in log entries, at which a replica counts as caught up, provided that the lag does not last. Even
/// healthy replicas appear to lag, because the hosts report their status at different moments while writes continue.
const MAX_CAUGHT_UP_LAG: u64 = 1_000;

/// Runs `conclave status`.
pub async fn print_status(arguments: StatusArgs) -> Result<()> {
    let client = start_operator_client(&arguments.operator)?;
    let table = table(&client).await?;
    let hosts = client.meta_client();
    client.shutdown().await;
    if arguments.moves {
        return moves::print_moves(&hosts, &table, arguments.output).await;
    }
    if arguments.groups {
        return groups::print_groups(&hosts, &table, arguments.output).await;
    }
    let nodes: Vec<&Node> = table.nodes_not_removed().collect();
    let ask = |node| reports::ask(&hosts, node);
    if arguments.shards {
        let reports = reports::collect(&nodes, ask, |reports| small_lags_have_ended(&table, reports)).await;
        let record = |(id, _)| shard(&table, id, &reports.last, highest_applied_index(id, &reports.first));
        return print::records(arguments.output, &SHARD_COLUMNS, &table.shards().map(record).collect::<Vec<_>>());
    }
    let reports = reports::collect(&nodes, ask, state::is_settled).await;
    print::text(&rendered_hosts(&table, &reports.last, arguments.output)?)?;
    if matches!(arguments.output, Output::Table) {
        reports.last.iter().filter_map(slow_peers::notice).for_each(|notice| eprintln!("{notice}"));
        let answers = answers(&table, &reports.last);
        if let Some(outage) = conclave_cluster::repair::outage(&table, &answers) {
            eprintln!("notice: {outage}");
        }
        let health = Health::new(&table, &answers);
        disks::print_notices(&table, &shortages(&health));
        if let Some(advice) = regrouping_advice(&health) {
            eprintln!("notice: {advice}");
        }
        for (kid, project) in table.token_keys.values().map(|key| (&key.kid, &key.project)) {
            eprintln!(
                "notice: older data folders and backups hold the secret of the built-in key: once its tokens are \
                 replaced, run `conclave keys revoke {kid} --project {project}`"
            );
        }
        webhooks::report_those_without_maker(&hosts, &table, &reports.last).await;
        if are_effects_held(&reports.last) {
            eprintln!("notice: effects are held: webhooks, mail and services wait for `conclave backup allow-effects`");
        }
    }
    Ok(())
}

/// `asked` must have one report for each node of `table.nodes_not_removed()`, in the same order.
fn answers(table: &ClusterTable, asked: &[HostReport]) -> balance::Reports {
    let all = table.nodes_not_removed().zip(asked);
    all.filter_map(|(node, report)| Some((node.node, report.status.as_ref().ok()?.clone()))).collect()
}

/// True if no replica is behind merely because it lacks entries that another one had applied in the first reports.
fn small_lags_have_ended(table: &ClusterTable, reports: &Reports) -> bool {
    table.shards().all(|(id, _)| {
        let record = |required_index| shard(table, id, &reports.last, required_index);
        record(highest_applied_index(id, &reports.first)) == record(0)
    })
}

fn are_effects_held(asked: &[HostReport]) -> bool {
    asked.iter().flat_map(|report| &report.status).any(|status| status.effects_held)
}

fn highest_applied_index(id: ShardId, asked: &[HostReport]) -> u64 {
    replicas(id, asked).iter().filter_map(|(_, replica)| replica.applied_index).max().unwrap_or_default()
}

/// Renders one output record per host. `asked` must have one report for each node of `table.nodes_not_removed()`, in
/// the same order.
fn rendered_hosts(table: &ClusterTable, asked: &[HostReport], output: Output) -> Result<String> {
    let columns = match output {
        Output::Table => HOST_COLUMNS.to_vec(),
        Output::Json => [HOST_COLUMNS.as_slice(), &HOST_JSON_KEYS].concat(),
    };
    let shortages = shortages(&Health::new(table, &answers(table, asked)));
    let record = |(node, report): (&Node, &HostReport)| {
        let more = [
            json!(zone(node)),
            json!(membership(table, node)),
            json!(node.node.to_string()),
            json!(slow_peers::of(report)),
            json!(are_effects_held(asked)),
            json!(shortages.get(&node.node).map(|shortage| format!("the disk {shortage}"))),
        ];
        host(report, asked).into_iter().chain(more).take(columns.len()).collect()
    };
    print::rendered(output, &columns, &table.nodes_not_removed().zip(asked).map(record).collect::<Vec<_>>())
}

fn host(asked: &HostReport, all: &[HostReport]) -> Vec<Value> {
    let status = match &asked.status {
        Ok(status) => status,
        Err(reason) => {
            let unknown = vec![Value::Null; HOST_COLUMNS.len() - 2];
            return [vec![json!(asked.address)], unknown, vec![json!(format!("no answer: {reason}"))]].concat();
        }
    };
    let leading = status.shards.iter().filter(|replica| replica.leading).count();
    let stopped = status.shards.iter().filter(|replica| replica.stopped_reason.is_some()).count();
    vec![
        json!(asked.address),
        json!(status.store),
        json!(status.shards.len()),
        json!(leading),
        json!(role_in_metadata_group(status.metadata.as_ref())),
        json!(stopped),
        json!(state::describe(status, all) + &refused_projects(status.large_projects.as_ref())),
    ]
}

/// Returns the end of the state of a host whose filling disk refuses projects.
fn refused_projects(large: Option<&conclave_proto::internal::v1::LargeProjects>) -> String {
    let names = large.map(|large| Vec::from_iter(large.stored_bytes.keys().cloned()).join(", "));
    names.map(|names| format!("; its disk is filling, and refuses new data of projects: {names}")).unwrap_or_default()
}

/// Returns a host's role in the metadata group.
fn role_in_metadata_group(replica: Option<&ShardStatus>) -> Option<&'static str> {
    let replica = replica?;
    Some(match (replica.stopped_reason.is_some(), replica.leading) {
        (true, _) => "stopped",
        (false, true) => "leads",
        (false, false) if replica.voters.contains(&replica.replica_id) => "votes",
        (false, false) => "learns",
    })
}

/// Returns the reported replicas of a shard, each with its host's address.
fn replicas(id: ShardId, asked: &[HostReport]) -> Vec<(&str, &ShardStatus)> {
    asked
        .iter()
        .filter_map(|asked| {
            let status = asked.status.as_ref().ok()?;
            let replica = status.shards.iter().find(|replica| replica.shard == u32::from(id.0))?;
            Some((asked.address.as_str(), replica))
        })
        .collect()
}

fn shard(table: &ClusterTable, id: ShardId, asked: &[HostReport], required_index: u64) -> Vec<Value> {
    let replicas = replicas(id, asked);
    // If two replicas claim to be leader, choose the replica with the higher term. The replica with the lower term has
    // not yet learned of the newer election.
    let leader = replicas.iter().filter(|(_, replica)| replica.leading).max_by_key(|(_, replica)| replica.term);
    let stopped: Vec<&str> =
        replicas.iter().filter(|(_, replica)| replica.stopped_reason.is_some()).map(|(address, _)| *address).collect();
    let members: Vec<(ReplicaId, &str)> =
        table.members(table.group_of(id)).map(|(listed, node)| (listed.replica, node.address.as_str())).collect();
    let behind_of = |members| behind(members, &replicas, leader.map(|(_, replica)| *replica), required_index);
    let running = table.moves.running.get(&table.group_of(id));
    let address = |node| table.node(node).map(|node| node.address.as_str());
    let from = running.and_then(|running| running.from).and_then(|from| Some((from.replica, address(from.node)?)));
    let to = running.and_then(|running| address(running.to?));
    let mut behind = behind_of(&members);
    // During a move, the new replica is expected to lag. Do not list it as behind as long as the old replica still
    // votes and has caught up.
    if from.is_some() && behind_of(from.as_slice()).is_empty() {
        behind.retain(|host| Some(*host) != to);
    }
    let moving = running.map(|_| format!("{}->{}", from.map_or("", |(_, host)| host), to.unwrap_or_default()));
    vec![
        json!(id.0),
        json!(table.shard(id).map(|shard| shard.epoch.0)),
        json!(leader.map(|(address, _)| address)),
        json!(leader.map(|(_, replica)| replica.voters.len())),
        json!(leader.map(|(_, replica)| replica.learners.len())),
        json!(Some(stopped.join(",")).filter(|stopped| !stopped.is_empty())),
        json!(members.len() - behind.len()),
        json!(Some(behind.join(",")).filter(|behind| !behind.is_empty())),
        json!(moving),
        json!(table.group_of(id).public_number()),
    ]
}

/// Returns the addresses of the hosts whose replica of a shard is behind. A replica counts as behind in any of these
/// cases:
///
/// - It is unreachable, missing or stopped.
/// - It is not a voter.
/// - It lags more than [`MAX_CAUGHT_UP_LAG`] entries behind the leader.
/// - It has not applied the entry at `required_index`, which another replica had applied when the command began.
fn behind<'a>(
    members: &[(ReplicaId, &'a str)],
    replicas: &[(&str, &ShardStatus)],
    leader: Option<&ShardStatus>,
    required_index: u64,
) -> Vec<&'a str> {
    // If the shard has no leader, measure each replica's lag against the replica with the highest applied index.
    let furthest = || replicas.iter().map(|(_, replica)| *replica).max_by_key(|replica| replica.applied_index);
    let reference = leader.or_else(furthest);
    let has_caught_up = |id: ReplicaId, address: &str| {
        let answer = replicas.iter().find(|(host, replica)| *host == address && replica.replica_id == id.0);
        answer.zip(reference).is_some_and(|((_, replica), reference)| {
            let applied = replica.applied_index.unwrap_or_default();
            replica.stopped_reason.is_none()
                && reference.voters.contains(&id.0)
                && applied >= required_index
                && applied + MAX_CAUGHT_UP_LAG >= reference.applied_index.unwrap_or_default()
        })
    };
    members.iter().filter(|(id, address)| !has_caught_up(*id, address)).map(|(_, address)| *address).collect()
}

#[cfg(test)]
mod tests {
    use conclave_cluster::{Move, NodeState, TableRevision};
    use conclave_proto::internal::v1::GetHostStatusResponse;

    use super::*;
    use crate::verbs::node::tests::{cluster_table_with_hosts, id, replica_on_node};

    fn silent(address: &str) -> HostReport {
        HostReport { address: address.to_owned(), status: Err("refused".into()) }
    }

    #[test]
    fn host_list_omits_removed_hosts_and_shows_the_membership_field_only_in_json() {
        let mut table = cluster_table_with_hosts(&["a:1", "b:1", "c:1"]);
        table.nodes.get_mut(&id(1)).unwrap().state = NodeState::Gone;
        table.moves.lost.insert(id(3));
        let rendered = |output| rendered_hosts(&table, &[silent("b:1"), silent("c:1")], output).unwrap();
        let records: Vec<Value> = serde_json::from_str(&rendered(Output::Json)).unwrap();
        let values = ["host", "zone", "membership", "node"].map(|key| &records[1][key]);
        assert_eq!((records.len(), json!(values)), (2, json!(["c:1", null, "lost", id(3).to_string()])));
        let text = rendered(Output::Table);
        assert!(text.lines().next().unwrap().ends_with("STATE") && text.ends_with("no answer: refused\n"), "{text}");
    }

    #[test]
    fn status_shows_a_moves_new_replica_as_behind_only_if_the_old_replica_does_not_answer() {
        let mut table = cluster_table_with_hosts(&["a:1", "b:1", "c:1", "d:1"]);
        let running = Move { from: Some(replica_on_node(4)), to: Some(id(3)), began: TableRevision(1) };
        table.moves.running.insert(ShardId(0).single_group(), running);
        let report = |replica_id, address: &str| {
            let (voters, learners) = (vec![1, 2, 4], vec![3]);
            let shard = ShardStatus { replica_id, leading: replica_id == 1, voters, learners, ..Default::default() };
            let status = GetHostStatusResponse { shards: vec![shard], ..Default::default() };
            HostReport { address: address.to_owned(), status: Ok(status) }
        };
        let last_columns = |leaving| {
            let asked = [report(1, "a:1"), report(2, "b:1"), report(3, "c:1"), leaving];
            json!(shard(&table, ShardId(0), &asked, 0)[6..9])
        };
        assert_eq!(last_columns(report(4, "d:1")), json!([3, null, "d:1->c:1"]));
        assert_eq!(last_columns(silent("d:1")), json!([2, "c:1", "d:1->c:1"]));
    }

    #[test]
    fn small_lag_counts_as_behind_only_if_it_lasts() {
        let hosts = ["a:1", "b:1", "c:1"];
        let table = cluster_table_with_hosts(&hosts);
        let round = |applied: [u64; 3]| -> Vec<HostReport> {
            let report = |((replica_id, address), applied): ((u64, &str), u64)| {
                let replica = ShardStatus {
                    replica_id,
                    leading: replica_id == 1,
                    applied_index: Some(applied),
                    voters: vec![1, 2, 3],
                    ..Default::default()
                };
                let status = GetHostStatusResponse { shards: vec![replica], ..Default::default() };
                HostReport { address: address.to_owned(), status: Ok(status) }
            };
            (1..).zip(hosts).zip(applied).map(report).collect()
        };
        for (last, behind) in
            [([50, 50, 50], None), ([90, 70, 60], None), ([50, 50, 40], Some("c:1")), ([90, 49, 45], Some("b:1,c:1"))]
        {
            let reports = Reports { first: round([50, 49, 40]), last: round(last) };
            let record = shard(&table, ShardId(0), &reports.last, highest_applied_index(ShardId(0), &reports.first));
            assert_eq!(record[7], json!(behind), "{last:?}");
            assert_eq!(small_lags_have_ended(&table, &reports), behind.is_none(), "{last:?}");
        }
    }

    #[test]
    fn host_row_shows_stopped_replicas_or_why_the_host_is_unreachable() {
        let replica = |shard, leading, reason: Option<&str>| ShardStatus {
            shard,
            leading,
            stopped_reason: reason.map(str::to_owned),
            ..ShardStatus::default()
        };
        let shards = vec![replica(0, true, None), replica(5, false, Some("it broke"))];
        let metadata = Some(ShardStatus { replica_id: 7, voters: vec![1, 2], ..ShardStatus::default() });
        let status = GetHostStatusResponse { shards, store: 2, metadata, ..GetHostStatusResponse::default() };
        let well = host(&HostReport { address: "a:1".into(), status: Ok(status) }, &[]);
        assert_eq!(
            well,
            [json!("a:1"), json!(2), json!(2), json!(1), json!("learns"), json!(1), json!("shard 5: it broke")]
        );
        let silent = host(&HostReport { address: "b:1".into(), status: Err("refused".into()) }, &[]);
        assert_eq!(silent.len(), HOST_COLUMNS.len());
        assert_eq!(silent[6], json!("no answer: refused"));
    }

    #[test]
    fn replica_counts_as_behind_unless_it_is_reachable_and_a_voter_and_caught_up() {
        let replica = |replica_id, applied| ShardStatus {
            replica_id,
            applied_index: Some(applied),
            voters: vec![1, 2, 3],
            ..ShardStatus::default()
        };
        let leader = ShardStatus { leading: true, ..replica(1, 90_000) };
        let members = [(ReplicaId(1), "a:1"), (ReplicaId(2), "b:1"), (ReplicaId(3), "c:1")];
        let hosts_behind = |members: &[(ReplicaId, &'static str)], third: &ShardStatus| {
            let second = replica(2, 90_000 - MAX_CAUGHT_UP_LAG);
            behind(members, &[("a:1", &leader), ("b:1", &second), ("c:1", third)], Some(&leader), 0)
        };
        assert!(hosts_behind(&members, &replica(3, 90_000)).is_empty());
        assert_eq!(hosts_behind(&members, &replica(3, 10)), ["c:1"], "it lacks entries");
        let stopped = ShardStatus { stopped_reason: Some("it broke".into()), ..replica(3, 90_000) };
        assert_eq!(hosts_behind(&members, &stopped), ["c:1"]);
        let rebuilt = [members[0], members[1], (ReplicaId(9), "c:1")];
        assert_eq!(hosts_behind(&rebuilt, &replica(9, 90_000)), ["c:1"], "the lost replica has the vote still");

        let second = replica(2, 89_000);
        assert_eq!(behind(&members, &[("b:1", &second)], None, 0), ["a:1", "c:1"], "two hosts are silent");
        assert_eq!(behind(&members, &[], None, 0), ["a:1", "b:1", "c:1"]);
    }
}
