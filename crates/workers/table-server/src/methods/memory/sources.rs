//! Turns the files and the table that an ingest names into texts, if the caller may read them.

use conclave_client::Client;
use conclave_edge::refusal;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, ErrorReason, MemorySource};
use serde_json::{Map, Value};

use super::extraction::image_type;
use super::{Result, Visit, at_most, invalid};
use crate::{Family, Need, authorize};

/// An ingest is one transaction, during which the room's other calls wait.
const MAX_TEXT_BYTES: usize = 2 << 20;
/// Maximum size of all files of a call, with the images.
const MAX_FILES_BYTES: usize = 16 << 20;
const MAX_FILES: usize = 1_000;
const MAX_SOURCES: usize = 10_000;

/// Takes the sources out of a request, and adds those that it names.
pub(super) async fn gather(visit: &Visit, request: &mut v1::IngestMemoryRequest) -> Result<Vec<MemorySource>> {
    let room = Vec::from_iter(visit.name.split('/').take(2)).join("/");
    let mut sources = std::mem::take(&mut request.sources);
    if sources.is_empty() && request.files.is_empty() && request.table.is_empty() {
        return Err(invalid("sources", "must not be empty, unless files or a table are named"));
    }
    if !request.files.is_empty() {
        sources.extend(Box::pin(files(visit, &room, request)).await?);
    }
    if !request.table.is_empty() {
        sources.extend(Box::pin(rows(visit, &room, request)).await?);
    }
    at_most("sources", MAX_SOURCES, sources.len())?;
    at_most("text", MAX_TEXT_BYTES, sources.iter().map(|source| source.text.len()).sum())?;
    Ok(sources)
}

async fn files(visit: &Visit, room: &str, request: &v1::IngestMemoryRequest) -> Result<Vec<MemorySource>> {
    let client = visit.ctx.actor().client()?;
    let mut paths = Vec::new();
    for path in request.files.iter().map(|path| path.trim_matches('/')) {
        paths.extend(if request.exact_files {
            single(visit, path)
        } else {
            readable_paths(visit, &client, room, path).await
        }?);
        at_most("files", MAX_FILES, paths.len())?;
    }
    let (mut sources, mut bytes) = (Vec::new(), 0);
    for path in paths {
        let mut reader = Box::pin(client.download(format!("{room}/files/{path}"), 0..u64::MAX)).await?;
        bytes += reader.file().size_bytes as usize;
        at_most("bytes of files", MAX_FILES_BYTES, bytes)?;
        let mut data = Vec::new();
        while let Some(part) = reader.next().await? {
            data.extend_from_slice(&part);
        }
        sources.push(source_of_file(&path, data)?);
    }
    Ok(sources)
}

/// Returns the files in the folder `path` that the caller may read, or else `path` itself.
async fn readable_paths(visit: &Visit, client: &Client, room: &str, path: &str) -> Result<Vec<String>> {
    let claims = &visit.ctx.claims;
    let prefix = if path.is_empty() { String::new() } else { format!("{path}/") };
    let mut request =
        v1::ListFilesRequest { parent: room.into(), prefix, page_size: MAX_FILES as u32, ..Default::default() };
    let mut paths = Vec::new();
    while claims.may_read_any_file() && paths.len() <= MAX_FILES {
        let page = client.call(request.clone()).await?;
        paths.extend(page.files.into_iter().map(|file| file.path).filter(|path| claims.may_read_file(path)));
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    if !paths.is_empty() {
        return Ok(paths);
    }
    single(visit, path)
}

fn single(visit: &Visit, path: &str) -> Result<Vec<String>> {
    if visit.ctx.claims.may_read_file(path) {
        Ok(vec![path.to_owned()])
    } else {
        Err(refusal(ApiError::scope_missing("files.read")))
    }
}

fn source_of_file(path: &str, data: Vec<u8>) -> Result<MemorySource> {
    let source = MemorySource { source: format!("files/{path}"), replace: true, ..Default::default() };
    if image_type(&data).is_some() {
        return Ok(MemorySource { image: data.into(), ..source });
    }
    match conclave_types::text::decode(&data) {
        Ok(text) if !text.contains('\0') && !text.starts_with("%PDF-") => Ok(MemorySource { text, ..source }),
        _ => Err(invalid("files", &format!("has {path:?}, which is no text or image; convert it to UTF-8 text"))),
    }
}

async fn rows(visit: &Visit, room: &str, request: &v1::IngestMemoryRequest) -> Result<Vec<MemorySource>> {
    let name = format!("{room}/tables/{}", request.table);
    authorize(&visit.ctx, Family::Tables, Need::Read, &name)?;
    let mut columns = request.table_columns.clone();
    if columns.is_empty() {
        let table = visit.call(v1::GetTableRequest { name: name.clone(), ..Default::default() }).await?.table;
        columns.extend(table.unwrap_or_default().columns.into_iter().filter(is_plain).map(|column| column.name));
    }
    let limit = Some(request.table_limit.unwrap_or(u64::MAX).min(MAX_SOURCES as u64 + 1));
    let search = v1::SearchTableRequest {
        name,
        columns: columns.clone(),
        limit,
        filter: request.table_filter.clone(),
        ..Default::default()
    };
    let found = visit.call(search).await?.rows.unwrap_or_default();
    let lines = if found.spool.is_empty() { found.data.to_vec() } else { spooled(visit, room, found.spool).await? };
    let mut sources = Vec::new();
    for row in serde_json::Deserializer::from_slice(&lines).into_iter::<Map<String, Value>>() {
        let row = row.map_err(|error| refusal(ApiError::new(ErrorReason::SqlInvalid, error.to_string())))?;
        let cells = columns.iter().filter_map(|column| match row.get(column)? {
            Value::Null => None,
            Value::String(text) => Some(format!("{column}: {text}")),
            value => Some(format!("{column}: {value}")),
        });
        let metadata = [("table".to_owned(), request.table.clone())].into();
        sources.push(MemorySource { text: Vec::from_iter(cells).join("\n"), metadata, ..Default::default() });
    }
    Ok(sources)
}

fn is_plain(column: &v1::TableColumn) -> bool {
    column.children.is_empty() && !column.data_type.contains("Binary")
}

async fn spooled(visit: &Visit, room: &str, spool: String) -> Result<Vec<u8>> {
    let mut data = Vec::new();
    for index in 0.. {
        let chunk = visit.call(v1::ReadSpoolRequest { parent: room.into(), spool: spool.clone(), index }).await?;
        data.extend_from_slice(&chunk.data);
        if !chunk.more || data.len() > MAX_TEXT_BYTES {
            break;
        }
    }
    visit.call(v1::DeleteSpoolRequest { parent: room.into(), spool }).await?;
    if data.len() > MAX_TEXT_BYTES {
        return Err(invalid("table", "yields more than 2 MiB; choose fewer rows or columns"));
    }
    Ok(data)
}
