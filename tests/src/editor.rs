//! Clients that edit a document concurrently, each with its own Yjs replica.
//!
//! An author pushes its edits through a session and applies the updates of other authors. A reader only applies
//! updates. Authors and readers use only the public API. They receive updates, full document states in several parts,
//! and a `Live` frame once they have caught up.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use conclave_client::{Client, EventStream, Session, Subscription, Update};
use conclave_document::{Edit, Replica};
use conclave_proto::v1::{OpenDocumentRequest, PushUpdateRequest, PushUpdateResponse, Subscribe};
use conclave_types::{Clocks, YjsClient};
use conclave_workload::news::{Assembly, News, ROOT, news};
use futures::StreamExt;
use futures::stream::FuturesOrdered;
use tokio::sync::watch;

use crate::progress::Progress;
use crate::trace::{ConcurrentEdit, ConcurrentEditingTrace, Patch};

/// Time for which a stream tries to reconnect. Longer than any fault that a test injects.
const RECONNECT_FOR: Duration = Duration::from_secs(30);

/// Maximum time that an author waits without making progress. After this time the test assumes that an update or a
/// reply was lost, and fails.
const STILL_FOR: Duration = Duration::from_secs(30);

/// Applies the patches to a replica in one transaction and returns the update.
pub fn edit(replica: &mut Replica, patches: &[Patch]) -> Result<Bytes> {
    let edits: Vec<Edit> = patches
        .iter()
        .map(|Patch(position, deleted, inserted)| Edit {
            at: *position as u32,
            delete: *deleted as u32,
            insert: inserted.clone(),
        })
        .collect();
    replica.edit(ROOT, &edits).context("an edit does not fit the replica's text")
}

/// Replays a recorded editing session of one or two authors without a cluster, and returns the final document. Each
/// author edits a separate copy of the document. Before each edit, the author's copy receives the other author's edits
/// that the author had seen in the recording.
pub fn replay_trace_locally(trace: &ConcurrentEditingTrace) -> Result<Bytes> {
    let authors = 0..trace.authors.len();
    let mut copies: Vec<Replica> = authors.clone().map(|author| Replica::new(YjsClient(author as u64 + 1))).collect();
    let mut updates: Vec<Vec<Bytes>> = vec![Vec::new(); copies.len()];
    // `held[a][b]` is the number of author `b`'s updates that author `a`'s copy has applied.
    let mut held = vec![vec![0; copies.len()]; copies.len()];
    while updates.iter().zip(&trace.authors).any(|(typed, edits)| typed.len() < edits.len()) {
        for author in authors.clone() {
            let is_there =
                |next: &ConcurrentEdit| next.after.iter().zip(&updates).all(|(seen, typed)| *seen <= typed.len());
            let Some(next) = trace.authors[author].get(updates[author].len()).filter(|next| is_there(next)) else {
                continue;
            };
            for other in authors.clone().filter(|other| *other != author) {
                for update in &updates[other][held[author][other]..next.after[other]] {
                    copies[author].apply(update)?;
                }
                held[author][other] = next.after[other];
            }
            updates[author].push(edit(&mut copies[author], &next.patches)?);
        }
    }
    let mut whole = Replica::new(YjsClient(u64::from(u32::MAX)));
    for copy in copies {
        whole.apply(&copy.diff(&Clocks::new())?)?;
    }
    Ok(whole.diff(&Clocks::new())?)
}

