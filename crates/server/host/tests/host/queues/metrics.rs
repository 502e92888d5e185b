//! Tests the queue metrics on the Prometheus endpoint.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;
use crate::calls::{AckResult, refusal};
use crate::commits::requests;
use crate::state::start_host_with_lab_room;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Fetches the first host's metrics, as Prometheus does.
async fn page(cluster: &Cluster) -> String {
    let mut stream = TcpStream::connect(cluster.address(0)).await.unwrap();
    stream.write_all(b"GET /metrics HTTP/1.1\r\nhost: host\r\nconnection: close\r\n\r\n").await.unwrap();
    let mut page = String::new();
    timeout(PATIENCE, stream.read_to_string(&mut page)).await.expect("the host is silent").unwrap();
    page
}

/// Returns a metric's value for each shard.
fn figures(page: &str, name: &str) -> Vec<u64> {
    let marks = [0, 1].map(|shard| format!("conclave_queue_{name}{{shard=\"{shard}\"}} "));
    let figure = |mark: &String| page.lines().find_map(|line| line.strip_prefix(mark.as_str()));
    marks.iter().map(|mark| figure(mark).unwrap_or_else(|| panic!("no {mark}in {page}")).parse().unwrap()).collect()
}

/// Polls the metrics until the gauges `receivers_waiting`, `receivers_full` and `delivery_streams` equal `gauges`.
/// Returns the text of the matching metrics page.
async fn wait_for_gauge_values(cluster: &Cluster, shard: usize, gauges: [u64; 3]) -> String {
    let looks = async {
        loop {
            let page = page(cluster).await;
            let names = ["receivers_waiting", "receivers_full", "delivery_streams"];
            if names.map(|name| figures(&page, name)[shard]) == gauges {
                return page;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    timeout(PATIENCE, looks).await.expect("the gauges never came to this")
}

#[tokio::test]
async fn queue_metrics_count_sends_deliveries_acks_and_nacks() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let shard = usize::from(cluster.shard_of("lab").0);
    let known = |body| v1::NewItem { message_id: "known".into(), ..item(body) };
    ada.send(batch(JOBS, vec![item("a"), item("b"), item("c"), item("d"), known("e"), known("e again")]))
        .await
        .unwrap();
    let leased = ada.receive(receive_request_with_max_items(JOBS, 4)).await.unwrap();
    ada.ack_all(&leased[..2]).await;
    assert_eq!(ada.ack(JOBS, &[id(&leased[0])]).await.unwrap(), [AckResult::AlreadyAcked], "counts once");
    ada.nack(nack(&leased[2..3])).await.unwrap();
    ada.nack(reject(&leased[3..], "no use")).await.unwrap();
    let taken = ada
        .receive(v1::ReceiveItemsRequest { take: true, lease: None, ..receive_request_with_max_items(JOBS, 1) })
        .await
        .unwrap();
    assert_eq!(taken.len(), 1);
    // A refused send changes no metric.
    refusal(ada.send(batch("rooms/lab/queues/jobs", Vec::new())).await);

    // Start a consumer that may hold one delivery. It gets the remaining item and then counts as full. Also start a
    // receive that waits on the empty queue `OTHER`.
    let mut consuming = ada.consume(consume("worker", 1)).await.unwrap();
    assert_eq!(consuming.next().await.len(), 1);
    let waits = ada.clone();
    let waits = tokio::spawn(async move { waits.receive(receive_request(OTHER, LONG, LEASE)).await });
    let page = wait_for_gauge_values(&cluster, shard, [1, 1, 1]).await;
    let counters = ["sent", "delivered", "acked", "given_back", "rejected"].map(|what| {
        let figures = figures(&page, &format!("items_{what}_total"));
        assert_eq!(figures[1 - shard], 0, "nothing happens in the other shard");
        figures[shard]
    });
    assert_eq!(counters, [5, 6, 3, 1, 1], "{page}");
    let ended =
        ["leases_ended", "items_expired", "items_dead"].map(|what| figures(&page, &format!("{what}_total"))[shard]);
    assert_eq!(ended, [0, 0, 1], "what was rejected is a dead letter");
    assert!(!page.contains("lab") && !page.contains("jobs"), "names of rooms and queues stay out: {page}");

    drop(consuming);
    ada.send(batch(OTHER, vec![item("at last")])).await.unwrap();
    assert_eq!(waits.await.unwrap().unwrap().len(), 1);
    let page = wait_for_gauge_values(&cluster, shard, [0, 0, 0]).await;
    assert_eq!(["sent", "delivered"].map(|what| figures(&page, &format!("items_{what}_total"))[shard]), [6, 7]);
}

#[tokio::test]
async fn queue_metrics_count_the_sends_acks_and_nacks_of_a_commit_unless_it_is_refused() {
    let (cluster, ada) = start_host_with_lab_room().await;
    ada.send(batch(JOBS, vec![item("a"), item("b"), item("c")])).await.unwrap();
    let leased: Vec<_> = ada.receive(receive_request_with_max_items(JOBS, 3)).await.unwrap().iter().map(id).collect();
    let writes = [
        requests::send(OTHER, &["d", "e", "f", "g"]),
        requests::ack(JOBS, &leased[..2]),
        requests::nack(JOBS, &leased[2..]),
    ];
    ada.commit(requests::commit(writes.clone())).await.unwrap();
    // Repeat the commit. It now fails at its ack write, so its send is undone and must not be counted.
    assert_eq!(refusal(ada.commit(requests::commit(writes)).await), v1::ErrorReason::ConditionFailed);

    let (page, shard) = (page(&cluster).await, usize::from(cluster.shard_of("lab").0));
    let counters = ["sent", "acked", "given_back"].map(|what| figures(&page, &format!("items_{what}_total"))[shard]);
    assert_eq!(counters, [7, 2, 1], "{page}");
}
