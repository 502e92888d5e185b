//! Compares unary puts into 1,000 rooms with puts under as many key prefixes of etcd.

use anyhow::Result;
use conclave_bench::report::Row;
use conclave_proto::v1::PutEntryRequest;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use futures::future::try_join_all;

use super::client::{Client, Site};
use super::etcd::{self, Etcd};
use super::work::next_value;
use crate::rooms::{CONNECTIONS, Peer, compare, round};

pub async fn run() -> Result<Vec<Row>> {
    let theirs = async || {
        let etcd = Etcd::start().await?;
        let clients = etcd.connect("rooms", CONNECTIONS).await?.clients;
        round(async |room| clients[room % CONNECTIONS].put(&format!("r{room}/key"), next_value()).await.map(drop)).await
    };
    let ours = async |cluster: &Cluster, tenant: &Tenant| {
        let clients = try_join_all((0..CONNECTIONS).map(|_| cluster.connect(&tenant.key))).await?;
        round(async |room| {
            let put =
                PutEntryRequest { name: format!("rooms/r{room}/state/key"), value: next_value(), ..Default::default() };
            Ok(clients[room % CONNECTIONS].put_entry(put).await.map(drop)?)
        })
        .await
    };
    compare("put", Peer { name: etcd::NAME, version: etcd::version()?, fsync: "majority" }, theirs, ours).await
}
