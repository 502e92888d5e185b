//! Tests the topic `TOPIC_STATE` of `WatchRoom`.

use conclave_proto::v1::entry_change::Kind::Written;
use conclave_proto::v1::{self, Topic};

use super::watcher::Watcher;
use super::{
    LAB, caller_limited_to_state_keys, kinds_and_keys_of, revisions_of, set_max_stored_changes,
    start_host_with_lab_room, write, write_value_to_each_key,
};
use crate::calls::Caller;

async fn post_message(ada: &Caller) -> u64 {
    let message = Some(v1::NewMessage { r#type: "chat".into(), ..Default::default() });
    let request = v1::PostMessageRequest { parent: LAB.into(), message, ..Default::default() };
    ada.messaging().post_message(ada.request(request)).await.unwrap().into_inner().revision
}

/// Alternates between writing an entry and posting a message, and returns the four revisions.
async fn alternate_entry_writes_and_posts(ada: &Caller) -> [u64; 4] {
    [
        write(ada, "phase", "lobby").await,
        post_message(ada).await,
        write(ada, "phase", "play").await,
        post_message(ada).await,
    ]
}

#[tokio::test]
async fn room_watch_sends_past_and_new_state_changes_together_with_messages_in_revision_order() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let stored = alternate_entry_writes_and_posts(&ada).await;
    let mut both = Watcher::watch_room_topics(&ada, &[Topic::State, Topic::Messages], 0).await;
    let mut only_messages = Watcher::watch_room_topics(&ada, &[Topic::Messages], 0).await;
    assert_eq!(revisions_of(&both.events(4).await), stored);
    assert_eq!(revisions_of(&only_messages.events(2).await), [stored[1], stored[3]]);
    assert_eq!([both.live().await, only_messages.live().await], [stored[3]; 2]);

    let live = alternate_entry_writes_and_posts(&ada).await;
    assert_eq!(revisions_of(&both.events(4).await), live);
    assert_eq!(revisions_of(&only_messages.events(2).await), [live[1], live[3]]);
}

#[tokio::test]
async fn room_watcher_gets_only_the_changes_of_keys_that_its_token_allows() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let bob = caller_limited_to_state_keys(&cluster, &["phase"], &["config/*"]).await;
    let keys = ["secret", "config/theme", "phase/next", "phase"];
    let allowed = [(Written, "config/theme"), (Written, "phase")];
    write_value_to_each_key(&ada, keys, "stored").await;
    // A watch that names no topic gets all topics that the token allows.
    let mut watchers =
        [Watcher::watch_room_topics(&bob, &[Topic::State], 0).await, Watcher::watch_room_topics(&bob, &[], 0).await];
    for watcher in &mut watchers {
        assert_eq!(kinds_and_keys_of(&watcher.events(2).await), allowed);
        watcher.live().await;
    }
    write_value_to_each_key(&ada, keys, "live").await;
    for watcher in &mut watchers {
        assert_eq!(kinds_and_keys_of(&watcher.events(2).await), allowed);
    }
}

#[tokio::test]
async fn watch_from_a_trimmed_revision_gets_a_gap_and_then_the_changes_that_are_still_stored() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    set_max_stored_changes(&ada, 2).await;
    let revisions = write_value_to_each_key(&ada, ["phase"; 5], "value").await;
    let mut watcher = Watcher::watch_room_topics(&ada, &[Topic::State], revisions[0]).await;
    let gap = watcher.gap().await;
    assert_eq!((gap.from_revision, gap.to_revision), (revisions[0], revisions[2]));
    assert_eq!(revisions_of(&watcher.events(2).await), revisions[3..]);
    assert_eq!(watcher.live().await, revisions[4]);
}
