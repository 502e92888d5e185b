//! Connects a command to a cluster, through a gateway in the command's process.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_cluster::{ClusterTable, MetaClient};
use conclave_edge::{Edge, Limits};
use conclave_gateway::GatewayOptions;
use conclave_network::Incoming;
use conclave_objects::Objects;
use futures::{StreamExt, stream};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::config::{Address, EdgesConfig};
use crate::flags::OperatorFlags;
use crate::roles::assembly::{Assembly, Parts};

/// A new pod may reach the hosts only after some seconds.
const ANSWER_WITHIN: Duration = Duration::from_secs(20);

pub struct Connection {
    pub client: MetaClient,
    pub table: Arc<ClusterTable>,
    pub tables: conclave_cluster::TableWatch,
    pub edge: Edge,
    _stops_gateway: DropGuard,
}

impl Connection {
    pub async fn open(flags: &OperatorFlags, objects: Option<Objects>) -> Result<Connection> {
        Connection::to(flags.hosts()?.iter().map(Address::to_string).collect(), flags.meta_client()?, objects).await
    }

    pub async fn to(hosts: Vec<String>, client: MetaClient, objects: Option<Objects>) -> Result<Connection> {
        let stop = CancellationToken::new();
        let options = GatewayOptions { network: client.network().clone(), objects, ..GatewayOptions::default() };
        let token = client.cluster_token().clone();
        let assembly = Assembly::new(Parts::new(hosts, token, options), &EdgesConfig::defaults()?, stop.clone())?;
        let edge = Edge::new("backup", assembly.environment.clone(), Limits::default());
        let mut tables = assembly.table.table();
        tokio::spawn(Box::pin(assembly.serve(Incoming::Other(stream::pending().boxed()), stop.clone())));
        let found = tokio::time::timeout(ANSWER_WITHIN, tables.wait_for(Option::is_some)).await;
        let table = found.ok().and_then(|table| table.ok()?.clone());
        let table = table.context("no host answered: check --hosts and the cluster token with `conclave status`")?;
        Ok(Connection { client, table, tables, edge, _stops_gateway: stop.drop_guard() })
    }
}
