//! Writes to one room with several requests in flight. Opens a new session whenever the current session fails.

use std::time::Duration;

use anyhow::Result;
use conclave_client::{Client, ClientError, Session};
use conclave_proto::v1::{ErrorReason, NewItem, NewMessage, PostMessageRequest, SendItemsRequest};
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::watch;
use tokio::time::Interval;

use super::book::Kind;
use super::{SharedBook, lock};

/// Interval between two requests of one writer. Fifty requests per second in each room are enough to fill logs and SST
/// files, but do not saturate a two-core machine.
const PACE: Duration = Duration::from_millis(20);
/// Maximum number of requests in flight. With several in flight, a fault hits requests at different stages of
/// processing.
const IN_FLIGHT: usize = 16;
/// Interval, in requests, at which the writer sends a queue item. All other requests post a room message.
const ITEM_EVERY: u64 = 8;
/// Delay before another attempt to open a session. Opening fails while the cluster has no quorum.
const OPEN_AGAIN_AFTER: Duration = Duration::from_millis(100);

struct Answer {
    number: u64,
    told: Result<Acknowledgement, ClientError>,
}

enum Acknowledgement {
    Message { revision: u64 },
    Item { place: u64, revision: u64 },
}

pub async fn write(client: Client, book: SharedBook, mut stop: watch::Receiver<bool>) -> Result<()> {
    let room = lock(&book).room().to_owned();
    let mut pace = tokio::time::interval(PACE);
    pace.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    while !*stop.borrow() {
        match Session::open(&client, &room).await {
            Ok(session) => {
                write_until_session_ends(&session, &book, &mut pace, &mut stop).await;
                session.close().await;
            }
            Err(_) => tokio::time::sleep(OPEN_AGAIN_AFTER).await,
        }
    }
    Ok(())
}

/// Writes until the session is lost or the writer is stopped, then waits for all responses.
async fn write_until_session_ends(
    session: &Session,
    book: &SharedBook,
    pace: &mut Interval,
    stop: &mut watch::Receiver<bool>,
) {
    let mut in_flight: FuturesUnordered<BoxFuture<'static, Answer>> = FuturesUnordered::new();
    let mut is_lost = false;
    while !is_lost && !*stop.borrow() || !in_flight.is_empty() {
        tokio::select! {
            Some(answer) = in_flight.next() => is_lost |= note(book, answer),
            _ = pace.tick(), if !is_lost && !*stop.borrow() && in_flight.len() < IN_FLIGHT => {
                in_flight.push(ask(session, book));
            }
        }
    }
}

fn ask(session: &Session, book: &SharedBook) -> BoxFuture<'static, Answer> {
    let mut book = lock(book);
    if (book.asked() + 1).is_multiple_of(ITEM_EVERY) {
        let (number, body) = book.ask(Kind::Item);
        let items = vec![NewItem { body, ..Default::default() }];
        let reply = session.send_items(SendItemsRequest { parent: book.queue(), items, ..Default::default() });
        let told = async move {
            reply.await.map(|sent| Acknowledgement::Item { place: sent.first_item, revision: sent.revision })
        };
        told.map(move |told| Answer { number, told }).boxed()
    } else {
        let (number, body) = book.ask(Kind::Message);
        let message = Some(NewMessage { r#type: "entry".into(), body, ..Default::default() });
        let request = PostMessageRequest { parent: book.room().to_owned(), message, ..Default::default() };
        let reply = session.post_message(request);
        let told = async move { reply.await.map(|posted| Acknowledgement::Message { revision: posted.revision }) };
        told.map(move |told| Answer { number, told }).boxed()
    }
}

/// Records the response to one write in `book`. Returns true if the write failed in a way that makes the session
/// unusable.
fn note(book: &SharedBook, answer: Answer) -> bool {
    let mut book = lock(book);
    match answer.told {
        Ok(Acknowledgement::Message { revision }) => book.record_acknowledged_message(answer.number, revision),
        Ok(Acknowledgement::Item { place, revision }) => book.record_acknowledged_item(answer.number, place, revision),
        // An overload error rejects only this request, so the writer keeps using the session.
        Err(error) if error.reason == Some(ErrorReason::Overloaded) => book.refused += 1,
        Err(_) => {
            book.unknown += 1;
            return true;
        }
    }
    false
}
