//! Tests the limits of a pool, and the turns of its groups.

use tokio::time::Instant;

use super::*;

/// Returns the name that the libraries derive from an id such as `big/7`, with other digits.
fn grouped(group: &str, number: usize) -> String {
    format!("{group}0z0{:024x}{number:024x}", 0)
}

async fn start_with(settings: Value) -> Result<(TestCluster, Client)> {
    let cluster = TestCluster::start().await?;
    configure(&cluster, settings).await?;
    let owner = cluster.owner(crate::PROJECT)?;
    Ok((cluster, owner))
}

async fn configure(cluster: &TestCluster, settings: Value) -> Result<()> {
    cluster.must("PATCH pools/q/settings", json!({"settings": settings})).await.map(drop)
}

/// Creates the rooms of a group, and sends items to each.
async fn fill(cluster: &TestCluster, group: &str, rooms: usize, items: usize) -> Result<()> {
    for room in (0..rooms).map(|number| grouped(group, number)) {
        send(&cluster.add_room(&room).await?, &room, items).await?;
    }
    Ok(())
}

fn groups(got: &[String]) -> Vec<&str> {
    got.iter().filter_map(|one| one.split("0z0").next()).collect()
}

#[tokio::test]
async fn groups_take_turns_at_a_busy_worker() -> Result<()> {
    assert_eq!(groups(&first_three_deliveries(json!({"maxAttempts": 3}), 1).await?), ["big", "big", "small"]);
    Ok(())
}

#[tokio::test]
async fn groups_take_turns_in_a_full_pool() -> Result<()> {
    assert_eq!(groups(&first_three_deliveries(json!({"concurrency": 1}), 9).await?), ["big", "big", "small"]);
    Ok(())
}

/// A small group sends its item while the first of a big group's 20 rooms is served.
async fn first_three_deliveries(settings: Value, window: u32) -> Result<Vec<String>> {
    let (cluster, owner) = start_with(settings).await?;
    fill(&cluster, "big", 20, 1).await?;
    let mut worker = Worker::start(&owner, "w", "", window).await?;
    let mut got = worker.got().await?;
    fill(&cluster, "small", 1, 1).await?;
    crate::run_for(MOMENT).await;
    for turn in 0..2 {
        ack(&owner, &got[turn]).await?;
        got.extend(worker.got().await?);
    }
    Ok(got)
}

#[tokio::test]
async fn concurrency_spans_workers_gateways_and_patterns() -> Result<()> {
    let (mut cluster, owner) = start_with(json!({"concurrency": 3})).await?;
    cluster.add_gateway().await?;
    fill(&cluster, "a", 4, 2).await?;
    fill(&cluster, "b", 1, 2).await?;
    let mut first = Worker::start(&owner, "first", "a*", 9).await?;
    let got = first.got().await?;
    assert_eq!(groups(&got), ["a"; 3]);
    drop(first);
    let other = cluster.gateways[1].client(&cluster.owner_token(crate::PROJECT)?)?;
    let mut second = Worker::start(&other, "second", "b*", 9).await?;
    assert!(second.got().await?.is_empty(), "the first worker may still run its jobs");
    ack(&owner, &got[0]).await?;
    assert_eq!(groups(&second.got().await?), ["b"]);
    assert_eq!(cluster.get("pools/q").await?["demand"], "9");
    Ok(())
}

#[tokio::test]
async fn full_group_holds_up_no_other_and_a_room_without_group_is_one() -> Result<()> {
    let (cluster, owner) = start_with(json!({"perGroup": 2})).await?;
    let mut worker = Worker::start(&owner, "w", "", 7).await?;
    fill(&cluster, "big", 20, 3).await?;
    let got = worker.got().await?;
    assert_eq!(groups(&got), ["big"; 2]);
    fill(&cluster, "small", 3, 1).await?;
    send(&cluster.add_room("lone").await?, "lone", 3).await?;
    assert_eq!(groups(&worker.got().await?), ["lone 1.1", "lone 2.1", "small", "small"]);
    ack(&owner, &got[0]).await?;
    assert_eq!(groups(&worker.got().await?), ["big"]);
    Ok(())
}

