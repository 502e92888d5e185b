//! Passes one mail to all its recipients.
//!
//! SMTP has one answer for all recipients. If only some got the mail, the sender is asked to try again, and a record
//! `partial/HASH` in the cluster's room `mail` lists those that the next attempt skips. One full mailbox therefore
//! neither holds up nor floods the others.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use conclave_edge::Transaction;
use conclave_edge::history::{History, Log};
use mail_parser::DateTime;
use sha2::{Digest, Sha256};

use crate::contents::Contents;
use crate::envelope::{Envelope, Sender};
use crate::headers::Headers;
use crate::reply::{OK, Reply};
use crate::{inbox, relay, repair, sent};

/// Time after which mail servers usually give up.
pub const PARTIAL_TTL: Duration = Duration::from_secs(5 * 24 * 60 * 60);
static HISTORY: History = History { trim: |room| room.drop_oldest(&[Log::Hashed("partial/")]), max_bytes: None };
const LOOP: Reply = Reply::new(554, "5.4.6 mail loop: too many Received headers, or Delivered-To names the recipient");

/// A mail that has passed all checks.
pub struct Mail {
    pub id: String,
    pub headers: Headers,
    /// This cluster's header `Received`, with its line end.
    pub received: String,
    pub content: Bytes,
}

/// Returns the mail's id once every recipient's room or the relay has it. `source` is the start of the header
/// `Received`.
pub async fn deliver(envelope: &Envelope, source: &str, content: Bytes) -> Result<String, Reply> {
    deliver_as(envelope, source, content.clone(), &content, PARTIAL_TTL).await
}

/// Like [`deliver`]. A repeated mail has the same `identity`, and comes within `patience`.
pub async fn deliver_as(
    envelope: &Envelope,
    source: &str,
    content: Bytes,
    identity: &[u8],
    patience: Duration,
) -> Result<String, Reply> {
    let mail = check(envelope, source, content)?;

    let store = envelope.edge.cluster_room("mail").with_history(&HISTORY);
    let hash = Sha256::new().chain_update(&envelope.from).chain_update("\n").chain_update(identity).finalize();
    let key = format!("partial/{}", hex::encode(hash));
    let mut served =
        Box::pin(store.get::<BTreeSet<String>>(&key)).await?.map(|stored| stored.value).unwrap_or_default();
    let is_repeated = !served.is_empty();

    let open = envelope.recipients().into_iter().filter(|to| !served.contains(*to)).collect();
    let allowance = Box::pin(sent::reserve(envelope, &mail, open)).await?;
    let results = Box::pin(hand_over(envelope, &mail, &served)).await;
    if let Some(allowance) = allowance {
        Box::pin(allowance.settle(&mail, &results)).await;
    }
    Box::pin(sent::record(envelope, &mail, &results)).await;
    served.extend(results.iter().filter(|(_, reply)| *reply == OK).map(|(recipient, _)| recipient.clone()));
    // The lowest code is a temporary failure, if there is one.
    let failure =
        results.into_iter().map(|(_, reply)| reply).filter(|reply| *reply != OK).min_by_key(|reply| reply.code);

    let mut transaction = Transaction::default();
    let answer = match failure {
        Some(reply) if served.is_empty() => Err(reply),
        Some(reply) => {
            transaction.put_with_ttl(&key, &served, patience);
            Err(Reply::new(450, "4.2.0 only some recipients got the mail; send it again for the rest")
                .with(&reply.text))
        }
        None => Ok(mail.id),
    };
    if answer.is_ok() && is_repeated {
        transaction.delete(&key);
    }
    if let Err(error) = Box::pin(transaction.commit(&store)).await {
        tracing::debug!(%error, "the record of a partial delivery was not changed");
    }
    answer
}

fn check(envelope: &Envelope, source: &str, mut content: Bytes) -> Result<Mail, Reply> {
    let mut headers = Headers::parse(&content)?;
    if let Some(origin) = envelope.origin.as_ref().filter(|origin| !headers.is_only_from(&origin.address)) {
        let reply = Reply::new(550, "5.7.1 From and Sender must name only the sending mailbox").with(&origin.address);
        return Err(envelope.sender.denied(&envelope.edge, Some(origin), reply));
    }
    // One answer holds for all recipients, so a loop of one must not bounce the mail of the others.
    if envelope.recipients().into_iter().all(|recipient| headers.shows_loop(recipient)) {
        return Err(LOOP);
    }
    let now_ms = envelope.edge.now_ms();
    let (id, date) = (sent::new_id(now_ms), DateTime::from_timestamp((now_ms / 1_000) as i64).to_rfc822());
    let received = format!("Received: {source}by {} id {id};\r\n\t{date}\r\n", envelope.options.domains.host_name());
    // Any change to a stranger's mail could break its signature.
    if !matches!(envelope.sender, Sender::Stranger) {
        let mut added = if headers.has("date") { String::new() } else { format!("Date: {date}\r\n") };
        if !headers.has("message-id") {
            let domain = envelope.origin.as_ref().and_then(|origin| origin.address.rsplit('@').next());
            headers.message_id = format!("{id}@{}", domain.unwrap_or(envelope.options.domains.host_name()));
            added += &format!("Message-ID: <{}>\r\n", headers.message_id);
        }
        content = repair::submission(added, &content);
    }
    Ok(Mail { id, headers, received, content })
}

/// Returns the result for each recipient that was tried. The relay comes first, so that its refusal leaves no copy.
async fn hand_over(envelope: &Envelope, mail: &Mail, served: &BTreeSet<String>) -> Vec<(String, Reply)> {
    let mut results = Vec::new();
    let remote: Vec<String> = envelope.remote.iter().filter(|to| !served.contains(*to)).cloned().collect();
    let mut rest = remote.as_slice();
    let mut batch_size = rest.len();
    while let Some(batch) = rest.chunks(batch_size.max(1)).next() {
        let mut reply = Box::pin(relay::send(envelope, batch, mail)).await.err().unwrap_or(OK);
        if reply.code == relay::TOO_MANY_RECIPIENTS {
            if batch.len() > 1 {
                batch_size = batch.len() / 2;
                continue;
            }
            reply.code = 450;
        }
        rest = &rest[batch.len()..];
        results.extend(batch.iter().map(|recipient| (recipient.clone(), reply.clone())));
        if reply != OK {
            return results;
        }
    }
    if envelope.local.is_empty() {
        return results;
    }
    let content = mail.content.clone();
    // A mail that the parser fails on still arrives as a file.
    let contents = tokio::task::spawn_blocking(move || Contents::of(&content)).await.unwrap_or_default();
    for (to, mailbox) in &envelope.local {
        if !served.contains(to) {
            let reply = Box::pin(inbox::store(envelope, to, mailbox, mail, &contents)).await.err().unwrap_or(OK);
            results.push((to.clone(), reply));
        }
    }
    results
}
