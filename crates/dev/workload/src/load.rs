//! The workload that every fault test runs. Several rooms each get clients that write, consume queue items, edit
//! documents, read, subscribe to messages and use key-value state. Further rooms get commits, files and jobs.
//!
//! Each of these clients is an *actor*: a task that a timer wakes at a fixed interval. One wake-up is called a *turn*.
//! On each turn the actor makes one request or a small burst of requests, and records the outcome. A request without a
//! reply is recorded as *unknown*, never as failed. An error does not stop an actor: it opens a new session and
//! continues. [`Workload::finish`] stops the actors, reads all data back, and returns the history for
//! [`crate::checks::verify_history`].
//!
//! Once the history holds [`MAX_OPERATIONS`] operations, the workload's clients stop making requests, and the test
//! continues without load.

mod actor;
mod batch;
mod commits;
mod consumer;
mod delivery_actions;
mod editor;
mod ending;
pub mod expiries;
mod files;
mod jobs;
mod listeners;
mod poster;
mod queues;
mod rare_operations;
mod reader;
mod recorder;
mod reply;
mod rich_sender;
mod sender;
mod state;
mod stream_consumer;
mod waits;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::{CreateRoomRequest, ErrorReason};
use conclave_types::{Clock, Timestamp};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

use crate::dice::Dice;
use crate::history::{History, QueueRules, Transcript};
use crate::patience::eventually;
use actor::Actor;
use batch::Sizes;
use listeners::Copy;
pub use recorder::{Begun, Faults, Recorder};

/// Maximum number of operations per run. Recording this many operations takes about 100 MiB. A 20-minute run uses only
/// a fraction of the limit.
pub const MAX_OPERATIONS: usize = 500_000;
/// Number of documents in each room.
pub const DOCUMENTS: u16 = 2;
/// Number of tasks that run the less frequent operations, such as creating and deleting rooms. `RARE_ROOM` names a room
/// that these tasks use and never delete.
const RARE_CALLERS: usize = 2;
const RARE_ROOM: &str = "errands";
/// Number of sends per thousand that include large items. With this value, the large items total several times as many
/// bytes as the small ones.
const LARGE_SENDS: usize = 50;
/// Time limit for all actors to stop. It is long enough for an operation in progress to time out first.
const STOP_WITHIN: Duration = Duration::from_secs(30);

/// Settings of a workload.
#[derive(Clone)]
pub struct Load {
    /// Names of the rooms to create. Use enough to cover several shards.
    pub rooms: Vec<String>,
    pub seed: u64,
    /// Interval between two actions of one actor (a client task of the workload).
    pub pace: Duration,
    /// Number of sends per thousand that include large items, of 1 to 256 KiB.
    pub large_sends: usize,
    /// True if the workload includes files.
    pub has_files: bool,
    /// Clock for the timestamps in the history.
    pub clock: Arc<dyn Clock>,
}

impl Load {
    /// Returns settings for a few hundred operations per second, which three hosts on two cores handle easily.
    pub fn new(rooms: usize, seed: u64) -> Load {
        let rooms = (0..rooms).map(|index| format!("load-{index}")).collect();
        let clock = Arc::new(RuntimeClock(Instant::now()));
        Load { rooms, seed, pace: Duration::from_millis(100), large_sends: LARGE_SENDS, has_files: true, clock }
    }
}

/// The runtime's monotonic clock. The workload never reads the wall clock.
struct RuntimeClock(Instant);

impl Clock for RuntimeClock {
    fn wall(&self) -> Timestamp {
        Timestamp(0)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }
}

/// A running workload.
pub struct Workload {
    load: Load,
    clients: Vec<Client>,
    recorder: Arc<Recorder>,
    stop: watch::Sender<bool>,
    actors: JoinSet<()>,
    followers: Vec<JoinHandle<Transcript>>,
    copies: Vec<JoinHandle<Copy>>,
}

