//! Reads a client's updates in batches, and drops the echoes: the SDKs send back every update that they apply.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use conclave_document::tree::Outline;
use conclave_document::{accept, clocks_of};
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

    /// True unless the edits only delete.
    pub fn add_content(&self) -> bool {
        self.updates.iter().any(|update| clocks_of(update).is_ok_and(|clocks| !clocks.added.is_empty()))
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Inserts a letter into the root `xml`.
    fn letter(client: u8) -> [u8; 13] {
        [1, 1, client, 0, 4, 1, 3, b'x', b'm', b'l', 1, b'a', 0]
    }

    #[test]
    fn echo_is_no_edit_and_a_deletion_adds_no_content() {
        let mut outline = Outline::default();
        outline.add(&Bytes::copy_from_slice(&letter(7)), usize::MAX).unwrap();
        let judge = |update: &[u8]| {
            let edits = Edits::of_batch(&outline, &[STANDARD.encode(update).into()]);
            (edits.updates.len(), edits.add_content())
        };
        assert_eq!(judge(&letter(7)), (0, false));
        assert_eq!(judge(&[0, 1, 7, 1, 0, 1]), (1, false));
        assert_eq!(judge(&letter(8)), (1, true));
    }
}
