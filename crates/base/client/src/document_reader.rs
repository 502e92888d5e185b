//! Reads the updates of one document, each joined from its parts.

use std::time::Duration;

use bytes::Bytes;
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{DocumentUpdate, ErrorReason, OpenDocumentRequest, document_change};
use tonic::Code;

use crate::{Client, ClientError, EventStream, UpdateKind};

/// A stream of a document's durable updates. It fails with `DocumentNotFound` when the document leaves its path.
#[derive(Debug)]
pub struct DocumentReader {
    stream: EventStream<OpenDocumentRequest>,
    /// The parts of an incomplete update.
    parts: Vec<Bytes>,
    is_live: bool,
}

impl DocumentReader {
    /// Opens an existing document, and returns its stored updates. The stream reconnects for up to `patience`.
    pub async fn open(client: &Client, name: &str, patience: Duration) -> Result<(Self, Vec<Bytes>), ClientError> {
        let request = OpenDocumentRequest { name: name.to_owned(), create: Some(false), ..Default::default() };
        let stream = EventStream::open(client, request).await?.reconnecting(patience);
        let (mut reader, mut stored) = (DocumentReader { stream, parts: Vec::new(), is_live: false }, Vec::new());
        while !reader.is_live {
            stored.extend(reader.next().await?);
        }
        Ok((reader, stored))
    }

    /// Waits for the next response, and returns the updates that it completes, if any. Cancel-safe.
    pub async fn next(&mut self) -> Result<Vec<Bytes>, ClientError> {
        let gone = || {
            ClientError::new(Code::NotFound, Some(ErrorReason::DocumentNotFound), "the document was deleted or renamed")
        };
        let response = self.stream.next().await.ok_or_else(gone)??;
        self.is_live |= matches!(response.kind, UpdateKind::Live(_));
        let UpdateKind::Events(batch) = response.kind else { return Ok(Vec::new()) };
        let mut updates = Vec::new();
        for event in batch.events().map_err(|error| ClientError::new(Code::Internal, None, error.to_string()))? {
            match event.kind {
                Some(Kind::DocumentUpdate(DocumentUpdate { update, part, more, .. })) => {
                    self.parts.truncate(part as usize);
                    self.parts.push(update);
                    if !more {
                        updates.push(std::mem::take(&mut self.parts).concat().into());
                    }
                }
                Some(Kind::DocumentChange(change)) if change.kind() != document_change::Kind::Created => {
                    return Err(gone());
                }
                _ => {}
            }
        }
        Ok(updates)
    }

    /// Returns the room revision up to which all updates have been returned.
    pub fn revision(&self) -> u64 {
        self.stream.cursor()
    }
}