impl Workload {
    /// Creates the rooms and starts the actors. Each client is one participant's connection; actors are assigned to
    /// clients round-robin.
    pub async fn start(clients: Vec<Client>, load: Load) -> Result<Workload> {
        let mut workload = Workload::prepare(clients, load, queues::rules()).await?;
        let first = workload.clients.first().context("a load needs a client")?;
        create(first, RARE_ROOM).await?;
        if workload.load.has_files {
            create(first, files::ROOM).await?;
        }
        for room in jobs::ROOMS {
            create(first, room).await?;
        }
        commits::create_room_and_queue(first).await?;
        for room in &workload.load.rooms {
            queues::create_queue_with_few_attempts(first, &format!("rooms/{room}")).await?;
        }
        let stopped = workload.stop.subscribe();
        for room in 0..workload.load.rooms.len() {
            workload.people(room, &stopped);
        }
        for _ in 0..RARE_CALLERS {
            let actor = workload.actor(0, &stopped);
            workload.actors.spawn(rare_operations::run(actor, RARE_ROOM.to_owned()));
        }
        for room in 0..workload.load.rooms.len() {
            workload.start_state_actors(room, &stopped);
        }
        commits::start_actors(&mut workload);
        jobs::start_actors(&mut workload);
        if workload.load.has_files {
            files::start_actors(&mut workload);
        }
        waits::start_actors(&mut workload);
        Ok(workload)
    }

    /// Creates the rooms without starting any actors.
    async fn prepare(clients: Vec<Client>, load: Load, queues: Vec<QueueRules>) -> Result<Workload> {
        let first = clients.first().context("a load needs a client")?;
        for room in &load.rooms {
            create(first, room).await?;
        }
        let recorder = Arc::new(Recorder::new(load.seed, load.rooms.clone(), queues, load.clock.clone()));
        Ok(Workload {
            clients,
            recorder,
            stop: watch::channel(false).0,
            actors: JoinSet::new(),
            followers: Vec::new(),
            copies: Vec::new(),
            load,
        })
    }

    /// Returns the handle that records faults and their times in the history.
    pub fn faults(&self) -> Faults {
        Faults::new(self.recorder.clone())
    }

    pub fn recorder(&self) -> Arc<Recorder> {
        self.recorder.clone()
    }

    /// Posts `posts` messages at once, to overflow the request queue of the room's shard. The shard should reject some
    /// of the posts without affecting other clients.
    pub fn flood(&mut self, room: usize, posts: u32) {
        let actor = self.actor(room, &self.stop.subscribe());
        self.actors.spawn(poster::flood(actor, posts));
    }

    /// Sends maximum-size items to a room, three per call, as fast as the calls are answered.
    pub fn send_max_size_items(&mut self, room: usize, calls: u32) {
        let actor = self.actor(room, &self.stop.subscribe());
        self.actors.spawn(sender::send_max_size_items(actor, calls));
    }

    /// Adds a watcher of key-value state that gets gaps at any speed of the machine. `room` must be odd, because only
    /// those rooms keep few changes.
    pub fn watch_with_gaps(&mut self, room: usize) {
        let actor = self.actor(room, &self.stop.subscribe());
        self.actors.spawn(state::watchers::watch_with_gaps(actor));
    }

    /// Stops the workload and reads all data back. All hosts must be up. An error means that the cluster did not
    /// recover in time or that the harness failed; data loss is left to the checker.
    pub async fn finish(mut self) -> Result<History> {
        let (transcripts, copies) = self.stop_actors().await?;
        let reader = self.clients.first().context("a load needs a client")?.clone();
        let (transcripts, endings) = ending::read(&reader, &self.recorder, transcripts, copies).await?;
        let mut history = self.recorder.take();
        (history.transcripts, history.endings) = (transcripts, endings);
        Ok(history)
    }

