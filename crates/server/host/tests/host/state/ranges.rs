//! Tests the order and the start key of `ListEntries`, and `DeleteEntries`.

use conclave_proto::v1::{self, ErrorReason};
use tonic::Status;

use super::requests::list;
use super::{
    LAB, UnaryStateRequest, caller_limited_to_state_keys, read, start_host_with_lab_room, write,
    write_value_to_each_key,
};
use crate::calls::{Caller, reason};

/// Reads all pages of two entries each, and joins the keys with spaces.
async fn listed(ada: &Caller, mut request: v1::ListEntriesRequest) -> String {
    let mut keys = Vec::new();
    request.page_size = 2;
    loop {
        let page = request.clone().send(ada).await.unwrap();
        assert_eq!(page.range_applied, request.reverse || !request.start_key.is_empty());
        keys.extend(page.entries.into_iter().map(|entry| entry.key));
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return keys.join(" ");
        }
    }
}

fn deletion(prefix: &str) -> v1::DeleteEntriesRequest {
    v1::DeleteEntriesRequest { parent: LAB.into(), prefix: prefix.into(), ..Default::default() }
}

async fn delete(caller: &Caller, request: v1::DeleteEntriesRequest) -> Result<u64, Status> {
    Ok(caller.state().delete_entries(caller.request(request)).await?.into_inner().deleted_count)
}

#[tokio::test]
async fn listing_begins_at_the_start_key_in_either_order_and_stays_under_its_prefix() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    write_value_to_each_key(&ada, ["a", "k1", "k2", "k20", "k4", "z"], "1").await;
    for (reverse, start_key, expected) in [
        (true, "", "k4 k20 k2 k1"),
        (true, "k2", "k2 k1"),
        (true, "k3", "k20 k2 k1"),
        (true, "z", "k4 k20 k2 k1"),
        (true, "a", ""),
        (false, "k2", "k2 k20 k4"),
        (false, "a", "k1 k2 k20 k4"),
        (false, "z", ""),
    ] {
        let request = v1::ListEntriesRequest { reverse, start_key: start_key.into(), ..list("k") };
        assert_eq!(listed(&ada, request).await, expected, "from {start_key:?}, reverse: {reverse}");
    }
    let malformed = v1::ListEntriesRequest { start_key: "a\nb".into(), ..list("") }.send(&ada).await.unwrap_err();
    assert!(malformed.message().contains("start_key"), "{malformed:?}");
}

#[tokio::test]
async fn deletion_by_prefix_needs_write_access_to_every_key_and_happens_once() {
    let (cluster, ada) = start_host_with_lab_room().await;
    write_value_to_each_key(&ada, ["a/1", "a/2", "b/1"], "1").await;
    let bob = caller_limited_to_state_keys(&cluster, &["a/*", "c"], &["b/*"]).await;
    for prefix in ["a", "b/", "c"] {
        assert_eq!(reason(&delete(&bob, deletion(prefix)).await.unwrap_err()), ErrorReason::ScopeMissing);
    }
    let once = v1::DeleteEntriesRequest { request_id: "once".into(), ..deletion("a/") };
    assert_eq!(delete(&bob, once.clone()).await.unwrap(), 2);
    write(&ada, "a/3", "1").await;
    assert_eq!(delete(&bob, once).await.unwrap(), 2);
    assert!(read(&ada, "a/3").await.is_some());

    assert_eq!(reason(&delete(&ada, deletion("")).await.unwrap_err()), ErrorReason::FieldInvalid);
    let rest = v1::DeleteEntriesRequest { all: true, after_key: "a/3".into(), ..deletion("") };
    assert_eq!(delete(&ada, rest).await.unwrap(), 1);
    assert!(read(&ada, "a/3").await.is_some() && read(&ada, "b/1").await.is_none());
}
