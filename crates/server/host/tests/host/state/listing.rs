//! Tests the pages of `ListEntries`.

use conclave_proto::v1;
use conclave_types::limits::MAX_ENTRY_BYTES;

use super::requests::{delete, list, put};
use super::{
    UnaryStateRequest, keys_of, read, set_max_stored_changes, start_host_with_lab_room, write, write_value_to_each_key,
};
use crate::calls::Caller;

const TASKS: [&str; 5] = ["tasks/a", "tasks/b", "tasks/c", "tasks/d", "tasks/e"];

async fn list_page_of_two_tasks(ada: &Caller, page_token: &str) -> v1::ListEntriesResponse {
    let request = v1::ListEntriesRequest { page_size: 2, page_token: page_token.into(), ..list("tasks/") };
    request.send(ada).await.unwrap()
}

#[tokio::test]
async fn paged_listing_is_in_key_order_and_reports_no_change_after_writes_outside_its_prefix() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    write_value_to_each_key(&ada, TASKS.iter().rev(), "open").await;
    let first = list_page_of_two_tasks(&ada, "").await;
    let others = write_value_to_each_key(&ada, ["tasks", "tasks0", "phase"], "other").await;
    let second = list_page_of_two_tasks(&ada, &first.next_page_token).await;
    let last = list_page_of_two_tasks(&ada, &second.next_page_token).await;

    let pages = [&first, &second, &last];
    assert_eq!(pages.map(|page| keys_of(&page.entries)), [&TASKS[..2], &TASKS[2..4], &TASKS[4..]]);
    assert_eq!(pages.map(|page| page.changed), [false; 3]);
    assert_eq!((&*last.next_page_token, last.revision), ("", others[2]));
}

#[tokio::test]
async fn change_under_the_listed_prefix_sets_the_changed_flag_on_all_later_pages() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    write_value_to_each_key(&ada, TASKS, "open").await;
    let first = list_page_of_two_tasks(&ada, "").await;
    delete("tasks/a").send(&ada).await.unwrap();
    let second = list_page_of_two_tasks(&ada, &first.next_page_token).await;
    let last = list_page_of_two_tasks(&ada, &second.next_page_token).await;
    assert_eq!([first.changed, second.changed, last.changed], [false, true, true]);
    assert_eq!(keys_of(&second.entries), TASKS[2..4]);
}

#[tokio::test]
async fn page_sets_the_changed_flag_if_the_history_since_the_previous_page_was_trimmed() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    set_max_stored_changes(&ada, 1).await;
    write_value_to_each_key(&ada, TASKS, "open").await;
    let first = list_page_of_two_tasks(&ada, "").await;
    write_value_to_each_key(&ada, ["tasks/a", "phase"], "done").await;
    assert!(list_page_of_two_tasks(&ada, &first.next_page_token).await.changed);
}

#[tokio::test]
async fn listing_with_keys_only_omits_values_and_headers_but_keeps_the_other_fields() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let headers = [("owner".to_owned(), "backend".to_owned())].into();
    v1::PutEntryRequest { headers, ..put("tasks/a", "open") }.send(&ada).await.unwrap();
    let entry = read(&ada, "tasks/a").await.unwrap();
    let page = v1::ListEntriesRequest { keys_only: true, ..list("") }.send(&ada).await.unwrap();
    assert_eq!(page.entries, [v1::Entry { value: Default::default(), headers: Default::default(), ..entry }]);
}

#[tokio::test]
async fn large_values_are_spread_over_several_pages() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    for key in TASKS {
        write(&ada, key, vec![b'v'; MAX_ENTRY_BYTES]).await;
    }
    let first = list("").send(&ada).await.unwrap();
    let last = v1::ListEntriesRequest { page_token: first.next_page_token, ..list("") }.send(&ada).await.unwrap();
    assert_eq!([keys_of(&first.entries), keys_of(&last.entries)].concat(), TASKS);
    assert!(!last.entries.is_empty() && last.next_page_token.is_empty());
}
