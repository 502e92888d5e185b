//! Decodes the event stream of an open document into Yjs updates and the server's state vector. Clients use them to
//! keep their copy of the document up to date.

use anyhow::{Result, bail, ensure};
use bytes::{Bytes, BytesMut};
use conclave_client::{Update, UpdateKind};
use conclave_document::decode_state_vector;
use conclave_proto::v1::DocumentUpdate;
use conclave_proto::v1::event::Kind;
use conclave_types::Clocks;

/// Name of the root text type, as commonly used by Yjs text editors.
pub const ROOT: &str = "text";

/// Reassembles large updates from their parts.
#[derive(Debug, Default)]
pub struct Assembly {
    parts: BytesMut,
    next: u32,
}

impl Assembly {
    /// Adds one part of an update. Returns the whole update once its last part has arrived.
    pub fn take(&mut self, update: DocumentUpdate) -> Result<Option<Bytes>> {
        if update.part == 0 {
            (self.parts, self.next) = (BytesMut::new(), 0);
            if !update.more {
                return Ok(Some(update.update));
            }
        }
        ensure!(update.part == self.next, "part {} of an update follows part {}", update.part, self.next);
        self.parts.extend_from_slice(&update.update);
        self.next += 1;
        Ok((!update.more).then(|| self.parts.split().freeze()))
    }
}

/// Decoded content of one message from a subscription to a document.
#[derive(Debug)]
pub enum News {
    /// Yjs updates to apply.
    Updates(Vec<Bytes>),
    /// The server has sent all updates that the client was missing. Holds the server's state vector.
    Live(Clocks),
    Nothing,
}

pub fn news(update: Update, assembly: &mut Assembly) -> Result<News> {
    match update.kind {
        UpdateKind::Events(batch) => {
            let mut updates = Vec::new();
            for event in batch.events()? {
                if let Some(Kind::DocumentUpdate(update)) = event.kind {
                    updates.extend(assembly.take(update)?);
                }
            }
            Ok(News::Updates(updates))
        }
        UpdateKind::Live(live) => Ok(News::Live(decode_state_vector(&live.state_vector)?)),
        UpdateKind::Gap(gap) => {
            ensure!(gap.from_revision == gap.to_revision, "updates are gone: {gap:?}");
            Ok(News::Nothing)
        }
    }
}

/// Extracts the content of the root text `ROOT` from a document's JSON. Returns an empty string if the document is
/// still empty.
pub fn root_text_from_json(json: &str) -> Result<String> {
    let described: serde_json::Value = serde_json::from_str(json)?;
    match described.get(ROOT) {
        Some(serde_json::Value::String(text)) => Ok(text.clone()),
        None if described.as_object().is_some_and(serde_json::Map::is_empty) => Ok(String::new()),
        other => bail!("the root {ROOT:?} is described as {other:?}"),
    }
}
