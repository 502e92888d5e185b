//! Keeps spools: temporary lists of chunks, for inputs and results that exceed one message.

mod parking;

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;

use conclave_proto::status::ApiError;
use conclave_proto::v1::{
    DeleteSpoolRequest, DeleteSpoolResponse, ErrorReason, ReadSpoolRequest, ReadSpoolResponse, WriteSpoolRequest,
    WriteSpoolResponse,
};
use tempfile::NamedTempFile;

use super::random;
use crate::{Error, Methods, Result, Store};

/// Maximum size of a chunk, which must fit one message.
pub const MAX_CHUNK_BYTES: usize = 3 << 20;
/// Size of the chunks of a spool that is written as a stream of bytes.
const STREAM_CHUNK_BYTES: u64 = 1 << 20;
/// Maximum size of a spool: that of the largest database.
const MAX_SPOOL_BYTES: u64 = 1 << 30;
/// Maximum number and total size of a room's spools. Beyond them, the least recently used spool ends.
const MAX_SPOOLS: usize = 256;
const MAX_TOTAL_BYTES: u64 = 2 << 30;
/// Time for which an unused spool is kept.
const KEPT_FOR_MS: u64 = 10 * 60 * 1_000;

/// A list of chunks in a file.
pub struct Spool {
    file: NamedTempFile,
    /// The offset at which each chunk starts.
    starts: Vec<u64>,
    size_bytes: u64,
}

pub(super) struct Kept {
    spool: Spool,
    participant: String,
    used_ms: u64,
}

impl Spool {
    /// Appends one chunk.
    pub fn push(&mut self, chunk: &[u8]) -> Result<()> {
        if chunk.len() > MAX_CHUNK_BYTES {
            return Err(ApiError::too_large("data", MAX_CHUNK_BYTES, chunk.len()).into());
        }
        let start = self.size_bytes;
        self.append(chunk)?;
        self.starts.push(start);
        Ok(())
    }

    pub fn chunk_count(&self) -> usize {
        self.starts.len()
    }

    /// Reads a chunk. Beyond the end, chunks are empty.
    pub fn chunk(&self, index: usize) -> Result<Vec<u8>> {
        let [start, end] = [index, index + 1].map(|index| self.starts.get(index).copied().unwrap_or(self.size_bytes));
        let mut chunk = vec![0; (end - start) as usize];
        self.file.as_file().read_exact_at(&mut chunk, start)?;
        Ok(chunk)
    }

    /// Returns a file with all chunks, positioned at its start.
    pub fn into_file(self) -> Result<File> {
        // A failed append may have left bytes behind.
        self.file.as_file().set_len(self.size_bytes)?;
        Ok(self.file.into_file())
    }

    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        if self.size_bytes + bytes.len() as u64 > MAX_SPOOL_BYTES {
            return Err(Error::limit("spool", "an input or result exceeds 1 GiB; split it"));
        }
        self.file.as_file().write_all_at(bytes, self.size_bytes)?;
        self.size_bytes += bytes.len() as u64;
        Ok(())
    }
}

impl Write for Spool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = &bytes[..bytes.len().min(STREAM_CHUNK_BYTES as usize)];
        let is_full = self.starts.last().is_none_or(|start| self.size_bytes - start >= STREAM_CHUNK_BYTES);
        let written = if is_full { self.push(piece) } else { self.append(piece) };
        written.map(|()| piece.len()).map_err(io::Error::other)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Store {
    pub fn new_spool(&self) -> Result<Spool> {
        Ok(Spool { file: NamedTempFile::new_in(&self.folder)?, starts: Vec::new(), size_bytes: 0 })
    }

    /// Keeps a spool for later calls of the same participant, and returns its id.
    pub fn keep_spool(&mut self, spool: Spool) -> Result<String> {
        self.expire_spools();
        let id = format!("{:016x}{:016x}", random()?, random()?);
        let kept = Kept { spool, participant: self.participant().into(), used_ms: self.now_ms() };
        self.spools.insert(id.clone(), kept);
        Ok(id)
    }

    /// Returns one of the caller's spools.
    pub fn spool(&mut self, id: &str) -> Result<&mut Spool> {
        let now_ms = self.now_ms();
        let participant = self.participant().to_owned();
        let kept = self.spools.get_mut(id).filter(|kept| kept.participant == participant).ok_or_else(gone)?;
        kept.used_ms = now_ms;
        Ok(&mut kept.spool)
    }

    /// Consumes one of the caller's spools, even if the call then fails.
    pub fn take_spool(&mut self, id: &str) -> Result<Spool> {
        self.spool(id)?;
        self.spools.remove(id).map(|kept| kept.spool).ok_or_else(gone)
    }

    pub(super) fn expire_spools(&mut self) {
        while let Some((id, oldest)) = self.spools.iter().min_by_key(|(_, kept)| kept.used_ms) {
            let bytes: u64 = self.spools.values().map(|kept| kept.spool.size_bytes).sum();
            if oldest.used_ms + KEPT_FOR_MS > self.now_ms()
                && self.spools.len() <= MAX_SPOOLS
                && bytes <= MAX_TOTAL_BYTES
            {
                return;
            }
            let id = id.clone();
            self.spools.remove(&id);
        }
    }
}

pub fn add_methods(methods: &mut Methods) {
    methods.add(write);
    methods.add(read);
    methods.add(delete);
}

fn write(store: &mut Store, request: WriteSpoolRequest) -> Result<WriteSpoolResponse> {
    let id = if request.spool.is_empty() { store.keep_spool(store.new_spool()?)? } else { request.spool };
    let spool = store.spool(&id)?;
    let index = request.index as usize;
    if index == spool.chunk_count() {
        spool.push(&request.data)?;
    } else if index > spool.chunk_count() || spool.chunk(index)? != request.data {
        return Err(Error::invalid("index", format!("must be {}, the next chunk", spool.chunk_count())));
    }
    Ok(WriteSpoolResponse { spool: id })
}

fn read(store: &mut Store, request: ReadSpoolRequest) -> Result<ReadSpoolResponse> {
    let spool = store.spool(&request.spool)?;
    let index = request.index as usize;
    Ok(ReadSpoolResponse { data: spool.chunk(index)?.into(), more: index + 1 < spool.chunk_count() })
}

fn delete(store: &mut Store, request: DeleteSpoolRequest) -> Result<DeleteSpoolResponse> {
    Ok(DeleteSpoolResponse { deleted: store.take_spool(&request.spool).is_ok() })
}

fn gone() -> Error {
    Error::new(
        ErrorReason::SpoolGone,
        "the spool has ended, or the room's engine has restarted; repeat the query or upload",
    )
}
