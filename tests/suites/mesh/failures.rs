//! Tests what happens when a gateway is killed or stopped while it serves agents.

use anyhow::{Result, ensure};
use conclave_tests::claims::within;
use conclave_tests::cluster::binary;
use conclave_tests::mesh::{Window, wait_until_gateway_lists_meshworks};
use conclave_workload::patience::eventually;
use serde_json::json;
use tokio::sync::watch;

use crate::mesh::fixture::{Fixture, PendingWaitCall, expect_messages, history, send, texts};

const KILLS: usize = 4;
const MESSAGES_PER_KILL: usize = 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_is_lost_or_repeated_when_a_gateway_is_killed_or_stopped() -> Result<()> {
    let mut fixture = Fixture::start().await?;
    let stopped = within(Box::pin(pending_wait_calls_return_at_once_when_the_gateway_stops(&mut fixture))).await;
    let killed = within(Box::pin(linked_meshwork_receives_each_message_once_and_in_order_despite_gateway_restarts(
        &mut fixture,
    )))
    .await;
    fixture.finish([("a stopped gateway", stopped), ("a killed gateway", killed)])
}

async fn pending_wait_calls_return_at_once_when_the_gateway_stops(fixture: &mut Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("stopping", ["alice", "bob"]).await?;
    let wait = PendingWaitCall::begin(&bob).await?;
    let binary = binary()?;
    let (answer, restarted) = tokio::join!(wait.answer(), fixture.cluster.restart_gateway_with_binary(&binary));
    restarted?;
    wait_until_gateway_lists_meshworks(&fixture.cluster.address(), &fixture.key).await?;
    let answer = answer?;
    ensure!(answer["timed_out"] == true, "{answer}");
    send(&fixture.copy_using_second_gateway(&alice), "bob", "go on").await?;
    expect_messages(&fixture.copy_using_second_gateway(&bob), &["go on"]).await
}

async fn linked_meshwork_receives_each_message_once_and_in_order_despite_gateway_restarts(
    fixture: &mut Fixture,
) -> Result<()> {
    let [alice] = fixture.team("near", ["alice"]).await?;
    let [bob] = fixture.team("far", ["bob"]).await?;
    alice.call("link", json!({"target_meshwork": "far"})).await?;
    let (surviving_alice, bob) = (fixture.copy_using_second_gateway(&alice), fixture.copy_using_second_gateway(&bob));
    let mut sent: Vec<String> = (0..KILLS * MESSAGES_PER_KILL).map(|number| format!("message {number}")).collect();

    for (round, texts) in sent.chunks(MESSAGES_PER_KILL).enumerate() {
        wait_until_gateway_lists_meshworks(&fixture.cluster.address(), &fixture.key).await?;
        let (progress, mut acknowledged) = watch::channel(0);
        let sender = tokio::spawn(send_with_fallback(alice.clone(), surviving_alice.clone(), texts.to_vec(), progress));
        // Ignore the error of a closed channel. The channel closes early only if the `sender` task fails, and awaiting
        // that task below reports the failure.
        let _ = acknowledged.wait_for(|count| *count >= 5 + 3 * round).await;
        fixture.cluster.restart_gateway()?;
        sender.await??;
    }
    // Send a last message. Any duplicate of an earlier message would arrive before it, so the check below would see the
    // duplicate.
    send(&surviving_alice, "far/bob", "the end").await?;
    sent.push("the end".to_owned());

    expect_messages(&bob, &sent).await?;
    for (side, window) in [("sender", &surviving_alice), ("receiver", &bob)] {
        let messages = history(window).await?;
        ensure!(texts(&messages) == sent, "history of the {side}: {:?}", texts(&messages));
    }
    Ok(())
}

/// Sends the texts one by one through `preferred`. If a call fails, retries it through `fallback` with the same
/// idempotency key.
async fn send_with_fallback(
    preferred: Window,
    fallback: Window,
    texts: Vec<String>,
    acknowledged: watch::Sender<usize>,
) -> Result<()> {
    for text in texts {
        let message = json!({"to": "far/bob", "text": text, "key": text});
        if preferred.call("send", message.clone()).await.is_err() {
            eventually("a send through the other gateway", || fallback.call("send", message.clone())).await?;
        }
        acknowledged.send_modify(|count| *count += 1);
    }
    Ok(())
}
