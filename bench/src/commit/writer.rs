//! A client that repeats three writes: it puts a state entry, sends a queue item and posts a message. The writes go
//! either one by one or grouped into commits.

use anyhow::Result;
use conclave_client::{Client, ClientError, FromResponse, Session};
use conclave_proto::methods::Framed;
use conclave_proto::v1::commit_write::Kind;
use conclave_proto::v1::{
    CommitRequest, CommitWrite, ErrorReason, NewItem, NewMessage, PostMessageRequest, PutEntryRequest, SendItemsRequest,
};
use tokio::time::{Instant, sleep};

use crate::load::{Bodies, Tally};

pub const PAYLOAD_BYTES: usize = 256;
/// Number of keys that each client writes, one after another in a cycle.
const KEYS: usize = 100;

/// Transport of a client's requests: unary gRPC calls, or frames in a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    Calls,
    Frames,
}

/// The way in which a client groups its writes into requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grouping {
    SingleWrites,
    Commits { writes: usize },
}

impl Grouping {
    pub fn writes_per_request(self) -> usize {
        match self {
            Grouping::SingleWrites => 1,
            Grouping::Commits { writes } => writes,
        }
    }
}

enum Write {
    Put(PutEntryRequest),
    Send(SendItemsRequest),
    Post(PostMessageRequest),
}

impl From<Write> for CommitWrite {
    fn from(write: Write) -> CommitWrite {
        let kind = match write {
            Write::Put(put) => Kind::PutEntry(put),
            Write::Send(send) => Kind::SendItems(send),
            Write::Post(post) => Kind::PostMessage(post),
        };
        CommitWrite { kind: Some(kind) }
    }
}

pub struct Writer {
    client: Client,
    session: Session,
    /// `rooms/{room}`.
    room: String,
    number: usize,
    written: usize,
    bodies: Bodies,
}

impl Writer {
    /// Opens the writer's session. Writers with different numbers put different keys.
    pub async fn open(client: Client, room: String, number: usize) -> Result<Writer> {
        let session = Session::open(&client, &room).await?;
        Ok(Writer { client, session, room, number, written: 0, bodies: Bodies::incompressible(PAYLOAD_BYTES) })
    }

    /// Sends one request at a time until the benchmark round is over. A request may contain several writes, but counts
    /// only once in `tally`.
    pub async fn write_until_round_ends(&mut self, form: Form, grouping: Grouping, mut tally: Tally) -> Result<Tally> {
        while Instant::now() < tally.span.until {
            let begun = Instant::now();
            // If the cluster is overloaded, wait and retry. The waiting time counts towards the latency of this
            // request.
            while let Err(error) = self.send_one_write_or_commit(form, grouping).await {
                match (error.reason, error.retry_after) {
                    (Some(ErrorReason::Overloaded), Some(delay)) => sleep(delay).await,
                    _ => return Err(error.into()),
                }
            }
            tally.done(begun, Instant::now());
        }
        Ok(tally)
    }

    /// Sends one request and waits for the response. Depending on `grouping`, the request is a single write or a
    /// commit.
    pub async fn send_one_write_or_commit(&mut self, form: Form, grouping: Grouping) -> Result<(), ClientError> {
        match grouping {
            Grouping::SingleWrites => match self.next_write() {
                Write::Put(put) => self.request(form, put).await,
                Write::Send(send) => self.request(form, send).await,
                Write::Post(post) => self.request(form, post).await,
            },
            Grouping::Commits { writes } => {
                let writes = (0..writes).map(|_| self.next_write().into()).collect();
                self.request(form, CommitRequest { parent: self.room.clone(), writes, ..Default::default() }).await
            }
        }
    }

    async fn request<R>(&self, form: Form, request: R) -> Result<(), ClientError>
    where
        R: Framed,
        R::Response: FromResponse,
    {
        match form {
            Form::Calls => self.client.call(request).await.map(drop),
            Form::Frames => self.session.call(request).await.map(drop),
        }
    }

    fn next_write(&mut self) -> Write {
        self.written += 1;
        let (room, body) = (&self.room, self.bodies.take());
        // Adding the writer's number makes the writers start with different kinds of write.
        match (self.written + self.number) % 3 {
            0 => {
                let name = format!("{room}/state/{}/{}", self.number, self.written / 3 % KEYS);
                Write::Put(PutEntryRequest { name, value: body, ..Default::default() })
            }
            1 => {
                let items = vec![NewItem { body, ..Default::default() }];
                Write::Send(SendItemsRequest { parent: format!("{room}/queues/items"), items, ..Default::default() })
            }
            _ => {
                let message = Some(NewMessage { r#type: "result".to_owned(), body, ..Default::default() });
                Write::Post(PostMessageRequest { parent: room.clone(), message, ..Default::default() })
            }
        }
    }
}
