//! Turns the files and the table that an ingest names into texts, if the caller may read them.

use conclave_edge::refusal;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, ErrorReason, MemorySource};
use serde_json::{Map, Value};

use super::files::Gathered;
use super::{Result, Visit, at_most, invalid};
use crate::{Family, Need, authorize};

/// An ingest is one transaction, during which the room's other calls wait.
pub(super) const MAX_TEXT_BYTES: usize = 2 << 20;
const MAX_SOURCES: usize = 10_000;

/// Takes the sources out of a request, and adds those that it names.
pub(super) async fn gather(visit: &Visit, request: &mut v1::IngestMemoryRequest) -> Result<Gathered> {
    if request.sources.is_empty() && request.files.is_empty() && request.table.is_empty() {
        return Err(invalid("sources", "must not be empty, unless files or a table are named"));
    }
    let mut gathered = Gathered { sources: std::mem::take(&mut request.sources), ..Default::default() };
    Box::pin(gathered.add_files(visit, request)).await?;
    if !request.table.is_empty() {
        gathered.sources.extend(Box::pin(rows(visit, &visit.room(), request)).await?);
    }
    at_most("sources", MAX_SOURCES, gathered.sources.len())?;
    gathered.check_size()?;
    Ok(gathered)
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