/// Replays one author's edits from a recorded editing trace through a session, with as many edits in flight as the
/// session allows. Before each edit, applies exactly those updates of other authors that this author had seen at that
/// point of the recording. Updates that arrive earlier wait in a buffer.
pub async fn push_edits_of_author(
    session: &Session,
    document: &str,
    author: usize,
    edits: &[ConcurrentEdit],
    progress: &Progress,
) -> Result<Replica> {
    let mut replica = Replica::new(YjsClient(author as u64 + 1));
    let subscribe = Subscribe { resource: document.to_owned(), ..Default::default() };
    let mut others = session.subscribe(subscribe).await.context("open the document")?;
    let (mut assembly, mut waiting, mut merged) = (Assembly::default(), VecDeque::<Bytes>::new(), 0);
    let mut replies = FuturesOrdered::new();
    let mut remaining = edits.iter().peekable();
    while remaining.peek().is_some() || !replies.is_empty() {
        // Number of the other author's edits that must be applied before this author makes its next edit. This code
        // assumes a trace with two authors.
        let needed = remaining.peek().map(|next| next.after.iter().sum::<usize>() - next.after[author]);
        while needed.is_some_and(|needed| merged < needed)
            && let Some(update) = waiting.pop_front()
        {
            replica.apply(&update).context("another author's update")?;
            merged += 1;
        }
        let may_type = needed.is_some_and(|needed| merged == needed);
        tokio::select! {
            () = tokio::time::sleep(STILL_FOR) => bail!(
                "author {author} stands still: {} edits left, the next builds on {needed:?} edits of others, {merged} are \
                 merged, {} wait, {} replies are due",
                remaining.len(),
                waiting.len(),
                replies.len()
            ),
            Some(reply) = replies.next(), if !replies.is_empty() => {
                let _: PushUpdateResponse = Result::context(reply, "a push failed")?;
                progress.note(1);
            }
            told = others.next() => {
                let told = told.context("the document's subscription ended")??;
                if let News::Updates(updates) = news(told, &mut assembly)? {
                    waiting.extend(updates);
                }
            }
            () = session.ready(), if may_type => {
                let Some(next) = remaining.next() else { continue };
                let update = edit(&mut replica, &next.patches)?;
                let request = PushUpdateRequest { name: document.to_owned(), update, ..Default::default() };
                replies.push_back(session.push_update(request));
            }
        }
    }
    for update in waiting {
        replica.apply(&update)?;
    }
    Ok(replica)
}

/// Source of a reader's document updates.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a test has a few readers, and never moves them")]
pub enum Source {
    Session(Subscription),
    Stream(EventStream<OpenDocumentRequest>),
}

impl Source {
    async fn next(&mut self) -> Result<Update> {
        let told = match self {
            Source::Session(subscription) => subscription.next().await,
            Source::Stream(stream) => stream.next().await,
        };
        Ok(told.context("the document's stream ended")??)
    }
}

/// Receives the state vector of the finished document, at which a reader stops. Holds `None` until that state vector is
/// known.
pub type End = watch::Receiver<Option<Clocks>>;

/// Applies a document's updates until the replica reaches the state vector `end`, and returns the text.
pub async fn read_until_state_vector_is_reached(mut source: Source, mut end: End) -> Result<String> {
    let mut replica = Replica::new(YjsClient(1 << 40));
    let mut assembly = Assembly::default();
    loop {
        let is_complete = end.borrow_and_update().as_ref().is_some_and(|end| holds(&replica.clocks(), end));
        if is_complete {
            break;
        }
        tokio::select! {
            told = source.next() => if let News::Updates(updates) = news(told?, &mut assembly)? {
                for update in updates {
                    replica.apply(&update)?;
                }
            },
            changed = end.changed() => changed.context("nobody says where the text ends")?,
        }
    }
    ensure!(!replica.has_updates_awaiting_dependencies(), "updates came before those that they build on");
    Ok(replica.text(ROOT))
}

pub fn holds(clocks: &Clocks, wanted: &Clocks) -> bool {
    wanted.iter().all(|(client, clock)| clocks.get(client).is_some_and(|held| held >= clock))
}

/// Opens a document as a server stream that reconnects automatically.
pub async fn open(client: &Client, document: &str) -> Result<Source> {
    let request = OpenDocumentRequest { name: document.to_owned(), ..Default::default() };
    let stream = client.open_document(request).await.context("open the document")?;
    Ok(Source::Stream(stream.reconnecting(RECONNECT_FOR)))
}

/// Subscribes to a document through a session.
pub async fn subscribe(session: &Session, document: &str) -> Result<Source> {
    let request = Subscribe { resource: document.to_owned(), ..Default::default() };
    Ok(Source::Session(session.subscribe(request).await.context("open the document")?))
}
