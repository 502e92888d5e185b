//! Opens equal clients until the gateway refuses them, and keeps them open.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, bail};
use bytes::Bytes;
use conclave_tests::scale::small_or_full;
use conclave_workload::patience::eventually;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::{http2, tcp};

/// Number of clients whose unbounded backlogs would take twice the memory limit. Only refusals end a crowd sooner.
const MIN_CLIENTS: usize = 600;
/// Beyond these numbers, the test would run out of sockets or of memory.
const MAX_SOCKETS: usize = 12_000;
const MAX_STREAMS: usize = 60_000;
/// A crowd of senders ends once it has offered twice the memory limit.
const MAX_SENT_BYTES: usize = 2 << 30;
const MAX_WAVE: usize = 512;
/// Time after which a crowd with enough clients stops growing.
const GROWS_FOR: Duration = Duration::from_secs(10);
/// Time after which the silent clients of a wave count as admitted.
const SETTLES_WITHIN: Duration = Duration::from_millis(500);
/// Pause of a slow client between two bytes that it sends, or two pieces that it reads.
pub const TRICKLE: Duration = Duration::from_secs(1);
/// Number of bytes that an unfinished body lacks. A slow client needs longer for them than a case takes.
pub const MISSING_BYTES: usize = 1_000;

pub struct Case {
    pub name: String,
    pub script: Script,
    /// The room that gets new events once the crowd is there.
    pub room: Option<String>,
}

/// The bytes that each client sends.
#[derive(Clone)]
pub struct Script {
    pub address: SocketAddr,
    pub start: Start,
    pub body: Bytes,
    pub end: End,
}

#[derive(Clone)]
pub enum Start {
    /// A gRPC call over HTTP/2.
    Grpc { path: &'static str, token: String },
    /// The head of an HTTP/1 request, or the commands before a mail.
    Text(String),
    /// The head of a request for a WebSocket. The body waits for the answer.
    Upgrade(String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// The request is complete.
    Complete,
    /// The request is a stream that stays open.
    Open,
    /// The last [`MISSING_BYTES`] of the body come slowly or never.
    Unfinished,
}

/// Receives the text of a refusal, or `None` once the client is admitted.
pub type Verdict = oneshot::Sender<Option<String>>;

/// Dropping a crowd closes its connections.
#[derive(Default)]
pub struct Crowd {
    clients: JoinSet<()>,
    opened: usize,
    refusals: Vec<String>,
}

impl Case {
    pub fn new(name: impl Into<String>, script: Script) -> Case {
        Case { name: name.into(), script, room: None }
    }
}

impl Crowd {
    /// Fails if not even a lone client is admitted, because the case would then prove nothing.
    pub async fn gather(Case { script, .. }: &Case) -> Result<Crowd> {
        let first = || async {
            let mut crowd = Crowd::default();
            crowd.add_wave(script, 1).await?;
            match crowd.refusals.pop() {
                Some(refusal) => bail!("{refusal}"),
                None => Ok(crowd),
            }
        };
        let (mut crowd, began) = (eventually("the first client", first).await?, Instant::now());
        let is_sender = script.end == End::Unfinished;
        let most = match script.start {
            _ if is_sender => MAX_SOCKETS.min(MAX_SENT_BYTES / script.body.len()),
            Start::Grpc { .. } => MAX_STREAMS,
            _ => MAX_SOCKETS,
        };
        let most = small_or_full(4, most);
        while crowd.opened < most && (is_sender || crowd.opened < MIN_CLIENTS || began.elapsed() < GROWS_FOR) {
            let (size, refused) = ((3 * crowd.opened).min(MAX_WAVE).min(most - crowd.opened), crowd.refusals.len());
            crowd.add_wave(script, size).await?;
            if crowd.refusals.len() - refused == size {
                break;
            }
        }
        Ok(crowd)
    }

    /// Every second client is slow, and the others stop.
    async fn add_wave(&mut self, script: &Script, size: usize) -> Result<()> {
        let (mut verdicts, mut connection) = (Vec::new(), None);
        for number in self.opened..self.opened + size {
            let ((verdict, received), is_slow) = (oneshot::channel(), number % 2 == 1);
            verdicts.push(received);
            if let Start::Grpc { .. } = script.start {
                // Each sender has a connection, so that flow control does not do the gateway's work.
                let calls = match connection.take().filter(|_| script.end != End::Unfinished) {
                    Some(calls) => calls,
                    None => http2::connect(script.address, &mut self.clients).await?,
                };
                self.clients.spawn(http2::call(connection.insert(calls).clone(), script.clone(), is_slow, verdict));
            } else {
                self.clients.spawn(tcp::run(tcp::connect(script.address).await?, script.clone(), is_slow, verdict));
            }
        }
        self.opened += size;
        let sending = Duration::from_millis((size * script.body.len()) as u64 >> 18);
        let deadline = Instant::now() + SETTLES_WITHIN + sending;
        for verdict in verdicts {
            if let Ok(verdict) = timeout_at(deadline, verdict).await {
                self.refusals.extend(verdict.unwrap_or_else(|_| Some("the connection has ended".into())));
            }
        }
        Ok(())
    }
}

impl fmt::Display for Crowd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} clients, {} refused", self.opened, self.refusals.len())?;
        self.refusals.first().map_or(Ok(()), |refusal| write!(f, " ({refusal:.200})"))
    }
}
