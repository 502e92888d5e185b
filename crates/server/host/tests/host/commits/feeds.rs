//! Tests that a stream or subscription never splits the events of one commit across several batches.

mod history;
mod reader;

use conclave_proto::methods::Framed;
use conclave_proto::v1;
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::watch_entries_response::Body as WatchBody;

use super::LAB;
use super::requests::{commit, post, put};
use crate::cluster::{Cluster, THREE_HOSTS};
use crate::state::requests::{self, watch};
use crate::state::watcher::Watcher;
use crate::state::{start_cluster_with_lab_room, start_host_with_lab_room};

use history::{History, LARGE_BYTES, SHOWN, put_entry_hidden_from_watchers, put_entry_matching_feed_filter};
use reader::{Batch, Feed, Reader};

const ROOM_FEEDS: [Feed; 4] =
    [Feed::WatchRoom, Feed::WatchRoomMessages, Feed::WatchRoomWithLimitedToken, Feed::SubscribeToRoom];
const ENTRY_AND_MESSAGE_FEEDS: [Feed; 3] = [Feed::WatchEntries, Feed::SubscribeToEntries, Feed::FollowMessages];

/// Checks that a reader that resumes from the cursor of any of the batches gets exactly the later events.
async fn check_resuming_after_each_batch(cluster: &Cluster, history: &History, feed: Feed, batches: &[Batch]) {
    for Batch { cursor, .. } in batches {
        history.check(feed, *cursor, &Reader::open(cluster, feed, *cursor).await.until_live().await);
    }
}

/// Makes all commits first, then opens a reader for each of `feeds` and checks the event batches that it receives. Also
/// checks that a reader can resume after each batch, on the same leader.
async fn check_readers_that_start_late(feeds: &[Feed]) {
    let (cluster, ada) = start_host_with_lab_room().await;
    let mut history = History::start_after_creating_document(&ada).await;
    history.make_oversized_commits(&ada).await;
    for &feed in feeds {
        let batches = Reader::open(&cluster, feed, history.start).await.until_live().await;
        history.check(feed, history.start, &batches);
        assert!(batches.len() >= 3, "{feed:?} sent only {} batches", batches.len());
        check_resuming_after_each_batch(&cluster, &history, feed, &batches).await;
    }
}

/// Checks the event batches that arrive on each kind of stream in `feeds`. The first check is made live, as the commits
/// happen. The second is made after the streams resume on a new leader.
async fn check_live_and_resumed_subscribers(feeds: &[Feed]) {
    let (mut cluster, ada) = start_cluster_with_lab_room(THREE_HOSTS).await;
    let mut history = History::start_after_creating_document(&ada).await;
    let mut readers = Vec::new();
    for &feed in feeds {
        let mut reader = Reader::open(&cluster, feed, history.start).await;
        assert!(reader.until_live().await.is_empty());
        readers.push((feed, reader));
    }
    history.make_oversized_commits(&ada).await;
    let mut received = Vec::new();
    for (feed, mut reader) in readers {
        let batches = reader.until_revision(history.last_revision(feed)).await;
        history.check(feed, history.start, &batches);
        received.push((feed, batches));
    }

    let (leader, term) = cluster.leader("lab").await;
    cluster.kill(leader).await;
    cluster.wait_for_next_leader("lab", term).await;
    cluster.retry_on_current_leader("lab", "ada", async |ada| ada.get_room("lab").await).await.1.unwrap();
    for (feed, batches) in received {
        check_resuming_after_each_batch(&cluster, &history, feed, &batches).await;
    }
}

#[tokio::test]
async fn room_watchers_that_catch_up_get_whole_commits_and_can_resume_after_any_batch() {
    check_readers_that_start_late(&ROOM_FEEDS).await;
}

#[tokio::test]
async fn entry_and_message_readers_that_catch_up_get_whole_commits_and_can_resume_after_any_batch() {
    check_readers_that_start_late(&ENTRY_AND_MESSAGE_FEEDS).await;
}

#[tokio::test]
async fn document_reader_that_catches_up_gets_whole_commits_and_can_resume_after_any_batch() {
    check_readers_that_start_late(&[Feed::OpenDocument]).await;
}

#[tokio::test]
async fn room_watchers_get_each_commit_in_one_batch_live_and_after_resuming_on_a_new_leader() {
    check_live_and_resumed_subscribers(&ROOM_FEEDS).await;
}

