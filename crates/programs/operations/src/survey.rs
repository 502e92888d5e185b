//! Asks every host for its status and its load. No call needs a leader.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_cluster::balance::Reports;
use conclave_cluster::{ClusterTable, MetaClient, Node};
use conclave_proto::internal::v1::admin_service_client::AdminServiceClient;
use conclave_proto::internal::v1::{
    ExchangeLoadRequest, ExchangeLoadResponse, GetHostStatusRequest, GetHostStatusResponse,
};
use conclave_proto::v1::ClusterGateway;
use conclave_types::NodeUuid;
use futures::future::{join, join_all};
use tokio::time::timeout;

/// Time after which a host counts as down. A hanging host delays each status by this much.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// A gateway counts as silent when it has missed three reports.
const SILENT_AFTER_MS: u64 = 45_000;

#[derive(Default)]
pub struct Survey {
    pub time_ms: u64,
    pub reports: Reports,
    /// Lacks the hosts that did not report their load.
    pub loads: BTreeMap<NodeUuid, ExchangeLoadResponse>,
    pub failures: BTreeMap<NodeUuid, String>,
}

impl Survey {
    pub async fn take(client: &MetaClient, table: &ClusterTable, own: &ClusterGateway, time_ms: u64) -> Survey {
        let mut survey = Survey { time_ms, ..Survey::default() };
        let nodes: Vec<&Node> = table.nodes_not_removed().collect();
        let calls: Vec<_> = nodes.iter().map(|node| timeout(ANSWER_WITHIN, ask(client, node, own))).collect();
        let answers = join_all(calls).await;
        for (node, answer) in nodes.into_iter().zip(answers) {
            match answer.unwrap_or_else(|_| Err(format!("no answer in {ANSWER_WITHIN:?}"))) {
                Ok((status, load)) => {
                    survey.reports.insert(node.node, status);
                    survey.loads.extend(load.map(|load| (node.node, load)));
                }
                Err(reason) => drop(survey.failures.insert(node.node, reason)),
            }
        }
        survey
    }

    /// Returns the newest report of each gateway.
    pub fn gateways(&self, own: ClusterGateway) -> Vec<ClusterGateway> {
        let mut heard: Vec<_> = self.loads.values().flat_map(|load| &load.gateways).collect();
        heard.sort_by_key(|heard| heard.age_ms);
        let mut newest = BTreeMap::from([(own.name.clone(), ClusterGateway { answering: true, ..own })]);
        for heard in heard {
            let gateway = heard.gateway.clone().unwrap_or_default();
            let silent = heard.age_ms > SILENT_AFTER_MS;
            newest.entry(gateway.name.clone()).or_insert(ClusterGateway { silent, ..gateway });
        }
        newest.into_values().collect()
    }
}

async fn ask(
    client: &MetaClient,
    node: &Node,
    own: &ClusterGateway,
) -> Result<(GetHostStatusResponse, Option<ExchangeLoadResponse>), String> {
    let channel = client.connect(&node.address).await.map_err(|error| error.to_string())?;
    let mut for_status = AdminServiceClient::new(channel.clone());
    let mut for_load = AdminServiceClient::new(channel);
    let (status, load) = join(
        for_status.get_host_status(client.request(GetHostStatusRequest {}, None)),
        for_load.exchange_load(client.request(ExchangeLoadRequest { gateway: Some(own.clone()) }, None)),
    )
    .await;
    let status = status.map_err(|status| status.message().to_owned())?.into_inner();
    if status.node_uuid != node.node.0[..] {
        return Err("another node runs at this address".into());
    }
    Ok((status, load.ok().map(|load| load.into_inner())))
}
