//! Lets editors type into one document while other authors write into the document with commits.
//!
//! Every author has its own Yjs replica, applies the updates of the others, and edits at random positions. Some commits
//! have a condition that must fail. At the end, all replicas must have the same text as the server.

use std::cell::RefCell;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use conclave_client::{Client, ClientError, Session, Subscription};
use conclave_document::Replica;
use conclave_proto::v1::{
    CommitCondition, CommitRequest, CommitResponse, CommitWrite, DescribeDocumentRequest, EntryRevision, ErrorReason,
    PushUpdateRequest, PutEntryRequest, Subscribe, commit_condition, commit_write,
};
use conclave_types::{Clocks, YjsClient};
use conclave_workload::dice::Dice;
use conclave_workload::news::{Assembly, News, ROOT, news, root_text_from_json};
use conclave_workload::patience::eventually;
use futures::StreamExt;
use futures::future::try_join_all;
use futures::stream::FuturesOrdered;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::editor::holds;

pub const EDITORS: usize = 10;
/// Number of authors that take turns to commit, each with one commit in flight.
pub const COMMIT_AUTHORS: usize = 5;
/// Every n-th commit has a condition that fails; this constant is n.
pub const REFUSED_COMMIT_EVERY: u32 = 5;
/// One in every `DELETION_EVERY` keystrokes deletes a character.
const DELETION_EVERY: u32 = 10;
/// Text that only refused commits insert.
const REFUSED_TEXT: &str = "!";

/// Schedule of `count` actions, one every `interval`.
#[derive(Debug, Clone, Copy)]
pub struct Schedule {
    pub count: u32,
    pub interval: Duration,
}

/// The results of a run. Each latency is measured from the time at which the request was scheduled to be sent until its
/// response.
#[derive(Debug, Default)]
pub struct Observations {
    pub keystroke_latencies: Vec<Duration>,
    /// Number of NEED_SYNC errors that the editors got.
    pub need_sync_errors: usize,
    pub commit_latencies: Vec<Duration>,
    /// Time from the start of the run to the response to the last commit.
    pub commits_took: Duration,
    /// Number of commits that the test meant to be refused, and that were refused.
    pub refused_commits: usize,
    /// Errors of the commits that should have succeeded, because their condition was true.
    pub unexpected_commit_errors: Vec<ClientError>,
    /// The text on which all replicas and the server agree.
    pub text: String,
}

/// Runs editors that type in a document, and authors that commit to the same document. Each editor and each author uses
/// one of the `clients`. `keystrokes` is the schedule of each editor, and `commits` is the schedule of all commit
/// authors together. Has no time limit of its own.
pub async fn run_editors_and_commit_authors(
    clients: Vec<Client>,
    room: &str,
    keystrokes: Schedule,
    commits: Schedule,
) -> Result<Observations> {
    ensure!(clients.len() == EDITORS + COMMIT_AUTHORS, "each author needs a client");
    let (room, observed) = (format!("rooms/{room}"), RefCell::default());
    // Retry a first write until it succeeds. Writing a state entry needs feature level 2. The
    // gateway and the room's leader may learn of that level a moment later than the test.
    let put = PutEntryRequest { name: format!("{room}/state/started"), ..Default::default() };
    eventually("the first entry", || async { Ok(clients[0].put_entry(put.clone()).await?) }).await?;
    let authors = clients.into_iter().enumerate().map(|(number, client)| Author::open(client, &room, number));
    let (authors, subscriptions): (Vec<_>, Vec<_>) = try_join_all(authors).await?.into_iter().unzip();
    let (editors, commit_authors) = authors.split_at(EDITORS);
    let (end_tx, end_rx) = watch::channel(None);
    let begun = Instant::now();
    let writing = async {
        tokio::try_join!(
            try_join_all(editors.iter().map(|editor| editor.simulate_typing(begun, keystrokes, &observed))),
            try_join_all(commit_authors.iter().map(|author| author.make_commits(begun, commits, &observed))),
        )?;
        end_tx.send_replace(Some(authors.iter().filter_map(Author::own_yjs_client_and_clock).collect()));
        Ok(())
    };
    let following = authors.iter().zip(subscriptions).map(|(author, updates)| author.follow(updates, end_rx.clone()));
    tokio::try_join!(writing, try_join_all(following))?;
    let text = require_equal_texts(&authors).await?;
    Ok(Observations { text, ..observed.into_inner() })
}