#[tokio::test]
async fn live_entry_and_message_readers_get_whole_commits_and_can_resume_on_a_new_leader() {
    check_live_and_resumed_subscribers(&ENTRY_AND_MESSAGE_FEEDS).await;
}

#[tokio::test]
async fn live_document_reader_gets_whole_commits_and_can_resume_on_a_new_leader() {
    check_live_and_resumed_subscribers(&[Feed::OpenDocument]).await;
}

#[tokio::test]
async fn page_of_entry_changes_exceeds_the_page_size_rather_than_splitting_a_commit() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let mut history = History::start_after_creating_document(&ada).await;
    history.make_oversized_commits(&ada).await;
    for page_size in [1, 7, 100, 256] {
        let mut request = v1::ListEntryChangesRequest { page_size, ..requests::history(SHOWN) };
        let mut pages = Vec::new();
        while pages.is_empty() || !request.page_token.is_empty() {
            let page = ada.state().list_entry_changes(ada.request(request.clone())).await.unwrap().into_inner();
            // `history.check` needs a resume cursor (a revision) for each page, but a page has only a page token. Use
            // the revision at which the page's last commit ends.
            let cursor = page.events.last().map_or(0, |last| last.revision.max(last.commit_revision));
            pages.push(Batch { cursor, events: page.events });
            request.page_token = page.next_page_token;
        }
        history.check(Feed::WatchEntries, history.start, &pages);
        assert!(pages.len() > 1, "all changes came in one page of size {page_size}");
    }
}

#[tokio::test]
async fn commits_made_during_a_watchers_snapshot_arrive_after_it_and_each_in_one_batch() {
    let (cluster, ada) = start_host_with_lab_room().await;
    // Together, these entries exceed all transport buffers. The host therefore cannot finish sending the snapshot while
    // the watcher is not reading.
    for number in 0..50 {
        ada.commit(commit([
            put_entry_matching_feed_filter(2 * number, 128 << 10),
            put_entry_matching_feed_filter(2 * number + 1, 128 << 10),
        ]))
        .await
        .unwrap();
    }
    let bob = cluster.caller_at_leader("lab", "bob").await;
    let mut watcher = Watcher::open(&bob, watch(SHOWN, 0)).await.unwrap();
    let (revision, first_part) = watcher.snapshot_part().await;
    let mut history = History::starting_at(revision);
    for _ in 0..3 {
        let writes = (0..4)
            .flat_map(|number| [put_entry_matching_feed_filter(number, LARGE_BYTES), put_entry_hidden_from_watchers()]);
        history.commit(&ada, writes.collect()).await;
    }

    watcher.read_rest_of_snapshot(revision, first_part).await;
    let mut batches = Vec::new();
    while let WatchBody::EventBatch(batch) = watcher.next().await.unwrap() {
        batches.push(Batch { cursor: watcher.cursor, events: batch.events().unwrap() });
    }
    history.check(Feed::WatchEntries, revision, &batches);
    check_resuming_after_each_batch(&cluster, &history, Feed::WatchEntries, &batches).await;
}

#[tokio::test]
async fn session_gets_the_entry_changes_of_its_own_commit_in_one_batch_before_the_reply() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let mut session = ada.begin("lab").await.unwrap();
    let topics = vec![v1::Topic::State.into(), v1::Topic::Messages.into()];
    let subscribe = v1::Subscribe { resource: LAB.into(), topics, ..Default::default() };
    session.send_subscription_frame(1, 1, v1::client_frame::Body::Subscribe(subscribe));
    assert!(matches!(session.reply(1).await, Body::Subscribed(_)));
    let Body::Live(live) = session.reply(0).await else { panic!("expected the `Live` marker") };

    let large = vec![b'v'; 64 << 10];
    session.ask(2, commit([put("state/a", large.clone()), put("state/b", large), post("", "own")]).into_body());
    let frame = session.next().await.unwrap();
    let Some(Body::EventBatch(batch)) = frame.body else { panic!("expected events before the reply") };
    let events: Vec<_> = batch.events().unwrap().iter().map(|event| (event.revision, event.commit_revision)).collect();
    let last = live.revision + 3;
    assert_eq!((events, frame.revision), (vec![(last - 2, last), (last - 1, last)], last));
    assert!(matches!(session.reply(2).await, Body::Commit(response) if response.revision == last));
}