#[tokio::test]
async fn no_second_has_more_starts_than_the_rate() -> Result<()> {
    let (cluster, owner) = start_with(json!({"perSecond": 4})).await?;
    fill(&cluster, "a", 5, 4).await?;
    let (mut worker, mut times) = (Worker::start(&owner, "w", "", 99).await?, Vec::new());
    while times.len() < 20 {
        times.extend(worker.0.message().await?.unwrap().deliveries.iter().map(|_| Instant::now()));
    }
    let second = Duration::from_secs(1);
    assert!(times.windows(5).all(|five| (second..second + MOMENT).contains(&(five[4] - five[0]))), "{times:?}");
    Ok(())
}

#[tokio::test]
async fn every_end_of_a_lease_frees_its_place() -> Result<()> {
    let (cluster, owner) = start_with(json!({"concurrency": 1})).await?;
    let mut worker = Worker::start(&owner, "w", "", 9).await?;
    for room in ["a", "b", "c", "d", "e"] {
        send(&cluster.add_room(room).await?, room, 1).await?;
        crate::run_for(MOMENT).await;
    }
    assert_eq!(worker.got().await?, ["a 1.1"]);
    let id = DeliveryId { item: 1, attempt: 1 };
    let (parent, delay) = ("rooms/a/queues/q".into(), Some(duration_of_ms(3_600_000)));
    owner.call(NackDeliveriesRequest { parent, deliveries: vec![id], delay, ..Default::default() }).await?;
    assert_eq!(worker.got().await?, ["b 1.1"]);
    // The room `c` waits for a permit that it will not need.
    for room in ["c", "b"] {
        cluster.must(&format!("DELETE rooms/{room}"), Value::Null).await?;
    }
    assert_eq!(worker.got().await?, ["d 1.1"]);
    drop(worker);
    crate::advance(11 * MINUTE).await;
    let mut worker = Worker::start(&owner, "v", "e", 9).await?;
    assert_eq!(worker.got().await?, ["e 1.1"]);
    Ok(())
}

#[tokio::test]
async fn permit_that_a_full_worker_cannot_use_goes_to_another() -> Result<()> {
    let (cluster, owner) = start_with(json!({"concurrency": 2})).await?;
    let mut other = Worker::start(&owner, "other", "b*", 9).await?;
    fill(&cluster, "b", 1, 2).await?;
    let running = other.got().await?;
    let mut narrow = Worker::start(&owner, "narrow", "a*", 1).await?;
    fill(&cluster, "a", 3, 1).await?;
    crate::run_for(MOMENT).await;
    for one in &running {
        ack(&owner, one).await?;
    }
    send(&owner, &grouped("b", 0), 2).await?;
    assert_eq!([narrow.got().await?.len(), other.got().await?.len()], [1, 1]);
    Ok(())
}

#[tokio::test]
async fn running_worker_follows_changes_of_the_limits() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("a").await?;
    let mut worker = Worker::start(&owner, "w", "", 99).await?;
    send(&owner, "a", 2).await?;
    assert_eq!(worker.got().await?.len(), 2);
    configure(&cluster, json!({"concurrency": 3})).await?;
    crate::run_for(MOMENT).await;
    send(&owner, "a", 7).await?;
    assert_eq!(worker.got().await?, ["a 3.1"], "the leases from before the limit count");
    configure(&cluster, json!({"concurrency": 4})).await?;
    assert_eq!(worker.got().await?, ["a 4.1"]);
    cluster.must("DELETE pools/q/settings", Value::Null).await?;
    assert_eq!(worker.got().await?.len(), 5);
    Ok(())
}
