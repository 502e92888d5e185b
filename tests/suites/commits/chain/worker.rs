//! The worker processes of a test that passes items through a chain of queues. Each worker receives a batch of items,
//! and then acks them and writes their results in one atomic commit.

use std::os::unix::process::parent_id;
use std::time::Duration;

use anyhow::{Result, bail};
use conclave_client::{Client, ClientError, FromResponse, Session};
use conclave_proto::methods::Framed;
use conclave_proto::v1::commit_write::Kind;
use conclave_proto::v1::{
    AckDeliveriesRequest, AddToEntryRequest, CommitRequest, Delivery, ErrorReason, NewItem, ReceiveItemsRequest,
    SendItemsRequest,
};
use conclave_tests::cluster::Cluster;
use conclave_tests::process::{Launch, Process};
use conclave_workload::patience::{POLL, eventually};
use serde::{Deserialize, Serialize};
use tonic::Code;

use super::{STAGES, TEST, input_queue_of_stage, result_key};
use crate::commits::{ROOM, commit_of};

/// Environment variable that turns the test executable into a worker. Its value is an [`Assignment`] in JSON.
const ASSIGNMENT: &str = "CONCLAVE_CHAIN_WORKER";
/// Lease of a delivery. It is about as long as a failover, so some workers lose their leases when a host is killed.
const LEASE: Duration = Duration::from_secs(2);
const RECEIVE_WAIT: Duration = Duration::from_secs(1);
/// The test sends one portion of items between two kills. This is the number of batches in which the workers receive a
/// portion. Small batches keep the workers of all stages busy at the same time.
const BATCHES_PER_PORTION: u64 = 32;
/// Maximum number of items that a worker handles in one commit. The commit needs one write per item, plus one for the
/// send and one for the ack. That total must stay within the limit of 128 writes per commit.
const LARGEST_BATCH: u64 = 64;
/// Start of the line that a worker logs when its commit is refused because the worker no longer holds one of the
/// deliveries.
const REFUSED: &str = "commit refused";

/// The way in which a worker sends its requests: as unary calls or as session frames. Each stage of the worker chain
/// has one worker of each kind.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Form {
    Calls,
    Frames,
}

const FORMS: [Form; 2] = [Form::Calls, Form::Frames];

/// The settings of one worker process.
#[derive(Debug, Serialize, Deserialize)]
pub struct Assignment {
    gateway: String,
    token: String,
    /// Consumer name. A restarted worker has the same name as before.
    name: String,
    stage: usize,
    form: Form,
    batch_items: u32,
    /// Process id of the test. The worker exits when the test has ended.
    test_pid: u32,
}

impl Assignment {
    /// Returns `None` unless this process is a worker.
    pub fn from_environment() -> Option<Assignment> {
        Some(serde_json::from_str(&std::env::var(ASSIGNMENT).ok()?).expect("the test wrote a valid assignment"))
    }
}

/// The processes of all workers. Dropping this value kills them.
pub struct Workers {
    /// The processes, ordered by stage. Within a stage, the worker that uses unary calls comes before the one that uses
    /// session frames.
    processes: Vec<Process>,
    kills: usize,
}

impl Workers {
    /// Starts the workers. `portion_items` is the number of items that the test sends between two kills.
    pub async fn start(cluster: &Cluster, portion_items: u64) -> Result<Workers> {
        let (token, executable) = (cluster.token("worker").await?, std::env::current_exe()?.display().to_string());
        let batch_items = (portion_items / BATCHES_PER_PORTION).clamp(2, LARGEST_BATCH) as u32;
        let mut processes = Vec::new();
        for (stage, form) in (1..=STAGES).flat_map(|stage| FORMS.map(|form| (stage, form))) {
            let name = format!("stage-{stage}-{form:?}").to_lowercase();
            let (gateway, token, test_pid) = (cluster.address(), token.clone(), std::process::id());
            let assignment = Assignment { gateway, token, name: name.clone(), stage, form, batch_items, test_pid };
            let launch = Launch {
                command: [&executable, "--exact", TEST, "--nocapture"].map(str::to_owned).into(),
                environment: vec![(ASSIGNMENT.to_owned(), serde_json::to_string(&assignment)?)],
            };
            let log = cluster.folder().join(format!("{name}.log"));
            let mut process = Process::new(name, launch, log);
            process.start()?;
            processes.push(process);
        }
        Ok(Workers { processes, kills: 0 })
    }

    /// Kills one worker of each pipeline stage with SIGKILL, and starts it again. Each call picks the next worker of
    /// the stage.
    pub fn restart_one_worker_per_stage(&mut self) -> Result<()> {
        self.kills += 1;
        for (stage, processes) in self.processes.chunks_mut(FORMS.len()).enumerate() {
            let process = &mut processes[(stage + self.kills) % FORMS.len()];
            process.kill()?;
            process.reap()?;
            process.start()?;
        }
        Ok(())
    }

