//! Carries rows between a client and the native service. The receiver asks for each chunk with a `pull`.

use bytes::Bytes;
use conclave_proto::v1::{DeleteSpoolRequest, ReadSpoolRequest, TableData, TableRecords, WriteSpoolRequest};
use prost::Message;
use serde_json::{Value, json};

use super::input::list;
use super::{Request, Toolkit, values};
use crate::call::Call;
use crate::content::Content;
use crate::error::{Code, Error, Result};

pub(super) const ARROW: &str = "arrow";
pub(super) const RECORDS: &str = "records";
/// Size from which rows go into a spool.
const CHUNK_BYTES: usize = 512 << 10;
/// Maximum size of a part of a result, which the gateway holds as a whole.
const MAX_PART_BYTES: usize = 16 << 20;
/// Number of rows in a JSON chunk, which takes many times their memory.
const JSON_CHUNK_ROWS: usize = 32;

/// The rows of one write, which takes effect as a whole.
#[derive(Default)]
pub(super) struct Upload {
    spool: String,
    chunks: u32,
    unsent: Vec<u8>,
}

impl Upload {
    pub async fn write(&mut self, request: &Request, data: &[u8]) -> Result<()> {
        for piece in data.chunks(CHUNK_BYTES) {
            if self.unsent.len() >= CHUNK_BYTES {
                self.flush(request).await?;
            }
            self.unsent.extend_from_slice(piece);
        }
        Ok(())
    }

    pub async fn finish(mut self, request: &Request, format: &str) -> Result<TableData> {
        if self.chunks > 0 {
            self.flush(request).await?;
        }
        Ok(TableData { format: format.into(), data: self.unsent.into(), spool: self.spool, ..Default::default() })
    }

    async fn flush(&mut self, request: &Request) -> Result<()> {
        let data = std::mem::take(&mut self.unsent).into();
        let write = WriteSpoolRequest { parent: request.room(), spool: self.spool.clone(), index: self.chunks, data };
        self.spool = request.client.call(write).await?.spool;
        self.chunks += 1;
        Ok(())
    }
}

/// Pulls all rows of a write stream.
pub(super) async fn receive(request: &Request, call: &mut Call) -> Result<TableData> {
    let pull = json!({"kind": "pull"});
    let (format, pull) = match call.arguments.kind() {
        "binary" => (ARROW, Content::binary(pull, Bytes::new())),
        _ => (RECORDS, Content::json(pull)),
    };
    let mut upload = Upload::default();
    call.output.open().await?;
    loop {
        call.output.send(pull.clone()).await?;
        let Some(chunk) = call.input.next().await? else { return upload.finish(request, format).await };
        if chunk.kind() != pull.kind() {
            return Err(Error::invalid(format!("the stream's chunks must be {}, like its start", pull.kind())));
        }
        let data = if format == ARROW { chunk.data } else { to_records(request.toolkit, &chunk)? };
        upload.write(request, &data).await?;
    }
}

fn to_records(toolkit: Toolkit, chunk: &Content) -> Result<Bytes> {
    let form: values::Form = if toolkit == Toolkit::Database { values::tagged } else { values::wrapped };
    let rows = list(chunk.header.get("json").unwrap_or(&Value::Null), "rows")?;
    let records = rows.iter().map(|row| values::record(list(row, "columns")?, form)).collect::<Result<_>>()?;
    Ok(TableRecords { records }.encode_to_vec().into())
}

/// The bytes of a result.
pub(super) struct Download<'a> {
    request: &'a Request,
    spool: &'a str,
    next_chunk: Option<u32>,
    unread: Bytes,
}