async fn require_equal_texts(authors: &[Author]) -> Result<String> {
    let request = DescribeDocumentRequest { name: authors[0].document.clone(), ..Default::default() };
    let text = root_text_from_json(&authors[0].client.describe_document(request).await?.json)?;
    ensure!(!text.contains(REFUSED_TEXT), "the document contains the update of a refused commit");
    for author in authors {
        ensure!(author.replica.borrow().text(ROOT) == text, "the text of author {} is not the server's", author.number);
    }
    Ok(text)
}

/// A client that writes to the document, either by typing or with commits, and its copy of the document.
struct Author {
    number: usize,
    client: Client,
    session: Session,
    room: String,
    document: String,
    replica: RefCell<Replica>,
    dice: RefCell<Dice>,
}

impl Author {
    async fn open(client: Client, room: &str, number: usize) -> Result<(Author, Subscription)> {
        let (session, document) = (Session::open(&client, room).await?, format!("{room}/documents/notes"));
        let updates = session.subscribe(Subscribe { resource: document.clone(), ..Default::default() }).await?;
        let (replica, dice) = (Replica::new(yjs_client(number)).into(), Dice::new(number as u64).into());
        Ok((Author { number, client, session, room: room.to_owned(), document, replica, dice }, updates))
    }

    /// Applies the updates of the other authors until the replica has reached the state vector `end`.
    async fn follow(&self, mut updates: Subscription, mut end: watch::Receiver<Option<Clocks>>) -> Result<()> {
        let mut assembly = Assembly::default();
        while !end.borrow_and_update().as_ref().is_some_and(|end| holds(&self.replica.borrow().clocks(), end)) {
            tokio::select! {
                next = updates.next() => {
                    if let News::Updates(updates) = news(next.context("the subscription ended")??, &mut assembly)? {
                        updates.iter().try_for_each(|update| self.replica.borrow_mut().apply(update).map(drop))?;
                    }
                }
                changed = end.changed() => changed?,
            }
        }
        Ok(())
    }

    /// Sends one document update for each keystroke, without waiting for earlier responses. Resends an update that the
    /// server refuses with NEED_SYNC.
    async fn simulate_typing(
        &self,
        begun: Instant,
        keystrokes: Schedule,
        observed: &RefCell<Observations>,
    ) -> Result<()> {
        let push = |due: Instant, update: Bytes| {
            let reply = self.session.push_update(self.push_request(update.clone()));
            async move { (due, update, reply.await) }
        };
        let first_due = begun + keystrokes.interval * self.number as u32 / EDITORS as u32;
        let (mut typed, mut replies) = (0, FuturesOrdered::new());
        while typed < keystrokes.count || !replies.is_empty() {
            let due = first_due + keystrokes.interval * typed;
            tokio::select! {
                () = sleep_until(due), if typed < keystrokes.count => {
                    typed += 1;
                    // The last keystroke must be an insertion. `follow` detects the end of the typing from the state
                    // vector, and a deletion does not advance the state vector.
                    let deletes = typed % DELETION_EVERY == 0 && typed < keystrokes.count;
                    replies.push_back(push(due, if deletes { self.delete_character()? } else { self.insert("e")? }));
                }
                Some((due, update, reply)) = replies.next(), if !replies.is_empty() => match reply {
                    Ok(_) => observed.borrow_mut().keystroke_latencies.push(due.elapsed()),
                    Err(error) if error.reason == Some(ErrorReason::NeedSync) => {
                        observed.borrow_mut().need_sync_errors += 1;
                        replies.push_back(push(due, update));
                    }
                    Err(error) => return Err(error).context("a keystroke"),
                },
            }
        }
        Ok(())
    }

