//! Implements `conclave cluster-token …`. Each change is one command of the metadata group, and can be repeated.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_cluster::access::is_revoked_or_expired;
use conclave_cluster::{ClusterTable, MetaCommand, TableRevision};
use conclave_proto::time::timestamp;
use conclave_types::{Clock, Timestamp};
use serde_json::json;

use super::access_output::{self, time};
use super::node::propose;
use super::operator::{OperatorClient, table};
use crate::flags::cluster_token::ClusterTokenCommand::{self, RevokeOld, Status, Switch};
use crate::flags::{OperatorFlags, Output};
use crate::system_clock::SystemClock;

/// Time in which a host must have learnt of a committed change.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(30);
const ASK_INTERVAL: Duration = Duration::from_millis(50);

pub async fn run(command: ClusterTokenCommand) -> Result<()> {
    let (Status(arguments) | Switch(arguments) | RevokeOld { arguments, .. }) = &command;
    let client = Box::pin(start_client(&arguments.operator)).await?;
    let before = table(&client).await?;
    let now = SystemClock::new().wall();
    let revision = match command {
        Status(_) => before.revision,
        Switch(_) => Box::pin(switch(&client, &before, now)).await?,
        RevokeOld { yes, .. } => {
            let first_valid = before.token_history.generation();
            ensure!(
                first_valid > 0,
                "the cluster still has its first token: run `conclave cluster-token switch` first"
            );
            ensure!(yes, "this ends all credentials from before the last switch: replace them, and then add --yes");
            Box::pin(propose(&client, &MetaCommand::RevokeGenerations { first_valid, now })).await?
        }
    };
    let mut tables = client.table();
    let arrived = tables.wait_for(|table| table.as_ref().is_some_and(|table| table.revision >= revision));
    let after =
        tokio::time::timeout(SPREAD_TIMEOUT, arrived).await.context("no host sends the changed table")??.clone();
    client.shutdown().await;
    print_status(arguments.output, &after.unwrap_or(before), now)
}

/// Starts a client with that form of the token, with or without invisible characters, that the cluster was founded
/// with. A switch stores the key of the client's form, and stored secrets open with no other.
async fn start_client(flags: &OperatorFlags) -> Result<OperatorClient> {
    let meta_client = flags.meta_client()?;
    if let [_, literal] = flags.token()?.forms().as_slice() {
        let alone = meta_client.with_token(literal.clone().with_next(None));
        for host in flags.hosts()? {
            if alone.host_status(&host.to_string()).await.is_ok() {
                return OperatorClient::start(flags, meta_client.with_token(literal.clone()));
            }
        }
    }
    OperatorClient::start(flags, meta_client)
}

async fn switch(client: &OperatorClient, table: &ClusterTable, now: Timestamp) -> Result<TableRevision> {
    let token = client.meta_client().cluster_token().clone();
    let missing = "give the new token with --next-token-file; it must differ from the cluster token";
    let (next, change) = token.next_token().zip(token.change(table, now)).context(missing)?;
    let with_next = client.meta_client().with_token(next);
    for node in table.nodes_not_removed() {
        let remedy = "nothing was changed: every host must run with the new token as cluster.next_token_file";
        with_next.host_status(&node.address).await.context(remedy)?;
    }
    let revision = propose(client, &MetaCommand::ChangeToken(Box::new(change))).await?;
    // A host opens its data folder with the new token only after it has seen the change.
    for node in table.nodes_not_removed() {
        let learnt = async {
            while !with_next.host_status(&node.address).await.is_ok_and(|status| status.table_revision >= revision.0) {
                tokio::time::sleep(ASK_INTERVAL).await;
            }
        };
        let late =
            || format!("the new token is in force, but {} does not know it yet: repeat the command", node.address);
        tokio::time::timeout(SPREAD_TIMEOUT, learnt).await.with_context(late)?;
    }
    eprintln!("The new token is in force. Now restart each node with it as the only token.");
    Ok(revision)
}

fn print_status(output: Output, table: &ClusterTable, now: Timestamp) -> Result<()> {
    let history = &table.token_history;
    let mut old_keys = BTreeSet::new();
    for project in &table.projects {
        let keys = &table.access.of(project).keys;
        let built_in = table.built_in_keys(project).filter(|key| !keys.contains_key(&key.kid));
        let valid = built_in.chain(keys.values().cloned()).filter(|key| !is_revoked_or_expired(key, now));
        let old = valid.filter(|key| key.token_generation < history.generation());
        old_keys.extend(old.map(|key| format!("{project}/{}", key.kid)));
    }
    let fields = [
        ("generation", json!(history.generation())),
        ("switch_time", time(history.changes.last().map(|change| timestamp(change.time)))),
        ("accepts_old_credentials", json!(history.first_valid_generation < history.generation())),
        ("old_keys", json!(old_keys)),
    ];
    access_output::fields(output, &fields)
}