impl<'a> Download<'a> {
    pub fn new(request: &'a Request, rows: &'a TableData) -> Download<'a> {
        Download {
            request,
            spool: &rows.spool,
            next_chunk: (!rows.spool.is_empty()).then_some(0),
            unread: rows.data.clone(),
        }
    }

    /// Returns up to `most` further bytes.
    pub async fn next(&mut self, most: usize) -> Result<Option<Bytes>> {
        while self.unread.is_empty() {
            let Some(index) = self.next_chunk else { return Ok(None) };
            let read = ReadSpoolRequest { parent: self.request.room(), spool: self.spool.into(), index };
            let chunk = self.request.client.call(read).await?;
            (self.unread, self.next_chunk) = (chunk.data, chunk.more.then_some(index + 1));
        }
        Ok(Some(self.unread.split_to(most.min(self.unread.len()))))
    }

    async fn part(&mut self, size: usize) -> Result<Bytes> {
        if size > MAX_PART_BYTES {
            return Err(Error::invalid(format!(
                "a chunk of the result exceeds {MAX_PART_BYTES} bytes: select fewer columns"
            )));
        }
        let mut part = Vec::with_capacity(size);
        while part.len() < size {
            part.extend_from_slice(&self.next(size - part.len()).await?.ok_or_else(damaged)?);
        }
        Ok(part.into())
    }
}

/// The client of a read stream. Once it has stopped reading, nothing more is sent.
pub(super) struct Reader<'a> {
    call: &'a mut Call,
    /// Number of pulls that have no answer yet.
    pulls: u64,
    has_stopped: bool,
}

impl<'a> Reader<'a> {
    pub async fn open(call: &'a mut Call) -> Result<Reader<'a>> {
        call.output.open().await?;
        Ok(Reader { call, pulls: 0, has_stopped: false })
    }

    pub async fn send(&mut self, chunk: Content) -> Result<()> {
        if self.pulls == 0 {
            self.listen().await?;
        }
        if self.has_stopped {
            return Ok(());
        }
        self.pulls -= 1;
        self.call.output.send(chunk).await
    }

    /// Sends a result and frees it. Arrow chunks get `headers`.
    pub async fn send_rows(&mut self, request: &Request, rows: &TableData, headers: Value) -> Result<()> {
        let mut download = Download::new(request, rows);
        for size in &rows.part_sizes {
            let part = download.part(*size as usize).await?;
            match request.toolkit {
                Toolkit::Dataset => self.send(Content::binary(headers.clone(), part)).await?,
                Toolkit::Database => self.send_records(part).await?,
            }
            if self.has_stopped {
                break;
            }
        }
        discard(request, rows).await;
        Ok(())
    }

    /// Waits until the client stops reading. Cancel-safe.
    pub async fn stopped(&mut self) -> Result<()> {
        while !self.has_stopped {
            self.listen().await?;
        }
        Ok(())
    }

    async fn send_records(&mut self, part: Bytes) -> Result<()> {
        let mut records = TableRecords::decode(part).map_err(|_| damaged())?.records.into_iter();
        while !records.as_slice().is_empty() {
            let rows: Value = records
                .by_ref()
                .take(JSON_CHUNK_ROWS)
                .map(|record| json!({"columns": values::tag_fields(record)}))
                .collect();
            self.send(Content::json(json!({"kind": "rows", "rows": rows}))).await?;
        }
        Ok(())
    }

    async fn listen(&mut self) -> Result<()> {
        match self.call.input.next().await? {
            Some(_) => self.pulls += 1,
            None => self.has_stopped = true,
        }
        Ok(())
    }
}

/// Answers a call with a stream of rows.
pub(super) async fn answer(request: &Request, call: &mut Call, rows: TableData) -> Result<Content> {
    Reader::open(call).await?.send_rows(request, &rows, json!({"kind": "data"})).await?;
    Ok(Content::empty())
}

/// Deletes the spool of a result. After a failure it expires.
pub(super) async fn discard(request: &Request, rows: &TableData) {
    if !rows.spool.is_empty() {
        let _ = request.client.call(DeleteSpoolRequest { parent: request.room(), spool: rows.spool.clone() }).await;
    }
}

fn damaged() -> Error {
    Error::new(Code::OperationFailed, "the result is incomplete: repeat the call")
}
