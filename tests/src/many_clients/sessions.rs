//! Sessions that each send the numbers 0, 1, 2, … to a queue of their own.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, ensure};
use bytes::Bytes;
use conclave_client::{Client, Session};
use conclave_proto::v1::{ListItemsRequest, NewItem, SendItemsRequest};
use futures::future::try_join_all;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

use super::figures::ClientStatistics;
use super::{CLIENTS, Rooms, WRITE_EVERY};

/// Number of gRPC connections that the sessions share. With one connection for each session, the test's process would
/// need more than the usual limit of 1,024 file descriptors.
const CONNECTIONS: usize = 20;

pub struct Sessions {
    writers: Vec<Arc<Writer>>,
    tasks: JoinSet<()>,
}

struct Writer {
    session: Session,
    queue: String,
    figures: Mutex<ClientStatistics>,
    should_stop: AtomicBool,
}

impl Sessions {
    /// Opens the sessions, spread evenly over `gateways`, and lets them write.
    pub async fn start(gateways: &[String], token: &str, rooms: &Rooms) -> Result<Sessions> {
        log_why_streams_are_lost();
        let addresses = gateways.iter().cycle().take(CONNECTIONS);
        let clients = try_join_all(addresses.map(|address| Client::connect(address, token))).await?;
        let names: Vec<String> = (0..CLIENTS).map(|number| rooms.name(number)).collect();
        let opening = names.iter().zip(clients.iter().cycle()).map(|(room, client)| Session::open(client, room));
        let mut sessions = Sessions { writers: Vec::new(), tasks: JoinSet::new() };
        for (number, session) in try_join_all(opening).await?.into_iter().enumerate() {
            let figures = Mutex::new(ClientStatistics { kind: "session".to_owned(), ..Default::default() });
            let writer = Arc::new(Writer { session, queue: queue(rooms, number), figures, should_stop: false.into() });
            // Spread the first writes over one interval, so that the sessions do not write in bursts.
            let first_write = Instant::now() + WRITE_EVERY * number as u32 / CLIENTS as u32;
            sessions.tasks.spawn(writer.clone().write_until_stopped(first_write));
            sessions.writers.push(writer);
        }
        Ok(sessions)
    }

    pub fn figures(&self) -> Vec<ClientStatistics> {
        let with_reconnects = |writer: &Arc<Writer>| ClientStatistics {
            reconnects: writer.session.resumes(),
            ..writer.figures.lock().clone()
        };
        self.writers.iter().map(with_reconnects).collect()
    }

    /// Stops the writes, and waits for the reply to each session's last write.
    pub async fn stop_writing(&mut self) -> Result<()> {
        self.writers.iter().for_each(|writer| writer.should_stop.store(true, Ordering::Relaxed));
        while let Some(ended) = self.tasks.join_next().await {
            ended?;
        }
        Ok(())
    }
}

impl Writer {
    async fn write_until_stopped(self: Arc<Self>, first_write: Instant) {
        let mut ticks = tokio::time::interval_at(first_write, WRITE_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        for number in 0.. {
            ticks.tick().await;
            if self.should_stop.load(Ordering::Relaxed) {
                return;
            }
            self.figures.lock().written += 1;
            let items = vec![NewItem { body: body(number), ..Default::default() }];
            let request = SendItemsRequest { parent: self.queue.clone(), items, ..Default::default() };
            let began = Instant::now();
            let reply = self.session.send_items(request).await;
            let mut figures = self.figures.lock();
            figures.longest_pause_ms = figures.longest_pause_ms.max(began.elapsed().as_millis());
            match reply {
                Ok(_) => figures.acknowledged += 1,
                Err(error) => figures.failures.push(format!("{}: {error}", self.queue)),
            }
        }
    }
}

/// Prints the library's log, because a session counts its reconnects but does not keep their causes.
fn log_why_streams_are_lost() {
    let log = tracing_subscriber::fmt().with_env_filter("conclave_client::session=debug").with_writer(std::io::stderr);
    // This fails only if an earlier call has installed the log.
    let _ = log.try_init();
}

fn queue(rooms: &Rooms, session: usize) -> String {
    format!("{}/queues/session-{session}", rooms.name(session))
}

fn body(number: u64) -> Bytes {
    number.to_string().into()
}

/// Checks that each session's queue holds the session's items once and in order. `written` has the number of items of
/// each session.
pub async fn check_stored_items(client: &Client, rooms: &Rooms, written: &[u64]) -> Result<()> {
    for (session, &count) in written.iter().enumerate() {
        let bodies = list_bodies(client, queue(rooms, session)).await?;
        let expected: Vec<Bytes> = (0..count).map(body).collect();
        ensure!(bodies == expected, "session {session} has sent {count} items, and its queue holds {bodies:?}");
    }
    Ok(())
}

async fn list_bodies(client: &Client, queue: String) -> Result<Vec<Bytes>> {
    let mut request = ListItemsRequest { parent: queue, ..Default::default() };
    let mut bodies = Vec::new();
    loop {
        let page = client.list_items(request.clone()).await?;
        bodies.extend(page.items.into_iter().map(|item| item.content.unwrap_or_default().body));
        if page.next_page_token.is_empty() {
            return Ok(bodies);
        }
        request.page_token = page.next_page_token;
    }
}
