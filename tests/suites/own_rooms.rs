//! Lists and follows a user's rooms through two gateways, while each host is killed in turn.

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::*;
use conclave_tests::claims::within;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use conclave_workload::patience::{READY_WITHIN, eventually};
use tokio::time::timeout;
use tonic::Streaming;

/// The rooms `r1` and `r10` to `r19`, among 30.
const PREFIX: &str = "r1";

#[tokio::test]
async fn listing_and_watch_at_two_gateways_follow_the_activity_while_hosts_are_killed() -> Result<()> {
    within(Box::pin(async {
        let mut cluster = Cluster::start(3, 8).await?;
        let tenant = Tenant::create(&cluster, "shop", 30).await?;
        let gateway = cluster.start_extra_gateway()?;
        let order = RoomOrder::Activity.into();
        let request = WatchRoomsRequest { name_prefix: PREFIX.into(), order, ..Default::default() };
        let mut watch = eventually("the second gateway", async || {
            Ok(Client::connect(&gateway.address, &tenant.key).await?.stream(request.clone()).await?)
        })
        .await?;
        let listing = ListRoomsRequest { name_prefix: PREFIX.into(), order, page_size: 4, ..Default::default() };
        let list = async || Ok(tenant.client.list_all(listing.clone(), |page| page.rooms).await?);
        for host in 0..3 {
            let before = eventually("a listing", list).await?;
            cluster.kill_host(host)?;
            ensure!(eventually("a listing", list).await? == before, "the listing changed with its leaders");
            tenant.create_room(100 + host).await?;
            for room in 10..20 {
                eventually("a write", || tenant.probe(room)).await?;
            }
            let after = eventually("a listing", list).await?;
            let mut untouched = after[11..].iter().map(|room| room.name.as_str());
            ensure!(after.len() == 12 + host && untouched.any(|name| name == "rooms/r1"), "{after:?}");
            wait_for(&mut watch, &after).await.with_context(|| format!("the watch without host {host}"))?;
            cluster.start_host(host)?;
        }
        let delete = DeleteRoomsRequest { name_prefix: PREFIX.into(), ..Default::default() };
        eventually("the deletion", async || Ok(tenant.client.call(delete.clone()).await?)).await?;
        wait_for(&mut watch, &[]).await?;
        let left = tenant.client.list_all(ListRoomsRequest::default(), |page| page.rooms).await?;
        ensure!(left.len() == 19 && cluster.panics().is_empty(), "{left:?}, {:?}", cluster.panics());
        Ok(())
    }))
    .await
}

async fn wait_for(watch: &mut Streaming<WatchRoomsResponse>, rooms: &[Room]) -> Result<()> {
    while timeout(READY_WITHIN, watch.message()).await??.context("the end of the stream")?.rooms != rooms {}
    Ok(())
}