    /// Stops all workload tasks (actors). Returns what each subscriber of a message log received, and the clients'
    /// copies of the documents.
    async fn stop_actors(&mut self) -> Result<(Vec<Transcript>, Vec<Copy>)> {
        self.stop.send_replace(true);
        let stopped = async {
            while let Some(ended) = self.actors.join_next().await {
                ended.context("an actor panicked")?;
            }
            let (mut transcripts, mut copies) = (Vec::new(), Vec::new());
            for follower in &mut self.followers {
                transcripts.push(follower.await?);
            }
            for copy in &mut self.copies {
                copies.push(copy.await?);
            }
            anyhow::Ok((transcripts, copies))
        };
        tokio::time::timeout(STOP_WITHIN, stopped).await.context("the load did not end")?
    }

    /// Starts the simulated clients (actors) of one room.
    fn people(&mut self, room: usize, stopped: &watch::Receiver<bool>) {
        let actor = |workload: &Workload| workload.actor(room, stopped);
        let people = [actor(self), actor(self), actor(self), actor(self), actor(self), actor(self), actor(self)];
        let [posting, calling, sending, consuming, idling, editing, typing] = people;
        self.actors.spawn(poster::post_in_session(posting));
        self.actors.spawn(poster::post_by_unary_calls(calling));
        self.actors.spawn(sender::send(sending));
        self.actors.spawn(consumer::consume(consuming));
        self.actors.spawn(consumer::consume(idling));
        self.actors.spawn(rich_sender::send(actor(self)));
        self.actors.spawn(consumer::consume_items_with_options(actor(self)));
        self.actors.spawn(stream_consumer::consume(actor(self)));
        self.actors.spawn(editor::edit(editing));
        self.actors.spawn(editor::edit(typing));
        self.actors.spawn(reader::read(actor(self)));
        self.followers.push(tokio::spawn(listeners::follow_message_log_by_stream(actor(self))));
        self.followers.push(tokio::spawn(listeners::follow_message_log_in_session(actor(self))));
        for document in 0..DOCUMENTS {
            self.copies.push(tokio::spawn(listeners::keep_document_open(actor(self), document)));
        }
    }

    /// Starts the actors that use the key-value state of one room.
    fn start_state_actors(&mut self, room: usize, stopped: &watch::Receiver<bool>) {
        let actor = |workload: &Workload| workload.actor(room, stopped);
        self.actors.spawn(state::use_state_by_unary_calls(actor(self)));
        self.actors.spawn(state::access_state_through_sessions(actor(self)));
        self.actors.spawn(state::keep_renewing_lock_near_expiry(actor(self)));
        self.actors.spawn(state::watchers::watch_entries_over_grpc_stream(actor(self)));
        self.actors.spawn(state::watchers::watch_in_session(actor(self)));
    }

    fn actor(&self, room: usize, stopped: &watch::Receiver<bool>) -> Actor {
        let number = self.recorder.allocate_actor_number();
        Actor {
            number,
            room,
            name: format!("rooms/{}", self.load.rooms[room]),
            client: self.clients[number as usize % self.clients.len()].clone(),
            recorder: self.recorder.clone(),
            dice: Dice::new(self.load.seed.wrapping_add(u64::from(number))),
            sizes: Sizes::new(self.load.seed.wrapping_add(u64::from(number)), self.load.large_sends),
            stopped: stopped.clone(),
            pace: actor::pace(self.load.pace),
        }
    }
}

pub fn queue_name(room: &str, queue: u16) -> String {
    format!("{room}/queues/{}", queues::name(queue))
}

pub fn document_name(room: &str, document: u16) -> String {
    format!("{room}/documents/board-{document}")
}

async fn create(client: &Client, room: &str) -> Result<()> {
    eventually("a room for the load", || async {
        let request = CreateRoomRequest { name: format!("rooms/{room}"), ..Default::default() };
        match client.create_room(request).await {
            Err(error) if error.reason != Some(ErrorReason::RoomExists) => Err(anyhow::Error::from(error)),
            _ => Ok(()),
        }
    })
    .await
}
