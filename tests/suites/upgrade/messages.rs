//! Checks that messages which the released version stored are listed together with newer ones.

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{ListMessagesRequest, NewMessage, PostMessageRequest};
use conclave_workload::patience::eventually;

/// Posts two messages and returns their revisions.
pub async fn post_two(client: &Client, room: &str) -> Result<[u64; 2]> {
    let message = Some(NewMessage { body: "hello".into(), ..Default::default() });
    let post = PostMessageRequest { parent: room.to_owned(), message, ..Default::default() };
    Ok([client.post_message(post.clone()).await?.revision, client.post_message(post).await?.revision])
}

/// Checks the numbers in a room whose only messages have the revisions `old`.
pub async fn check_numbers(client: &Client, room: &str, old: [u64; 2]) -> Result<()> {
    let list = ListMessagesRequest { parent: room.to_owned(), newest_first: true, ..Default::default() };
    eventually("the first list", async || Ok(client.list_messages(list.clone()).await?)).await?;
    let new = post_two(client, room).await?;
    let page = client.list_messages(list).await?;
    let listed = page.messages.iter().map(|message| (message.number, message.revision));
    ensure!(listed.eq([(4, new[1]), (3, new[0]), (2, old[1]), (1, old[0])]), "{page:?}");
    Ok(())
}
