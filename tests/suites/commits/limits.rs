//! Checks that no replica stops when the largest allowed commits are sent to a room with the maximum number of
//! documents.

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use conclave_client::Client;
use conclave_document::Replica;
use conclave_proto::v1::commit_write::Kind;
use conclave_proto::v1::{
    AckDeliveriesRequest, AddToEntryRequest, DeleteEntryRequest, DeliveryId, DescribeDocumentRequest,
    DescribeStateRequest, ErrorReason, ListDocumentsRequest, ListQueuesRequest, NackDeliveriesRequest, NewItem,
    NewMessage, PostMessageRequest, PushUpdateRequest, PutEntryRequest, ReceiveItemsRequest, SendItemsRequest,
};
use conclave_types::YjsClient;
use conclave_types::limits::{
    MAX_BATCH_ITEMS, MAX_COMMIT_RECORDS, MAX_COMMIT_WRITES, MAX_DOCUMENTS_PER_ROOM, MAX_PAGE_SIZE,
};
use conclave_workload::news::{ROOT, root_text_from_json};
use conclave_workload::patience::eventually;

use crate::commits::{HOSTS, ROOM, ROOM_ID, WITHIN, commit_of, with_room};

const DOCUMENTS: usize = MAX_DOCUMENTS_PER_ROOM as usize;
/// Size of each value and message. A commit with 128 such payloads comes close to the size limit of 512 KiB.
const PAYLOAD_BYTES: usize = 4_000;
/// Number of items in each write that sends to a queue. It is chosen so that a commit of `MAX_COMMIT_WRITES` such
/// writes touches exactly `MAX_COMMIT_RECORDS` records.
const ITEMS_PER_SEND: usize = MAX_COMMIT_RECORDS / MAX_COMMIT_WRITES;
const QUEUE: &str = "queues/jobs";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_survive_a_128_write_commit_of_each_write_kind_in_a_room_with_10000_documents() {
    with_room(WITHIN, async |site, client| {
        let mut replica = Replica::new(YjsClient(1));
        let (first_update, second_update) = (replica.insert(ROOT, 0, "first")?, replica.insert(ROOT, 5, " second")?);
        for first in (0..DOCUMENTS).step_by(MAX_COMMIT_WRITES) {
            let numbers = first..DOCUMENTS.min(first + MAX_COMMIT_WRITES);
            let request = commit_of(numbers.map(|number| push(number, &first_update)));
            client.commit(request).await.with_context(|| format!("the documents from number {first} on"))?;
        }
        commit_state_writes_and_messages(client).await?;
        check_commits_of_128_writes(client).await?;
        commit_128_writes(client, "updates", |number| push(number, &second_update)).await?;
        assert_document_limit_refuses_commit(client, &first_update).await?;

        // Make each host the leader in turn, and check its copy of the room. `make_leader` also checks that no replica
        // has stopped and that each has applied the whole log.
        for host in 0..HOSTS {
            site.make_leader(host, ROOM_ID).await?;
            eventually("the room's content", || check_content_after_commits(client)).await?;
            let refusal = || assert_document_limit_refuses_commit(client, &first_update);
            eventually("the refusal of a new document", refusal).await?;
        }
        Ok(())
    })
    .await;
}

/// Commits 128 writes, and checks that their revisions strictly increase and lie within the commit's range of
/// revisions.
async fn commit_128_writes(client: &Client, what: &str, write: impl FnMut(usize) -> Kind) -> Result<()> {
    let response = client.commit(commit_of((0..MAX_COMMIT_WRITES).map(write))).await;
    let response = response.with_context(|| format!("the commit of {what}"))?;
    let revisions: Vec<u64> = response.results.iter().map(|result| result.revision).collect();
    let in_commit = |revision| (response.first_revision..=response.revision).contains(revision);
    let ascend = revisions.is_sorted_by(|earlier, later| earlier < later);
    ensure!(revisions.len() == MAX_COMMIT_WRITES && ascend && revisions.iter().all(in_commit), "{what}: {response:?}");
    Ok(())
}

