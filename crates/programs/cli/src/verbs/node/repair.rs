//! Removes hosts without which a group has no majority: says what may be lost, and with consent gives them up.

use anyhow::{Result, bail, ensure};
use conclave_cluster::repair::{self, Consent, Plan, Survey};
use conclave_cluster::{ClusterTable, Node};
use conclave_types::{Clock, NodeUuid};

use crate::flags::LossFlags;
use crate::system_clock::SystemClock;
use crate::verbs::operator::OperatorClient;

/// True if the replicas of `nodes` cannot move away. Hosts that all answer are drained, unless the operator insists.
pub fn is_needed(survey: &Survey, nodes: &[&Node], losses: LossFlags) -> bool {
    repair::outage(&survey.table, &survey.reports).is_some()
        && (losses.accept_data_loss || nodes.iter().any(|node| !survey.reports.contains_key(&node.node)))
}

pub async fn give_up(client: &OperatorClient, survey: &Survey, nodes: &[&Node], losses: LossFlags) -> Result<()> {
    let lost = nodes.iter().map(|node| node.node).collect();
    let plan = survey.plan(&lost)?;
    eprintln!("{}", describe(&survey.table, &plan));
    check_consent(&plan, losses)?;
    let consent =
        Consent { lost, accepts_missing_shards: losses.accept_missing_shards, now: SystemClock::new().wall() };
    let revision = repair::give_up(&client.meta_client(), &survey.table, &consent).await?;
    for node in nodes {
        eprintln!("{} was given up; it can join again only with an empty data folder", node.address);
    }
    eprintln!("waiting until the groups serve; `conclave status` shows a replica that cannot be opened");
    let serves = |table: &ClusterTable| {
        table.revision >= revision && table.placements().all(|(_, placement)| placement.heir().is_none())
    };
    ensure!(client.table().wait_for(|table| table.as_deref().is_some_and(serves)).await.is_ok(), "the table went away");
    eprintln!(
        "all groups serve; keep the hosts running until `conclave status --moves` is empty, and replace the lost"
    );
    Ok(())
}

fn check_consent(plan: &Plan, losses: LossFlags) -> Result<()> {
    let switches = match (losses.accept_data_loss, plan.missing.is_empty() || losses.accept_missing_shards) {
        (true, true) => return Ok(()),
        (false, true) => "--accept-data-loss",
        (true, false) => "--accept-missing-shards",
        (false, false) => "--accept-data-loss and --accept-missing-shards",
    };
    bail!("nothing was changed: bring the hosts back, which loses nothing, or stop them for good and add {switches}")
}

fn describe(table: &ClusterTable, plan: &Plan) -> String {
    let address = |node: &NodeUuid| table.node(*node).map_or("another host", |node| node.address.as_str());
    let mut lines = vec!["Without these hosts, some groups have no majority. Giving the hosts up may lose:".to_owned()];
    for (group, shards) in &plan.continued {
        let (heir, count, all) = (address(&plan.command.heirs[group]), shards.len(), table.shard_count());
        lines.push(format!(
            "- in {group} ({count} of {all} shards), any write that {heir} lacks, even an acknowledged one"
        ));
    }
    if let Some(heir) = &plan.metadata_heir {
        lines.push(format!(
            "- in the metadata group, which continues on {}, recent changes of projects and keys: revoked credentials \
             may work again, so repeat recent revocations",
            address(heir)
        ));
    }
    if !plan.missing.is_empty() {
        let shards: Vec<String> = plan.missing.iter().map(|shard| shard.0.to_string()).collect();
        lines.push(format!("- ALL ROOMS of the shards that have no other replica: {}", shards.join(", ")));
    }
    lines.join("\n")
}