    /// Fails if a worker has exited by itself, which it does after an unexpected error.
    pub fn require_all_running(&mut self) -> Result<()> {
        for process in &mut self.processes {
            if let Some(status) = process.ended()? {
                bail!("the worker {} ended with {status}\n{}", process.name(), process.log());
            }
        }
        Ok(())
    }

    pub fn count_refused_commits(&self) -> usize {
        self.processes.iter().map(|process| process.log().matches(REFUSED).count()).sum()
    }

    /// Returns the end of each worker's log, for the message of a failed test.
    pub fn last_log_lines(&self) -> String {
        const LINES: usize = 10;
        let last_lines = |process: &Process| {
            let log = process.log();
            let lines: Vec<&str> = log.lines().collect();
            format!("--- {}\n{}\n", process.name(), lines[lines.len().saturating_sub(LINES)..].join("\n"))
        };
        self.processes.iter().map(last_lines).collect()
    }
}

/// Processes items until this process is killed or the test has ended.
pub async fn run(assignment: Assignment) -> Result<()> {
    let connection = eventually("a connection", || Connection::open(&assignment)).await?;
    let receive = ReceiveItemsRequest {
        parent: input_queue_of_stage(assignment.stage),
        max_items: assignment.batch_items,
        wait: Some(RECEIVE_WAIT.try_into()?),
        lease: Some(LEASE.try_into()?),
        consumer: assignment.name.clone(),
        ..Default::default()
    };
    while parent_id() == assignment.test_pid {
        let deliveries = connection.request_with_retries(&receive, &assignment).await?.deliveries;
        if deliveries.is_empty() {
            continue;
        }
        // The cluster sees a retry after a lost connection as a new request. The commit is still not applied twice,
        // because it fails if its deliveries were already acknowledged.
        match connection.request_with_retries(&build_stage_commit(assignment.stage, &deliveries)?, &assignment).await {
            Ok(_) => {}
            Err(error) if error.reason == Some(ErrorReason::ConditionFailed) => eprintln!("{REFUSED}: {error}"),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Builds a worker's commit for one stage of the chain of queues. The commit adds 1 to each item's result entry, sends
/// the items to the next stage's queue, and acks the deliveries. The ack is the last write. If the room refuses the
/// ack, it must therefore undo all other writes.
fn build_stage_commit(stage: usize, deliveries: &[Delivery]) -> Result<CommitRequest> {
    let mut writes = Vec::new();
    for delivery in deliveries {
        let name = format!("state/{}", result_key(stage, str::from_utf8(&delivery.body)?));
        writes.push(Kind::AddToEntry(AddToEntryRequest { name, delta: 1, ..Default::default() }));
    }
    if stage < STAGES {
        let items = deliveries.iter().map(|delivery| NewItem { body: delivery.body.clone(), ..Default::default() });
        let (parent, items) = (input_queue_of_stage(stage + 1), items.collect());
        writes.push(Kind::SendItems(SendItemsRequest { parent, items, ..Default::default() }));
    }
    let (parent, deliveries) =
        (input_queue_of_stage(stage), deliveries.iter().filter_map(|delivery| delivery.id).collect());
    writes.push(Kind::AckDeliveries(AckDeliveriesRequest { parent, deliveries, ..Default::default() }));
    Ok(commit_of(writes))
}

enum Connection {
    Calls(Client),
    Frames(Session),
}

impl Connection {
    async fn open(assignment: &Assignment) -> Result<Connection> {
        let client = Client::connect(&assignment.gateway, &assignment.token).await?;
        Ok(match assignment.form {
            Form::Calls => Connection::Calls(client.with_request_ids()),
            Form::Frames => Connection::Frames(Session::open(&client, ROOM).await?),
        })
    }

    /// Sends a request, and repeats it after each error that a killed host or gateway can cause.
    async fn request_with_retries<R>(&self, request: &R, assignment: &Assignment) -> Result<R::Response, ClientError>
    where
        R: Framed + Clone,
        R::Response: FromResponse,
    {
        loop {
            let response = match self {
                Connection::Calls(client) => client.call(request.clone()).await,
                Connection::Frames(session) => session.call(request.clone()).await,
            };
            match response {
                Err(error) if is_temporary(&error) && parent_id() == assignment.test_pid => eprintln!("retry: {error}"),
                response => return response,
            }
            tokio::time::sleep(POLL).await;
        }
    }
}

fn is_temporary(error: &ClientError) -> bool {
    match error.reason {
        Some(ErrorReason::Overloaded | ErrorReason::StaleEpoch) => true,
        Some(_) => error.code == Code::Unavailable,
        // An error without an `ErrorReason` is a connection failure, which is temporary.
        None => true,
    }
}
