//! Searches a table in two steps: finds the ids of the rows, and then reads the wanted columns of only those.

use std::sync::Arc;

use arrow_array::{Float32Array, RecordBatch};
use arrow_schema::{DataType, Field, Schema};
use conclave_proto::v1::{SearchTableRequest, SearchTableResponse, TableData};

use super::expression::{Filter, Ranking};
use super::scan::{Among, Rows, Scan};
use super::table::Table;
use super::{data, text, vector};
use crate::{Result, Store};

const SCORE: &str = "_score";
const DISTANCE: &str = "_distance";
const DEFAULT_NEIGHBOURS: u64 = 10;
/// The customary constant of reciprocal rank fusion, and the least number of rows that each ranking brings in.
const FUSION_DEPTH: usize = 60;

pub fn search(store: &mut Store, mut request: SearchTableRequest) -> Result<SearchTableResponse> {
    let newest = Table::named(store, &request.name, &request.branch)?;
    let table = newest.at(request.version)?;
    // Graphs cover only the newest version.
    request.exact |= table.version != newest.version;
    let version = table.version.number as u64;
    let filter = Filter::parse(&table, &request.filter)?;
    let limit = request.limit.unwrap_or(if request.vector.is_empty() || request.count_only {
        u64::MAX
    } else {
        DEFAULT_NEIGHBOURS
    });
    let end = request.offset.saturating_add(limit).min(table.version.row_count as u64);
    if request.count_only && filter.selects_all() && request.text.is_empty() && request.vector.is_empty() {
        return Ok(SearchTableResponse { rows: None, row_count: end.saturating_sub(request.offset), version });
    }
    let (mut ranking, rank_column) = rank(store, &filter, &request, end as usize)?;
    ranking.drain(..ranking.len().min(request.offset as usize));
    let row_count = ranking.len() as u64;
    let rank_column = rank_column.filter(|name| !table.has_column(name));
    let rows = if request.count_only { None } else { Some(read(store, &table, &request, ranking, rank_column)?) };
    Ok(SearchTableResponse { rows, row_count, version })
}

/// Returns the first `limit` rows, and the name of the column for their ranks.
fn rank(
    store: &mut Store,
    filter: &Filter<'_>,
    request: &SearchTableRequest,
    limit: usize,
) -> Result<(Ranking, Option<&'static str>)> {
    let mut by_text = |limit| text::search(store, filter, &request.text, &request.text_columns, limit);
    Ok(match (request.text.is_empty(), request.vector.is_empty()) {
        (true, true) => (filter.ids(Among::ALL, limit)?.into_iter().map(|id| (id, 0.0)).collect(), None),
        (false, true) => (by_text(limit)?, Some(SCORE)),
        (true, false) => (vector::search(filter, request, limit)?, Some(DISTANCE)),
        (false, false) => {
            let depth = limit.max(FUSION_DEPTH);
            let rankings = [by_text(depth)?, vector::search(filter, request, depth)?];
            let places = rankings.into_iter().flat_map(|ranking| ranking.into_iter().enumerate());
            let mut fused =
                text::rank_by_sum(places.map(|(place, (id, _))| (id, 1.0 / (FUSION_DEPTH + place) as f32)).collect());
            fused.truncate(limit);
            (fused, Some(SCORE))
        }
    })
}

fn read(
    store: &mut Store,
    table: &Table,
    request: &SearchTableRequest,
    ranking: Ranking,
    rank_column: Option<&str>,
) -> Result<TableData> {
    let mut columns = if request.columns.is_empty() { table.columns.clone() } else { Vec::new() };
    for name in request.columns.iter().filter(|name| Some(name.as_str()) != rank_column) {
        columns.push(table.column("columns", name)?.clone());
    }
    let mut fields = table.schema_of(&columns).fields().to_vec();
    fields.extend(rank_column.map(|name| Arc::new(Field::new(name, DataType::Float32, true))));
    let schema = Arc::new(Schema::new_with_metadata(fields, table.metadata.clone()));
    let (ids, ranks): (Vec<i64>, Vec<f32>) = ranking.into_iter().unzip();
    let mut ranks = ranks.into_iter();
    let mut batches = Scan::of_ids(table, &columns, ids).map(|rows| -> Result<RecordBatch> {
        let Rows { ids, batch } = rows?;
        let mut arrays = batch.columns().to_vec();
        if rank_column.is_some() {
            arrays.push(Arc::new(Float32Array::from_iter_values(ranks.by_ref().take(ids.len()))));
        }
        data::batch(schema.clone(), arrays, ids.len())
    });
    data::write(store, &request.format, schema.clone(), &mut batches)
}
