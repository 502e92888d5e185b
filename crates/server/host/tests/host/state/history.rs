//! Tests `ListEntryChanges`.

use bytes::Bytes;
use conclave_proto::v1::entry_change::Kind::{Deleted, Written};
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::limits::MAX_ENTRY_BYTES;

use super::requests::{delete, history, key_history_request};
use super::{
    UnaryStateRequest, assert_refused, expect_entry_change_in_event, kinds_and_keys_of, read, revisions_of,
    set_max_stored_changes, start_host_with_lab_room, write, write_value_to_each_key,
};
use crate::calls::Caller;

/// Follows the page tokens to the end, and returns the events of each page.
async fn list_all_change_pages(ada: &Caller, mut request: v1::ListEntryChangesRequest) -> Vec<Vec<v1::Event>> {
    let mut pages = Vec::new();
    loop {
        let page = request.clone().send(ada).await.unwrap();
        pages.push(page.events);
        if page.next_page_token.is_empty() {
            return pages;
        }
        request.page_token = page.next_page_token;
    }
}

#[tokio::test]
async fn history_of_a_key_shows_its_values_and_writers_and_omits_longer_keys_with_the_same_prefix() {
    let (cluster, ada) = start_host_with_lab_room().await;
    let bob = ada.claiming(cluster.claims("bob"));
    write(&ada, "phase", "lobby").await;
    let lobby = read(&ada, "phase").await.unwrap();
    write(&ada, "phase/next", "play").await;
    let deleted = delete("phase").send(&bob).await.unwrap().revision;

    let events = key_history_request("phase").send(&ada).await.unwrap().events;
    assert_eq!(kinds_and_keys_of(&events), [(Written, "phase"), (Deleted, "phase")]);
    assert_eq!(revisions_of(&events), [lobby.revision, deleted]);
    assert_eq!([&events[0].participant, &events[1].participant], ["ada", "bob"]);
    assert_eq!(events[0].time, lobby.update_time);
    assert_eq!(
        [&expect_entry_change_in_event(&events[0]).entry, &expect_entry_change_in_event(&events[1]).entry],
        [&Some(lobby), &None]
    );
}

#[tokio::test]
async fn paged_history_of_a_prefix_lists_each_change_after_the_start_revision_exactly_once() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let keys = ["tasks/a", "tasks/b", "phase", "tasks/a", "phase", "phase", "tasks/c"];
    let revisions = write_value_to_each_key(&ada, keys, "value").await;
    let request = v1::ListEntryChangesRequest { after_revision: revisions[0], page_size: 2, ..history("tasks/") };
    let pages: Vec<_> = list_all_change_pages(&ada, request).await.iter().map(|events| revisions_of(events)).collect();
    assert_eq!(pages, [vec![revisions[1], revisions[3]], vec![revisions[6]]]);
}

#[tokio::test]
async fn overwritten_large_values_are_returned_whole_over_several_pages() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let values: Vec<Bytes> = (0..6).map(|byte| vec![byte; MAX_ENTRY_BYTES].into()).collect();
    for value in &values {
        write(&ada, "image", value.clone()).await;
    }
    let pages = list_all_change_pages(&ada, key_history_request("image")).await;
    assert!(pages.len() > 1, "1.5 MiB came as one page");
    let listed = pages.iter().flatten().map(|event| &expect_entry_change_in_event(event).entry.as_ref().unwrap().value);
    assert!(listed.eq(&values), "the history has other values than were written");
}

#[tokio::test]
async fn history_starts_at_the_oldest_kept_change_and_refuses_older_revisions_and_page_tokens() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    set_max_stored_changes(&ada, 3).await;
    let revisions = write_value_to_each_key(&ada, ["phase"; 5], "value").await;
    let kept = history("").send(&ada).await.unwrap();
    assert_eq!((revisions_of(&kept.events), kept.kept_after_revision), (revisions[2..].to_vec(), revisions[1]));
    let after = |after_revision| v1::ListEntryChangesRequest { after_revision, ..history("") };
    assert_eq!(after(revisions[1]).send(&ada).await.unwrap(), kept);
    assert_refused(after(revisions[0]).send(&ada).await, ErrorReason::RevisionTooOld, "field", "after_revision");

    let first = v1::ListEntryChangesRequest { page_size: 1, ..history("") }.send(&ada).await.unwrap();
    write_value_to_each_key(&ada, ["phase"; 2], "value").await;
    let second = v1::ListEntryChangesRequest { page_token: first.next_page_token, ..history("") };
    assert_refused(second.send(&ada).await, ErrorReason::RevisionTooOld, "field", "page_token");
}
