//! Crash tests in which the leader is lost with requests in progress.

use std::time::Duration;

use anyhow::{Context, ensure};
use conclave_client::Session;
use conclave_proto::v1::{NewItem, ReceiveItemsRequest, SendItemsRequest};
use conclave_tests::faults::run_with_fault_injection;
use conclave_tests::promise;
use conclave_tests::receipts::Receipts;
use conclave_tests::site::{Layout, Wires};
use conclave_workload::patience::eventually;
use tokio::time::timeout;

use super::{ROOM, VICTIM, pause_leader_at_crash_point, plain};

/// The leader dies after a send is committed and applied, but before the sender gets the reply.
#[test]
fn a_send_retried_after_a_leader_crash_is_applied_once() {
    run_with_fault_injection(plain(), &[], async |site| {
        let receipts = Receipts::open(site.cluster(), ROOM).await?;
        let sending = pause_leader_at_crash_point(site, receipts, "applied:40").await?;
        site.kill_host(VICTIM)?;
        sending.progress(10).await?;
        site.start_without_crash_point(VICTIM)?;
        sending.take_back().await?.settle(&[]).await
    });
}

#[test]
fn a_delivery_lost_in_a_leader_crash_is_redelivered() {
    const LEASE_SECONDS: i64 = 2;
    run_with_fault_injection(plain(), &[], async |site| {
        let client = site.cluster().client_with_room("consumer", ROOM).await?;
        let queue = format!("rooms/{ROOM}/queues/leased");
        site.restart_with_crash_point(VICTIM, "lease-committed")?;
        site.make_leader(VICTIM, ROOM).await?;
        let items = vec![NewItem { body: "work".into(), ..Default::default() }];
        let request_id = "the only one".to_owned();
        client.send_items(SendItemsRequest { parent: queue.clone(), items, request_id, ..Default::default() }).await?;
        let seconds = |seconds| Some(prost_types::Duration { seconds, nanos: 0 });
        let (lease, wait) = (seconds(LEASE_SECONDS), seconds(30));
        let receive = ReceiveItemsRequest { parent: queue, max_items: 1, lease, wait, ..Default::default() };
        let receiving = tokio::spawn({
            let (client, receive) = (client.clone(), receive.clone());
            async move { client.receive_items(receive).await }
        });
        site.stopped(VICTIM).await?;
        site.kill_host(VICTIM)?;
        let lost = receiving.await?;
        ensure!(lost.is_err(), "the delivery came though its leader died: {lost:?}");
        site.start_without_crash_point(VICTIM)?;
        let again = eventually("a delivery", || async { Ok(client.receive_items(receive.clone()).await?) }).await?;
        let delivery = again.deliveries.first().and_then(|delivery| delivery.id);
        let attempt = delivery.context("the item was never delivered again")?.attempt;
        promise!(attempt == 2, "the item came by attempt {attempt}, and the first was committed");
        Ok(())
    });
}

/// The old leader is cut off from its peers, but the gateway still reaches it and sees no broken connection. The old
/// leader must therefore end the session's stream itself.
#[test]
fn leader_cut_off_from_its_peers_ends_client_streams() {
    /// Timeout for the send. The timeout allows for an election, and for the session to resume on the new leader.
    const ANSWERED_WITHIN: Duration = Duration::from_secs(10);
    let layout = Layout { wires: Wires::Namespaces, ..plain() };
    run_with_fault_injection(layout, &[], async |site| {
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        receipts.send(5).await?;
        let session = Session::open(receipts.client(), &format!("rooms/{ROOM}")).await?;
        let leader = site.cluster().leader_of(ROOM).await?;
        site.network()?.isolate_from_peers(leader)?;
        let items = vec![NewItem { body: "through the session".into(), ..Default::default() }];
        let parent = format!("rooms/{ROOM}/queues/other");
        let send = session.send_items(SendItemsRequest { parent, items, ..Default::default() });
        let sent = timeout(ANSWERED_WITHIN, send).await;
        promise!(matches!(sent, Ok(Ok(_))), "a session of a leader that was cut off got no answer: {sent:?}");
        ensure!(site.network()?.dropped(leader)? > 0, "nothing was cut off");
        // The others can elect a leader shortly before the old one gives up.
        let cluster = site.cluster();
        let ended = eventually("the end of the leadership", || async {
            ensure!(cluster.host_log(leader).contains("leadership ended"), "the host still leads");
            Ok(())
        });
        promise!(ended.await.is_ok(), "a leader without peers goes on leading");
        receipts.send(5).await?;
        site.heal()?;
        session.close().await;
        receipts.settle(&[]).await
    });
}
