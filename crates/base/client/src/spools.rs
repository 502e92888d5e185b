//! Copies files to and from spools, which carry the large inputs and results of databases, tables and memories.

use std::io::{self, Read, Write};

use conclave_proto::v1::{DeleteSpoolRequest, ReadSpoolRequest, WriteSpoolRequest};
use tonic::Code;

use crate::{Client, ClientError};

/// Size of the chunks of an upload.
const CHUNK_BYTES: u64 = 1 << 20;

impl Client {
    /// Copies `source` into a new spool of `rooms/{room}`, and returns the spool's id. Blocks while `source` does.
    pub async fn write_spool_from(&self, room: &str, source: &mut (dyn Read + Send)) -> Result<String, ClientError> {
        let mut spool = String::new();
        for index in 0.. {
            let mut data = Vec::new();
            let bytes = Read::take(&mut *source, CHUNK_BYTES).read_to_end(&mut data).map_err(local)?;
            spool = self.call(WriteSpoolRequest { parent: room.into(), spool, index, data: data.into() }).await?.spool;
            if (bytes as u64) < CHUNK_BYTES {
                break;
            }
        }
        Ok(spool)
    }

    /// Copies a spool into `target`, and deletes it. Blocks while `target` does.
    pub async fn read_spool_into(
        &self,
        room: &str,
        spool: &str,
        target: &mut (dyn Write + Send),
    ) -> Result<(), ClientError> {
        for index in 0.. {
            let chunk = self.call(ReadSpoolRequest { parent: room.into(), spool: spool.into(), index }).await?;
            target.write_all(&chunk.data).map_err(local)?;
            if !chunk.more {
                break;
            }
        }
        // A spool that cannot be deleted now expires.
        let _ = self.call(DeleteSpoolRequest { parent: room.into(), spool: spool.into() }).await;
        target.flush().map_err(local)
    }
}

fn local(error: io::Error) -> ClientError {
    ClientError::new(Code::Aborted, None, format!("local file: {error}"))
}
