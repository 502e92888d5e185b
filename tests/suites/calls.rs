//! Tests of calls between participants, on clusters of real processes.

mod bad_input;
mod failover;
mod manual;
mod usage;

use std::fmt::Debug;

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use conclave_client::{Client, ClientError, Offer, Session, ToolCall};
use conclave_proto::v1::{
    AttachParticipantRequest, CallItem, CallToolRequest, ErrorReason, ListToolkitsRequest, StreamToolRequest, Tool,
    Toolkit,
};
use conclave_tests::claims::within;
use conclave_tests::cluster::{Cluster, STABLE_LEADERS};
use conclave_workload::patience::eventually;

const ROOM: &str = "rooms/tools";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tools_are_listed_and_called_and_bad_input_is_refused() -> Result<()> {
    within(async {
        let scene = Scene::start(1).await?;
        usage::calls_return_results_and_errors(&scene).await?;
        usage::toolkits_are_listed_until_they_are_withdrawn(&scene).await?;
        usage::stopped_reader_slows_only_its_own_writer(&scene).await?;
        bad_input::silent_tool_times_out_and_is_cancelled(&scene).await?;
        bad_input::invalid_fields_are_named(&scene).await?;
        bad_input::identities_and_scopes_come_from_the_token(&scene).await?;
        Box::pin(manual::examples_offer_and_call_a_tool(&scene)).await?;
        scene.finish()
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_run_once_while_leaders_move_and_processes_die() -> Result<()> {
    within(async {
        let mut scene = Scene::start(3).await?;
        failover::streams_continue(&mut scene).await?;
        failover::vanished_provider_leaves_only_delivered_calls_unknown(&scene).await?;
        scene.finish()
    })
    .await
}

/// A cluster of one shard, in which `ada` calls the tools of `bob`.
struct Scene {
    cluster: Cluster,
    ada: Client,
    bob: Client,
    /// A session of `ada`.
    caller: Session,
}

impl Scene {
    async fn start(hosts: usize) -> Result<Scene> {
        let cluster = Cluster::start_with(hosts, 1, &[STABLE_LEADERS]).await?;
        let ada = cluster.client_with_room("ada", "tools").await?;
        let bob = cluster.client_with_room("bob", "tools").await?;
        cluster.wait_for_latest_feature_level().await?;
        let list = ListToolkitsRequest { parent: ROOM.into(), ..Default::default() };
        eventually("calls at the gateway", || async { Ok(ada.list_toolkits(list.clone()).await?) }).await?;
        let caller = Session::open(&ada, ROOM).await?;
        Ok(Scene { cluster, ada, bob, caller })
    }

    /// Offers a toolkit as the participant `bob#NAME`.
    async fn provide(&self, name: &str) -> Result<(Session, Offer)> {
        let session = Session::open(&self.bob, ROOM).await?;
        let participant = format!("bob#{name}");
        session
            .attach_participant(AttachParticipantRequest { parent: ROOM.into(), participant, ..Default::default() })
            .await?;
        let offer = session.offer(toolkit(name)).await?;
        Ok((session, offer))
    }

    fn finish(self) -> Result<()> {
        let panics = self.cluster.panics();
        ensure!(panics.is_empty(), "{panics:?}");
        Ok(())
    }
}

fn toolkit(name: &str) -> Toolkit {
    Toolkit { name: name.into(), tools: vec![Tool { name: "run".into(), ..Default::default() }], ..Default::default() }
}

fn run(toolkit: &str) -> ToolCall {
    ToolCall::new(toolkit, "run")
}

fn unary(toolkit: &str) -> CallToolRequest {
    CallToolRequest { parent: ROOM.into(), toolkit: toolkit.into(), tool: "run".into(), ..Default::default() }
}

fn streaming(toolkit: &str) -> StreamToolRequest {
    StreamToolRequest { parent: ROOM.into(), toolkit: toolkit.into(), tool: "run".into(), ..Default::default() }
}

fn item(data: impl Into<Bytes>) -> CallItem {
    CallItem { data: data.into(), ..Default::default() }
}

/// Answers the next call with its own input.
async fn echo_once(offer: &mut Offer) -> Result<(), ClientError> {
    let call = offer.next().await?;
    call.output.finish_with(call.input.last().await?)
}

/// Returns the error, which must have the given reason.
fn refused<T: Debug>(result: Result<T, ClientError>, reason: ErrorReason) -> Result<ClientError> {
    match result {
        Err(error) if error.reason == Some(reason) => Ok(error),
        other => bail!("{other:?} instead of {reason:?}"),
    }
}
