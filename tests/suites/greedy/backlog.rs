//! Gives the readers of a room several MiB to read. The names are those that the sample requests use.

use anyhow::Result;
use bytes::Bytes;
use conclave_client::{Client, UploadOptions};
use conclave_document::Replica;
use conclave_proto::v1::*;
use conclave_types::YjsClient;

use crate::access::request;

const PIECE_BYTES: usize = 240 << 10;
const PIECES: usize = 16;

/// Stores about 4 MiB of each kind of data.
pub async fn fill(client: &Client, room: &str) -> Result<()> {
    let (mut replica, text) = (Replica::new(YjsClient(99)), "a".repeat(PIECE_BYTES));
    let mut file = client.upload(UploadOptions { name: format!("{room}/files/a"), ..Default::default() });
    for _ in 0..PIECES {
        let update = replica.insert("t", 0, &text)?;
        client
            .push_update(request!(PushUpdateRequest { name: format!("{room}/documents/notes"), update: update }))
            .await?;
        Box::pin(file.write(vec![0xff; PIECE_BYTES].into())).await?;
    }
    Box::pin(file.finish()).await?;
    Box::pin(add_events(client, room)).await
}

/// Writes the kinds of data that streams deliver as they happen.
pub async fn add_events(client: &Client, room: &str) -> Result<()> {
    let piece = Bytes::from(vec![b'a'; PIECE_BYTES]);
    for number in 0..PIECES {
        client
            .put_entry(request!(PutEntryRequest { name: format!("{room}/state/{number}"), value: piece.clone() }))
            .await?;
        client.call(request!(AppendToStreamRequest { name: format!("{room}/streams/a"), data: piece.clone() })).await?;
        let message = request!(NewMessage { body: piece.clone() });
        client.call(request!(PostMessageRequest { parent: room, message: message.clone() })).await?;
        client.call(request!(SendEphemeralRequest { parent: room, message: message })).await?;
        for queue in ["jobs", "q"] {
            let items = [request!(NewItem { body: piece.clone() })];
            client
                .send_items(request!(SendItemsRequest { parent: format!("{room}/queues/{queue}"), items: items }))
                .await?;
        }
    }
    Ok(())
}