    /// Makes this author's share of the commits. Each commit pushes a document update and puts the author's own
    /// key-value entry. The commit requires that this entry is still at the revision that the author last wrote. The
    /// update of a failed commit is sent again in the next commit.
    async fn make_commits(&self, begun: Instant, commits: Schedule, observed: &RefCell<Observations>) -> Result<()> {
        let position = self.number - EDITORS;
        let (mut revision, mut unsent) = (0, None);
        for (turn, slot) in (0..).zip((position as u32..commits.count).step_by(COMMIT_AUTHORS)) {
            let due = begun + commits.interval * slot;
            sleep_until(due).await;
            let update = unsent.take().map_or_else(|| self.insert("commit "), Ok)?;
            let request = self.commit_request(revision, update.clone());
            if (turn + self.number as u32).is_multiple_of(REFUSED_COMMIT_EVERY) {
                revision = self.provoke_commit_conflict(request).await?;
                observed.borrow_mut().refused_commits += 1;
                unsent = Some(update);
            } else {
                match self.commit(request).await {
                    Ok(response) => revision = response.results.first().context("no result of the put")?.revision,
                    Err(error) => {
                        observed.borrow_mut().unexpected_commit_errors.push(error);
                        unsent = Some(update);
                    }
                }
            }
            let mut observed = observed.borrow_mut();
            observed.commit_latencies.push(due.elapsed());
            observed.commits_took = begun.elapsed();
        }
        if let Some(update) = unsent {
            self.session.push_update(self.push_request(update)).await.context("the update of the last commit")?;
        }
        Ok(())
    }

    /// Changes the author's entry, and then sends a commit that requires the entry's old revision. Fails unless the
    /// commit is refused. Returns the entry's new revision.
    ///
    /// If the commit is sent as a session frame, it is sent right after the put that changes the entry, without waiting
    /// for the reply. The leader then usually checks the commit before the put is applied. So the leader wrongly
    /// expects the commit to succeed and its document updates to be applied. Of all refused commits, such a commit is
    /// the most likely to disturb the document's editors.
    async fn provoke_commit_conflict(&self, mut request: CommitRequest) -> Result<u64> {
        let refused_update = Replica::new(yjs_client(EDITORS + COMMIT_AUTHORS)).insert(ROOT, 0, REFUSED_TEXT)?;
        let kind = Some(commit_write::Kind::PushUpdate(self.push_request(refused_update)));
        request.writes.push(CommitWrite { kind });
        let put = self.session.put_entry(self.put_request());
        let (put, committed) = if self.sends_commits_in_session() {
            tokio::join!(put, self.commit(request))
        } else {
            (put.await, self.commit(request).await)
        };
        match committed {
            Err(error) if error.reason == Some(ErrorReason::ConditionFailed) => Ok(put?.revision),
            other => bail!("a commit whose condition does not hold ended with {other:?}"),
        }
    }

    async fn commit(&self, request: CommitRequest) -> Result<CommitResponse, ClientError> {
        if self.sends_commits_in_session() {
            self.session.commit(request).await
        } else {
            self.client.commit(request).await
        }
    }

    fn sends_commits_in_session(&self) -> bool {
        self.number.is_multiple_of(2)
    }

    fn commit_request(&self, revision: u64, update: Bytes) -> CommitRequest {
        let put = self.put_request();
        let condition = commit_condition::Kind::Entry(EntryRevision { name: put.name.clone(), revision });
        let writes = [commit_write::Kind::PutEntry(put), commit_write::Kind::PushUpdate(self.push_request(update))];
        CommitRequest {
            parent: self.room.clone(),
            conditions: vec![CommitCondition { kind: Some(condition) }],
            writes: writes.map(|kind| CommitWrite { kind: Some(kind) }).into(),
            ..Default::default()
        }
    }

    fn put_request(&self) -> PutEntryRequest {
        let name = format!("{}/state/authors/{}", self.room, self.number);
        PutEntryRequest { name, value: "writing".into(), ..Default::default() }
    }

    fn push_request(&self, update: Bytes) -> PushUpdateRequest {
        PushUpdateRequest { name: self.document.clone(), update, ..Default::default() }
    }

    fn insert(&self, text: &str) -> Result<Bytes> {
        let position = self.dice.borrow_mut().roll(self.text_length() + 1);
        Ok(self.replica.borrow_mut().insert(ROOT, position as u32, text)?)
    }

    fn delete_character(&self) -> Result<Bytes> {
        let position = self.dice.borrow_mut().roll(self.text_length());
        Ok(self.replica.borrow_mut().delete(ROOT, position as u32, 1)?)
    }

    /// Returns the number of characters. All text is ASCII, so bytes and Yjs positions agree.
    fn text_length(&self) -> usize {
        self.replica.borrow().text(ROOT).len()
    }

    /// Returns the author's Yjs client and its clock, or `None` if the author has inserted nothing.
    fn own_yjs_client_and_clock(&self) -> Option<(YjsClient, u64)> {
        let client = yjs_client(self.number);
        self.replica.borrow().clocks().get(&client).map(|clock| (client, *clock))
    }
}

fn yjs_client(author: usize) -> YjsClient {
    YjsClient(author as u64 + 1)
}
