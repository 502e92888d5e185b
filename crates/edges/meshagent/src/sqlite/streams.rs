//! Carries rows and database files between spools and a client. The receiver asks for each chunk with a `pull`.

use bytes::Bytes;
use conclave_proto::v1::{
    CreateDatabaseRequest, DeleteSpoolRequest, ExportDatabaseRequest, ReadSpoolRequest, ReadSpoolResponse, SqlResult,
    WriteSpoolRequest,
};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::Request;
use crate::call::Call;
use crate::content::Content;
use crate::error::{Error, Result};

/// Largest chunk of a backup that the SDKs accept. An upload holds back less than this.
const CHUNK_BYTES: usize = 256 << 10;

/// Bytes on their way into a spool. A small input needs none.
#[derive(Default)]
pub(super) struct Upload {
    pub spool: String,
    /// The bytes that follow those of the spool.
    pub rest: Vec<u8>,
    pub size_bytes: usize,
    chunks: u32,
}

impl Upload {
    pub async fn write(&mut self, request: &Request, data: &[u8]) -> Result<()> {
        self.size_bytes += data.len();
        for piece in data.chunks(4 * CHUNK_BYTES) {
            self.rest.extend_from_slice(piece);
            if self.rest.len() >= CHUNK_BYTES {
                self.flush(request).await?;
            }
        }
        Ok(())
    }

    async fn flush(&mut self, request: &Request) -> Result<()> {
        let data = std::mem::take(&mut self.rest).into();
        let write =
            WriteSpoolRequest { parent: request.room.clone(), spool: self.spool.clone(), index: self.chunks, data };
        self.spool = request.client.call(write).await?.spool;
        self.chunks += 1;
        Ok(())
    }
}

pub(super) async fn send_rows(request: &Request, call: &mut Call, result: &SqlResult) -> Result<Content> {
    for index in 0.. {
        let chunk = match result.spool.as_str() {
            "" => ReadSpoolResponse { data: result.arrow_rows.clone(), more: false },
            spool => read(request, spool, index).await?,
        };
        if !answer_pull(call, json!({"kind": "data"}), chunk.data).await? || !chunk.more {
            break;
        }
    }
    Ok(Content::empty())
}

pub(super) async fn backup(request: &Request, call: &mut Call) -> Result<Content> {
    request.grant.require_all_tables()?;
    let spool = request.client.call(ExportDatabaseRequest { name: request.name.clone() }).await?.spool;
    let sent = send_file(request, call, &spool).await;
    discard(request, spool).await;
    sent.map(|()| Content::empty())
}

pub(super) async fn restore(request: &Request, call: &mut Call) -> Result<Content> {
    request.grant.require("create_database")?;
    request.grant.require("create_table")?;
    request.grant.require_all_tables()?;
    let mut upload = Upload::default();
    let mut hash = Sha256::new();
    let last = loop {
        match pull(call).await? {
            Some(chunk) if require_kind(&chunk, "data").is_ok() => {
                hash.update(&chunk.data);
                upload.write(request, &chunk.data).await?;
            }
            last => break last,
        }
    };
    let complete = completion(upload.size_bytes, hash);
    if last.as_ref().and_then(|last| last.header.get("headers")) != Some(&complete) {
        discard(request, upload.spool).await;
        return Err(Error::invalid("the upload was aborted, or its size or SHA-256 is wrong: nothing was restored"));
    }
    upload.flush(request).await?;
    request
        .client
        .call(CreateDatabaseRequest { name: request.name.clone(), spool: upload.spool, ..Default::default() })
        .await?;
    call.output.send(Content::binary(complete, Bytes::new())).await?;
    Ok(Content::empty())
}

/// Asks the client for its next chunk. Returns `None` if it has no more.
pub(super) async fn pull(call: &mut Call) -> Result<Option<Content>> {
    call.output.open().await?;
    call.output.send(Content::binary(json!({"kind": "pull"}), Bytes::new())).await?;
    call.input.next().await
}

pub(super) fn require_kind(chunk: &Content, kind: &str) -> Result<()> {
    let is_expected = chunk.header.get("headers").is_some_and(|headers| headers["kind"] == kind);
    if is_expected { Ok(()) } else { Err(Error::invalid(format!("expected a binary chunk of the kind {kind}"))) }
}

/// Deletes a spool, if there is one. After a failure it expires.
pub(super) async fn discard(request: &Request, spool: String) {
    if !spool.is_empty() {
        let _ = request.client.call(DeleteSpoolRequest { parent: request.room.clone(), spool }).await;
    }
}

async fn send_file(request: &Request, call: &mut Call, spool: &str) -> Result<()> {
    let mut hash = Sha256::new();
    let mut size_bytes = 0;
    for index in 0.. {
        let ReadSpoolResponse { data, more } = read(request, spool, index).await?;
        hash.update(&data);
        size_bytes += data.len();
        for piece in data.chunks(CHUNK_BYTES) {
            if !answer_pull(call, json!({"kind": "data"}), data.slice_ref(piece)).await? {
                return Ok(());
            }
        }
        if !more {
            break;
        }
    }
    answer_pull(call, completion(size_bytes, hash), Bytes::new()).await.map(drop)
}

/// Waits for the client's next pull, and sends a chunk. Returns false if the client has stopped reading.
async fn answer_pull(call: &mut Call, headers: Value, data: Bytes) -> Result<bool> {
    call.output.open().await?;
    let Some(pull) = call.input.next().await? else { return Ok(false) };
    require_kind(&pull, "pull")?;
    call.output.send(Content::binary(headers, data)).await.map(|()| true)
}

async fn read(request: &Request, spool: &str, index: u32) -> Result<ReadSpoolResponse> {
    Ok(request.client.call(ReadSpoolRequest { parent: request.room.clone(), spool: spool.into(), index }).await?)
}

fn completion(size_bytes: usize, hash: Sha256) -> Value {
    json!({"kind": "complete", "size": size_bytes, "sha256": hex::encode(hash.finalize())})
}
