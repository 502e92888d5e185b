//! Limits and records the mail that a mailbox sends, in the project's system room `mail`. All entries expire.
//!
//! | key | value |
//! | --- | --- |
//! | `counts/HOUR/ADDRESS` | number of recipients |
//! | `counts/HOUR/ADDRESS/HASH` | number of answers to one recipient |
//! | `sent/MAILBOX_UID/ID` | [`Sent`] |

use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::history::{History, Log};
use conclave_edge::{Edge, Room, ServiceContext, Transaction};
use conclave_proto::time::{duration_of_ms, timestamp};
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{AddToEntryRequest, ListSentMailRequest, ListSentMailResponse, SentMail};
use conclave_types::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use crate::delivery::Mail;
use crate::envelope::Envelope;
use crate::reply::{OK, Reply};
use crate::service::find;

const ROOM: &str = "mail";
static HISTORY: History = History { trim: |room| room.drop_oldest(&[Log::Grouped("sent/")]), max_bytes: None };
const HOUR_MS: u64 = 60 * 60 * 1_000;
const RETENTION: Duration = Duration::from_secs(7 * 24 * 60 * 60);
const MAX_ID_BYTES: usize = 64;
/// Maximum number of answers to one recipient in an hour. Two programs that answer each other write a new mail each
/// time, so no header shows their loop.
const MAX_ANSWERS: i64 = 60;

/// The stored form of a `SentMail`.
#[derive(Serialize, Deserialize)]
struct Sent {
    mail_id: String,
    recipient: String,
    message_id: String,
    participant: String,
    relayed: bool,
    code: u32,
    reason: String,
    time_ms: u64,
}

/// Returns an id for a mail, which sorts before those of earlier mail.
pub fn new_id(now_ms: u64) -> String {
    format!("{:016x}{:016x}", u64::MAX - now_ms, Uuid::new_v4().as_u64_pair().1)
}

/// The recipients that a mail in progress has taken of its mailbox's limit.
pub struct Allowance {
    room: Room,
    counter: String,
    reserved: i64,
}

/// Checks the limits of the mailbox that sends the mail, if any.
pub async fn reserve(envelope: &Envelope, mail: &Mail, recipients: Vec<&str>) -> Result<Option<Allowance>, Reply> {
    let Some(origin) = &envelope.origin else { return Ok(None) };
    let counter = format!("state/counts/{}/{}", envelope.edge.now_ms() / HOUR_MS, origin.address);
    let allowance =
        Allowance { room: store(&envelope.edge, &origin.project), counter, reserved: recipients.len() as i64 };
    let mut transaction = Transaction::default();
    transaction.writes.push(add(allowance.counter.clone(), allowance.reserved));
    // Answers are only read here. Those that wait for a silent relay must not look like a loop.
    transaction.writes.extend(allowance.add_answers(mail, &recipients, 0));
    let committed = transaction.commit(&allowance.room).await?.unwrap_or_default();
    let mut sums = committed.response.results.into_iter().map(|result| result.sum.unwrap_or(0));
    let limit = envelope.options.per_hour;
    let refusal = if sums.next().is_some_and(|total| total > i64::from(limit)) {
        Reply::new(450, "4.7.1 the mailbox has sent too much; try again in the next hour")
            .with(&format!("gateway.mail_per_hour is {limit}"))
    } else if sums.any(|answers| answers >= MAX_ANSWERS) {
        Reply::new(554, "5.4.6 mail loop: a mailbox may answer one recipient at most 60 times in an hour")
    } else {
        return Ok(Some(allowance));
    };
    allowance.settle(mail, &[]).await;
    Err(refusal)
}

impl Allowance {
    /// Leaves only the recipients that got the mail in the counts.
    pub async fn settle(self, mail: &Mail, results: &[(String, Reply)]) {
        let served: Vec<&str> = results.iter().filter(|(_, reply)| *reply == OK).map(|(to, _)| to.as_str()).collect();
        let mut transaction = Transaction { conditions: Vec::new(), writes: self.add_answers(mail, &served, 1) };
        let unused = self.reserved - served.len() as i64;
        transaction.writes.extend((unused > 0).then(|| add(self.counter, -unused)));
        if let Err(error) = transaction.commit(&self.room).await {
            tracing::debug!(%error, "the counts of a mailbox stay wrong for this hour");
        }
    }

    fn add_answers(&self, mail: &Mail, recipients: &[&str], delta: i64) -> Vec<Write> {
        let hashes = recipients
            .iter()
            .filter(|_| mail.headers.is_answer())
            .map(|to| hex::encode(Sha256::digest(to.to_ascii_lowercase())));
        hashes.map(|hash| add(format!("{}/{hash}", self.counter), delta)).collect()
    }
}

/// Records the result for each recipient. A failure must not make the sender repeat the mail.
pub async fn record(envelope: &Envelope, mail: &Mail, results: &[(String, Reply)]) {
    let Some(origin) = &envelope.origin else { return };
    let mut transaction = Transaction::default();
    for (index, (recipient, reply)) in results.iter().enumerate() {
        let sent = Sent {
            mail_id: mail.id.clone(),
            recipient: recipient.clone(),
            message_id: mail.headers.message_id.clone(),
            participant: envelope.sender.name_in(&origin.project).unwrap_or_default().to_owned(),
            relayed: envelope.remote.contains(recipient),
            code: reply.code.into(),
            reason: if *reply == OK { String::new() } else { reply.text.to_string() },
            time_ms: envelope.edge.now_ms(),
        };
        transaction.put_with_ttl(&format!("sent/{}/{}-{index:02}", origin.uid, mail.id), &sent, RETENTION);
    }
    if let Err(error) = transaction.commit(&store(&envelope.edge, &origin.project)).await {
        tracing::warn!(%error, mail = mail.id, "the result of a mail was not recorded");
    }
}

pub async fn list(ctx: ServiceContext, request: ListSentMailRequest) -> Result<ListSentMailResponse, ClientError> {
    let ListSentMailRequest { parent, page_size, page_token, id } = request;
    let mailbox = find(&ctx, "parent", &parent).await?.value;
    if id.len() > MAX_ID_BYTES || !id.chars().all(|c| c.is_ascii_hexdigit() || c == '-') {
        return Ok(ListSentMailResponse::default());
    }
    let prefix = format!("sent/{}/{id}", mailbox.uid);
    let (records, next_page_token) = ctx.room(ROOM).page::<Sent>(&prefix, page_size, page_token).await?;
    let sent = records.into_iter().map(|(rest, stored)| stored.value.into_message(format!("{id}{rest}")));
    let sent = sent.filter(|sent| id.is_empty() || sent.id == id || sent.mail_id == id).collect();
    Ok(ListSentMailResponse { sent, next_page_token })
}

impl Sent {
    fn into_message(self, id: String) -> SentMail {
        let Sent { mail_id, recipient, message_id, participant, relayed, code, reason, time_ms } = self;
        let send_time = Some(timestamp(Timestamp(time_ms)));
        SentMail { id, mail_id, recipient, message_id, participant, relayed, code, reason, send_time }
    }
}

fn store(edge: &Edge, project: &str) -> Room {
    edge.project_room(project, ROOM).with_history(&HISTORY)
}

fn add(name: String, delta: i64) -> Write {
    Write::AddToEntry(AddToEntryRequest { name, delta, ttl: Some(duration_of_ms(HOUR_MS)), ..Default::default() })
}
