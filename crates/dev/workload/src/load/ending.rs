//! The final phase of a run, which reads all data back while all hosts are up and no client writes.
//!
//! The phase first drains the queues and lists their dead letters. The receives and acks of this draining are recorded
//! in the run's history too. Next, the phase reads each room's message log and documents, and lets each log subscriber
//! catch up. Each document is read by the clients that kept it open during the run, and by new clients.
//!
//! In each room, the phase ends by reading the key-value entries and their change history. The room that the commit
//! workload uses is read after all other rooms.
//!
//! A write that timed out earlier may still be applied during this phase, and an entry may expire. If either changes a
//! room's revision while the room is being read, the phase reads that room again.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use conclave_client::Client;
use conclave_proto::v1::{DescribeDocumentRequest, GetQueueRequest, GetRoomRequest};
use tokio::sync::watch;
use tokio::time::Instant;

use super::actor::{Actor, pace};
use super::batch::Sizes;
use super::consumer::{ack, receive_request, received};
use super::listeners::Copy;
use super::queues::{QUEUES, dead_letters};
use super::recorder::Recorder;
use super::reply::CallResult;
use super::{DOCUMENTS, commits, document_name, files, jobs, queue_name, state, waits};
use crate::dice::Dice;
use crate::history::{Answer, Call, DeadLetter, Delivery, DocumentCopy, Ending, Transcript};
use crate::news::root_text_from_json;
use crate::patience::eventually;

/// Time limit for draining a queue after all faults are healed, including the wait for outstanding leases to expire.
const DRAIN_WITHIN: Duration = Duration::from_secs(60);
/// Lease duration for the receives that empty a queue at the end of a run. The received items are acked immediately.
const LEASE: Duration = Duration::from_secs(30);
const WAIT: Duration = Duration::from_secs(1);
const DRAIN_ITEMS: u32 = 100;
/// Maximum number of attempts to read a room's final state. The read is repeated if a write that timed out earlier is
/// applied during the read.
const READINGS: usize = 10;

/// Reads the final data of all rooms, for the checker. An error means that the cluster is not responding.
pub async fn read(
    client: &Client,
    recorder: &Arc<Recorder>,
    mut transcripts: Vec<Transcript>,
    mut copies: Vec<Copy>,
) -> Result<(Vec<Transcript>, Vec<Ending>)> {
    let mut endings = Vec::new();
    for (room, name) in recorder.rooms().into_iter().enumerate() {
        let name = format!("rooms/{name}");
        eventually("a room that serves", || async { revision(client, &name).await }).await?;
        let left_in_queues = drain(client, recorder, room, &name, 0..QUEUES).await;
        let left_in_queues = left_in_queues.with_context(|| format!("drain {name}"))?;
        let dead_letters = all_dead_letters(client, &name).await?;
        let transcripts: Vec<_> = transcripts.iter_mut().filter(|transcript| transcript.room == room).collect();
        let copies: Vec<_> = copies.iter_mut().filter(|copy| copy.room == room).collect();
        let ending = read_room(client, room, &name, transcripts, copies).await;
        let ending = ending.with_context(|| format!("read {name} back"))?;
        let entry_changes = state::read_back(&actor_for_final_phase(client, recorder, room, &name)).await;
        let entry_changes = entry_changes.with_context(|| format!("read the state of {name} back"))?;
        endings.push(Ending { left_in_queues, dead_letters, entry_changes, ..ending });
    }
    commits::read_back(&actor_for_final_phase(client, recorder, 0, commits::ROOM_NAME))
        .await
        .context("read the commits back")?;
    files::read_back(&actor_for_final_phase(client, recorder, 0, files::ROOM_NAME))
        .await
        .context("read the files back")?;
    let [reader, worker] = [(); 2].map(|()| actor_for_final_phase(client, recorder, 0, ""));
    Box::pin(jobs::read_back(&reader, worker)).await.context("read the jobs back")?;
    let [reader, worker] = [(); 2].map(|()| actor_for_final_phase(client, recorder, 0, ""));
    Box::pin(waits::read_back(&reader, worker)).await.context("read the waiting jobs back")?;
    Ok((transcripts, endings))
}

pub async fn revision(client: &Client, room: &str) -> Result<u64> {
    let request = GetRoomRequest { name: room.to_owned(), ..Default::default() };
    Ok(client.get_room(request).await?.revision)
}

