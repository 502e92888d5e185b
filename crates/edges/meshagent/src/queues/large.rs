//! Lets an item that is too large for a queue travel as a file of the room.
//!
//! The file's name is a hash of the sender's name, of a secret in the item, and of the content's hash. A sender
//! therefore cannot refer to another's file, and a writer of files cannot change an item.

use bytes::Bytes;
use conclave_client::UploadOptions;
use conclave_edge::{Room, Transaction, last_path_segment, refusal, to_json};
use conclave_proto::status::ApiError;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{self, AckDeliveriesRequest, Delivery, ErrorReason, NewItem, SendItemsRequest};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use crate::connection::Connection;
use crate::error::Result;
use crate::limits::MAX_MESSAGE_BYTES;

/// Synced folders leave out a name with this start, so no container deletes an item by cleaning up.
const FOLDER: &str = ".conclave-items/";
const REFERENCE_TYPE: &str = "application/vnd.conclave.large-item+json";
/// Number of items whose files fit one commit.
const DRAINED_AT_ONCE: u32 = 100;

/// The body of the item.
#[derive(Serialize, Deserialize)]
pub struct Reference {
    file: String,
    content_type: String,
    sha256: String,
    secret: String,
}

/// Stores the file and the item in one commit.
pub async fn send(connection: &Connection, mut request: SendItemsRequest, item: NewItem) -> Result<()> {
    if !last_path_segment(&request.parent)
        .parse()
        .is_ok_and(|queue| connection.caller.rights().may_send_to_queue(&queue))
    {
        return Err(refusal(ApiError::scope_missing("queues.send")).into());
    }
    let sha256 = hex::encode(Sha256::digest(&item.body));
    let secret = Uuid::new_v4().to_string();
    let file = path(&connection.caller.name, &secret, &sha256);
    let room = room(connection);
    let options = UploadOptions {
        name: format!("{}/files/{file}", connection.room),
        content_type: item.content_type.clone(),
        size: Some(item.body.len() as u64),
        ..Default::default()
    };
    let mut writer = room.actor.client()?.upload(options);
    Box::pin(writer.write(item.body)).await?;
    let finish = Box::pin(writer.into_write()).await?.kind;
    let files = vec![file.clone()];
    let body = to_json(&Reference { file, content_type: item.content_type, sha256, secret }).into();
    request.items = vec![NewItem { body, content_type: REFERENCE_TYPE.into(), files, ..Default::default() }];
    let writes = [finish.clone(), Some(Write::SendItems(request))].map(|kind| v1::CommitWrite { kind }).into();
    let committed = Box::pin(room.call(v1::CommitRequest { parent: room.path(), writes, ..Default::default() })).await;
    if let (Err(_), Some(Write::FinishUpload(v1::FinishUploadRequest { name, upload, .. }))) = (&committed, finish) {
        // After a failure of this call, the upload expires.
        let _ = Box::pin(room.call(v1::DeleteUploadRequest { name, upload, ..Default::default() })).await;
    }
    Ok(committed.map(drop)?)
}

impl Reference {
    pub fn of(delivery: &Delivery) -> Option<Reference> {
        let found: Reference =
            (delivery.content_type == REFERENCE_TYPE).then(|| serde_json::from_slice(&delivery.body).ok())??;
        (found.file == path(&delivery.sender, &found.secret, &found.sha256)).then_some(found)
    }

    /// Returns the item as it was sent, or `None` if a participant has deleted or changed the file.
    pub async fn read(&self, connection: &Connection) -> Result<Option<Delivery>> {
        let client = room(connection).actor.client()?;
        // Numbers can get longer when JSON is written again.
        let most = 2 * MAX_MESSAGE_BYTES as u64;
        let mut file = match client.download(format!("{}/files/{}", connection.room, self.file), 0..most).await {
            Err(error) if matches!(error.reason, Some(ErrorReason::FileNotFound | ErrorReason::FileContentLost)) => {
                return Ok(None);
            }
            opened => opened?,
        };
        let mut body = Vec::new();
        while let Some(bytes) = file.next().await? {
            body.extend_from_slice(&bytes);
        }
        let is_intact = hex::encode(Sha256::digest(&body)) == self.sha256;
        Ok(is_intact.then(|| Delivery {
            body: Bytes::from(body),
            content_type: self.content_type.clone(),
            ..Default::default()
        }))
    }
}

/// Acknowledges items and deletes their files. If a lease has ended, all stay for the next receiver.
pub async fn remove(connection: &Connection, queue: &str, items: &[Delivery]) -> Result<()> {
    let ack = AckDeliveriesRequest {
        parent: queue.into(),
        deliveries: items.iter().filter_map(|item| item.id).collect(),
        ..Default::default()
    };
    let delete = |found: Reference| {
        Write::DeleteFile(v1::DeleteFileRequest {
            name: format!("{}/files/{}", connection.room, found.file),
            ..Default::default()
        })
    };
    let writes = items.iter().filter_map(Reference::of).map(delete).chain([Write::AckDeliveries(ack)]).collect();
    Box::pin(Transaction { conditions: Vec::new(), writes }.commit(&room(connection))).await?;
    Ok(())
}

/// Takes the ready items out one batch at a time while the room has large items, whose files a purge would leave behind.
pub async fn drain(connection: &Connection, queue: &str) -> Result<()> {
    let files = v1::ListFilesRequest {
        parent: connection.room.clone(),
        prefix: FOLDER.into(),
        page_size: 1,
        ..Default::default()
    };
    let receive = v1::ReceiveItemsRequest {
        parent: queue.into(),
        max_items: DRAINED_AT_ONCE,
        create: Some(false),
        ..Default::default()
    };
    let start = connection.shared.edge.now_seconds() as i64;
    while Box::pin(room(connection).call(files.clone())).await.is_ok_and(|page| !page.files.is_empty()) {
        let items = connection.submit(receive.clone()).await.await?.deliveries;
        let Some(last) = items.last() else { break };
        remove(connection, queue, &items).await?;
        if last.send_time.is_some_and(|time| time.seconds > start) {
            break;
        }
    }
    Ok(())
}

fn path(sender: &str, secret: &str, sha256: &str) -> String {
    format!("{FOLDER}{}", hex::encode(Sha256::digest(to_json(&[sender, secret, sha256]))))
}

/// The grant for a queue is enough for the files of its items.
fn room(connection: &Connection) -> Room {
    let scopes = ["queues.send".to_owned(), "queues.receive".to_owned(), format!("files={FOLDER}*")];
    connection.caller.actor_with_scopes(&scopes).room(&last_path_segment(&connection.room))
}
