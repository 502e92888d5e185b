//! Implements the operator commands, which call hosts directly using the cluster token.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use conclave_cluster::table_client::ForeignHost;
use conclave_cluster::{ClusterTable, LeaderHints, MetaClient, MetaClientError, TableClient};
use futures::future::join_all;

use crate::config::Address;
use crate::flags::{LeaderArgs, OperatorFlags};

/// Timeout for responses from hosts.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// Time that a command waits for the cluster table before it checks whether a TLS problem causes the delay.
const DIAGNOSE_AFTER: Duration = Duration::from_millis(500);

/// Runs `conclave leader`.
#[expect(clippy::print_stdout, reason = "the address is what this command is for")]
pub async fn print_leader(leader: LeaderArgs) -> Result<()> {
    let client = start_operator_client(&leader.operator)?;
    let table = table(&client).await?;
    let slot = conclave_placement::slot(&leader.project, &leader.room);
    let shard = conclave_placement::shard_of(slot, table.shard_count());
    let mut leaders = client.leaders();
    let found = leaders.wait_for(|hints: &Arc<LeaderHints>| hints.get(shard).is_some());
    let hints = tokio::time::timeout(ANSWER_WITHIN, found).await.context("no host says that it leads this shard")??;
    let address = hints.get(shard).map(|hint| hint.address.clone()).unwrap_or_default();
    drop(hints);
    println!("{address}");
    client.shutdown().await;
    Ok(())
}

/// A client that streams the cluster table, together with the host addresses that the client was given at startup.
pub(super) struct OperatorClient {
    client: TableClient,
    hosts: Vec<String>,
}

impl Deref for OperatorClient {
    type Target = TableClient;

    fn deref(&self) -> &TableClient {
        &self.client
    }
}

impl OperatorClient {
    pub(super) fn start(flags: &OperatorFlags, meta_client: MetaClient) -> Result<OperatorClient> {
        let hosts: Vec<String> = flags.hosts()?.iter().map(Address::to_string).collect();
        Ok(OperatorClient { client: TableClient::start_with_meta_client(hosts.clone(), meta_client), hosts })
    }
}

pub(super) fn start_operator_client(flags: &OperatorFlags) -> Result<OperatorClient> {
    OperatorClient::start(flags, flags.meta_client()?)
}

/// Waits for the table of the cluster that most hosts belong to, and names the other hosts on standard error.
pub(super) async fn table(client: &OperatorClient) -> Result<Arc<ClusterTable>> {
    let foreign = tokio::select! {
        foreign = tokio::time::timeout(ANSWER_WITHIN, client.foreign_hosts()) => foreign,
        Some(failure) = diagnose(client) => bail!(failure),
    };
    for host in
        foreign.context("no host answered with the cluster's table: are the hosts running, and are --hosts and the cluster token right?")?
    {
        eprintln!("notice: {host}: {}", ForeignHost::REMEDY);
    }
    client.table().borrow().clone().context("the table went away")
}

/// Checks whether a TLS problem or an old release keeps the cluster table from arriving. The check is needed because the client that
/// fetches the table retries without reporting errors. Returns the error if all calls fail, and at least one for such a
/// reason. In that case, waiting longer for the table would not help.
async fn diagnose(client: &OperatorClient) -> Option<String> {
    tokio::time::sleep(DIAGNOSE_AFTER).await;
    let meta_client = client.meta_client();
    let answers = join_all(client.hosts.iter().map(|host| meta_client.check_release(host))).await;
    let failures: Option<Vec<_>> = answers.into_iter().map(Result::err).collect();
    let is_lasting = |failure: &&MetaClientError| {
        matches!(failure, MetaClientError::TooOld { .. }) || conclave_tls::is_tls_failure(&failure.to_string())
    };
    failures?.iter().find(is_lasting).map(ToString::to_string)
}