/// Drains the given queues of a room. Returns the number of items that each queue still holds when draining stops, at
/// the latest at the time limit.
pub async fn drain(
    client: &Client,
    recorder: &Arc<Recorder>,
    room: usize,
    name: &str,
    queues: Range<u16>,
) -> Result<Vec<u64>> {
    let actor = actor_for_final_phase(client, recorder, room, name);
    let mut left = Vec::new();
    for queue in queues {
        let until = Instant::now() + DRAIN_WITHIN;
        let mut size = read_queue_size(client, name, queue).await?;
        while size > 0 && Instant::now() < until {
            receive_and_ack_one_batch(&actor, queue).await;
            size = read_queue_size(client, name, queue).await?;
        }
        left.push(size);
    }
    Ok(left)
}

/// Returns an actor (a simulated client) through which the final calls of a run are made and recorded in the history.
/// The actor makes no periodic calls of its own, because the workload has stopped.
fn actor_for_final_phase(client: &Client, recorder: &Arc<Recorder>, room: usize, name: &str) -> Actor {
    let number = recorder.allocate_actor_number();
    Actor {
        number,
        room,
        name: name.to_owned(),
        client: client.clone(),
        recorder: recorder.clone(),
        dice: Dice::new(u64::from(number)),
        sizes: Sizes::new(0, 0),
        stopped: watch::channel(true).1,
        pace: pace(WAIT),
    }
}

async fn all_dead_letters(client: &Client, room: &str) -> Result<Vec<DeadLetter>> {
    let mut all = Vec::new();
    for queue in 0..QUEUES {
        all.extend(eventually("dead letters", || dead_letters(client, room, queue)).await?);
    }
    Ok(all)
}

async fn receive_and_ack_one_batch(actor: &Actor, queue: u16) {
    let request = receive_request(&actor.name, queue, DRAIN_ITEMS, WAIT, LEASE);
    let call = Call::Receive { queue, lease_ms: LEASE.as_millis() as u64 };
    let CallResult::Done(response) = actor.ask(None, call, || actor.client.receive_items(request), received).await
    else {
        return;
    };
    let (_, Answer::Received { deliveries }) = received(&response) else { return };
    let deliveries: Vec<Delivery> = deliveries.into_iter().map(|received| received.delivery).collect();
    if !deliveries.is_empty() {
        // The result can be ignored: `ack` records it in the history, and items whose ack failed are redelivered.
        let _ = ack(actor, None, queue, deliveries).await;
    }
}

async fn read_queue_size(client: &Client, room: &str, queue: u16) -> Result<u64> {
    let name = queue_name(room, queue);
    eventually("a queue's size", || async {
        let answer = client.get_queue(GetQueueRequest { name: name.clone(), ..Default::default() }).await;
        match answer {
            Ok(answer) => Ok(answer.queue.context("a queue")?.size),
            // The queue was never created, because no client used it.
            Err(error) if error.code == tonic::Code::NotFound => Ok(0),
            Err(error) => Err(error.into()),
        }
    })
    .await
}

async fn read_room(
    client: &Client,
    room: usize,
    name: &str,
    mut transcripts: Vec<&mut Transcript>,
    mut copies: Vec<&mut Copy>,
) -> Result<Ending> {
    for _ in 0..READINGS {
        let before = revision(client, name).await?;
        for transcript in &mut transcripts {
            transcript.complete(client, name).await.with_context(|| format!("follower {}", transcript.follower))?;
        }
        let mut read = Vec::new();
        for copy in &mut copies {
            read.push(copy.complete(client, name).await.with_context(|| copy.reader.clone())?);
        }
        for document in 0..DOCUMENTS {
            let mut copy = Copy::new(room, document, "opened in the end".to_owned(), u64::from(u32::MAX));
            read.push(copy.complete(client, name).await?);
            read.push(described(client, name, document).await?);
        }
        let mut whole =
            Transcript { follower: u32::MAX, room, heard: Vec::new(), complete_to: 0, resumes: 0, breaks: Vec::new() };
        whole.complete(client, name).await.context("the whole log")?;
        ensure!(whole.breaks.is_empty(), "the log from its beginning: {:?}", whole.breaks);
        if revision(client, name).await? == before {
            return Ok(Ending { revision: before, log: whole.heard, copies: read, ..Ending::default() });
        }
    }
    bail!("the room changed during each of {READINGS} readings although nobody writes")
}

async fn described(client: &Client, room: &str, document: u16) -> Result<DocumentCopy> {
    let request = DescribeDocumentRequest { name: document_name(room, document), ..Default::default() };
    let text = root_text_from_json(&client.describe_document(request).await?.json)?;
    Ok(DocumentCopy { document, reader: "described".to_owned(), text, clocks: None })
}
