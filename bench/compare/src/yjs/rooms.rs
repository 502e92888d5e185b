//! Compares typing in 1,000 rooms, each with one document, a writer and a reader. An update ends at the reader.

use anyhow::Result;
use conclave_bench::load::Tally;
use conclave_bench::report::Row;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use conclave_y_protocols::Dialect;
use tokio::sync::Mutex;

use super::client::{Address, Client};
use super::sites::{self, Kit, Site};
use super::update::{TYPED, typed};
use super::work::System;
use crate::rooms::{Caller, Load, Peer, ROOMS, compare, round, select};

const LOAD: Load = Load::spread("updates", Caller::Plain, Some(1.2));

pub async fn run(arguments: &[String]) -> Result<Vec<Row>> {
    let loads = select(&[LOAD], arguments)?;
    let kit = Kit::find()?;
    let theirs = async || {
        let server = sites::Peer::hocuspocus(&kit).await?;
        Ok(vec![type_in_all(LOAD, |room| server.address(&format!("r{room}"))).await?])
    };
    let ours = async |cluster: &Cluster, tenant: &Tenant, load| {
        let address = |room| Address {
            base: format!("ws://{}/yjs/r{room}", cluster.gateway_address()),
            document: "notes".into(),
            token: tenant.key.clone(),
            dialect: Dialect::YWebsocket,
        };
        type_in_all(load, address).await
    };
    let system = System::Hocuspocus;
    let peer = Peer { name: system.name(), version: system.version(&kit), fsync: system.fsync() };
    compare("document update to another client", peer, &loads, theirs, ours).await
}

async fn type_in_all(load: Load, address: impl Fn(usize) -> Address) -> Result<Tally> {
    let mut pairs = Vec::new();
    for address in (0..ROOMS).map(address) {
        pairs.push(Mutex::new((Client::open(&address).await?.into_writer(), Client::open(&address).await?)));
    }
    round(load, async |_, room| {
        let (writer, reader) = &mut *pairs[room].lock().await;
        let clock = reader.held().clock;
        writer.feed(&typed(clock / TYPED)).await?;
        writer.flush().await?;
        while reader.next().await?.clock == clock {}
        Ok(())
    })
    .await
}
