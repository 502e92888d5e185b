//! Reads a client's updates in batches, and drops the echoes: the SDKs send back every update that they apply.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use conclave_document::accept;
use conclave_document::tree::Outline;
use conclave_types::limits::MAX_UPDATE_BYTES;
use futures::FutureExt;

use super::bad_update;
use crate::call::Input;
use crate::error::{Error, Result};

/// Maximum number of chunks in a batch.
const BATCH_CHUNKS: usize = 512;
/// Size at which a batch takes no further chunk.
pub const BATCH_BYTES: usize = 1 << 20;

pub struct Inbox<'a> {
    pub input: &'a mut Input,
    /// The way in which the input ended, once it has.
    pub end: Option<Result<()>>,
}

/// The part of a batch that may change the document.
#[derive(Default)]
pub struct Edits {
    pub updates: Vec<Bytes>,
    /// Descriptions of content that no document can store.
    pub problems: Vec<String>,
    /// The error of a chunk that is no update. Later chunks were not read.
    pub error: Option<Error>,
}

impl Inbox<'_> {
    /// Waits for a chunk or the end, and returns the data of the chunks that have arrived. Cancel-safe.
    pub async fn next_batch(&mut self) -> Vec<Bytes> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        let mut next = Some(self.input.next().await);
        while let Some(chunk) = next {
            match chunk {
                Ok(Some(content)) if content.header.get("headers").is_some_and(|headers| headers["kind"] == "sync") => {
                    bytes += content.data.len();
                    batch.push(content.data);
                }
                Ok(Some(_)) => self.end = Some(Err(bad_update("its kind must be \"sync\""))),
                end => self.end = Some(end.map(drop)),
            }
            let has_room = self.end.is_none() && batch.len() < BATCH_CHUNKS && bytes < BATCH_BYTES;
            next = if has_room { self.input.next().now_or_never() } else { None };
        }
        batch
    }
}

impl Edits {
    pub fn of_batch(outline: &Outline, batch: &[Bytes]) -> Edits {
        let mut edits = Edits::default();
        edits.error = batch.iter().try_for_each(|chunk| edits.add(outline, chunk)).err();
        edits
    }

    fn add(&mut self, outline: &Outline, chunk: &[u8]) -> Result<()> {
        let update = Bytes::from(STANDARD.decode(chunk.trim_ascii()).map_err(bad_update)?);
        if update.is_empty() || outline.is_echo(&update) {
            return Ok(());
        }
        let accepted = accept(&update, None, MAX_UPDATE_BYTES).map_err(bad_update)?;
        self.updates.extend(accepted.parts);
        self.problems.extend(accepted.left_out.first().map(ToString::to_string));
        Ok(())
    }
}