/// Makes four commits of 128 writes each: puts, additions to counters, deletions of the entries that were put, and
/// message posts. Afterwards only the 128 counters remain in the key-value state.
async fn commit_state_writes_and_messages(client: &Client) -> Result<()> {
    let payload = Bytes::from(vec![b'x'; PAYLOAD_BYTES]);
    let value_name = |number| format!("state/values/{number}");
    commit_128_writes(client, "puts", |number| {
        Kind::PutEntry(PutEntryRequest { name: value_name(number), value: payload.clone(), ..Default::default() })
    })
    .await?;
    commit_128_writes(client, "additions", |number| {
        Kind::AddToEntry(AddToEntryRequest { name: format!("state/counters/{number}"), delta: 1, ..Default::default() })
    })
    .await?;
    commit_128_writes(client, "deletions", |number| {
        Kind::DeleteEntry(DeleteEntryRequest { name: value_name(number), ..Default::default() })
    })
    .await?;
    let message = Some(NewMessage { r#type: "note".to_owned(), body: payload, ..Default::default() });
    let post = PostMessageRequest { message, ..Default::default() };
    commit_128_writes(client, "posts", |_| Kind::PostMessage(post.clone())).await
}

/// Commits sends of 1,024 items, acknowledgements of 896 of them, and nacks that dead-letter the other 128.
async fn check_commits_of_128_writes(client: &Client) -> Result<()> {
    let items = vec![NewItem { body: vec![b'x'; 400].into(), ..Default::default() }; ITEMS_PER_SEND];
    let send = SendItemsRequest { parent: QUEUE.to_owned(), items, ..Default::default() };
    commit_128_writes(client, "sends", |_| Kind::SendItems(send.clone())).await?;

    let per_ack = ITEMS_PER_SEND - 1;
    let received = receive(client, per_ack * MAX_COMMIT_WRITES).await?;
    commit_128_writes(client, "acknowledgements", |number| {
        let deliveries = received[number * per_ack..][..per_ack].to_vec();
        Kind::AckDeliveries(AckDeliveriesRequest { parent: QUEUE.to_owned(), deliveries, ..Default::default() })
    })
    .await?;

    let received = receive(client, MAX_COMMIT_WRITES).await?;
    commit_128_writes(client, "nacks", |number| {
        let (parent, deliveries) = (QUEUE.to_owned(), vec![received[number]]);
        Kind::NackDeliveries(NackDeliveriesRequest { parent, deliveries, reject: true, ..Default::default() })
    })
    .await
}

async fn receive(client: &Client, count: usize) -> Result<Vec<DeliveryId>> {
    let mut received = Vec::new();
    while received.len() < count {
        let max_items = MAX_BATCH_ITEMS.min(count - received.len()) as u32;
        let request = ReceiveItemsRequest { parent: format!("{ROOM}/{QUEUE}"), max_items, ..Default::default() };
        let deliveries = client.receive_items(request).await?.deliveries;
        ensure!(!deliveries.is_empty(), "the queue delivered only {} of {count} items", received.len());
        received.extend(deliveries.iter().filter_map(|delivery| delivery.id));
    }
    Ok(received)
}

/// Checks that a commit is refused if its second write would exceed the room's document limit. The commit's first write
/// puts a state entry, which must be rolled back. [`check_content_after_commits`] checks the rollback by counting the
/// entries.
async fn assert_document_limit_refuses_commit(client: &Client, update: &Bytes) -> Result<()> {
    let put = Kind::PutEntry(PutEntryRequest { name: "state/refused".to_owned(), ..Default::default() });
    match client.commit(commit_of([put, push(DOCUMENTS, update)])).await {
        Err(error) if error.reason == Some(ErrorReason::DocumentLimit) => {
            ensure!(error.metadata.get("index").is_some_and(|index| index == "1"), "the error is {error:?}");
            Ok(())
        }
        other => bail!("a commit with one document too many ended with {other:?}"),
    }
}

/// Requires that the room's leader serves the entries, items and documents that the commits left.
async fn check_content_after_commits(client: &Client) -> Result<()> {
    let state = client.describe_state(DescribeStateRequest { parent: ROOM.to_owned(), ..Default::default() }).await?;
    ensure!(state.entry_count == MAX_COMMIT_WRITES as u64, "the state is {state:?}");

    let queues = client.list_queues(ListQueuesRequest { parent: ROOM.to_owned(), ..Default::default() }).await?.queues;
    let sizes: Vec<u64> = queues.iter().map(|queue| queue.size).collect();
    ensure!(sizes == [0, MAX_COMMIT_WRITES as u64], "the queue and its dead-letter queue are {queues:?}");

    for (number, expected) in [(MAX_COMMIT_WRITES - 1, "first second"), (DOCUMENTS - 1, "first")] {
        let request = DescribeDocumentRequest { name: document_name(number), ..Default::default() };
        let text = root_text_from_json(&client.describe_document(request).await?.json)?;
        ensure!(text == expected, "document {number} has the text {text:?}");
    }
    let documents = count_documents(client).await?;
    ensure!(documents == DOCUMENTS, "the room has {documents} documents");
    Ok(())
}

async fn count_documents(client: &Client) -> Result<usize> {
    let mut request = ListDocumentsRequest { parent: ROOM.to_owned(), page_size: MAX_PAGE_SIZE, ..Default::default() };
    let mut count = 0;
    loop {
        let page = client.list_documents(request.clone()).await?;
        count += page.documents.len();
        if page.next_page_token.is_empty() {
            return Ok(count);
        }
        request.page_token = page.next_page_token;
    }
}

fn push(document: usize, update: &Bytes) -> Kind {
    Kind::PushUpdate(PushUpdateRequest { name: document_name(document), update: update.clone(), ..Default::default() })
}

fn document_name(number: usize) -> String {
    format!("{ROOM}/documents/notes/{number:05}")
}
