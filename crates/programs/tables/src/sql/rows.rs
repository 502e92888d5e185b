//! Collects all rows of a statement at once, because an open cursor would block the end of the transaction.

use std::collections::HashSet;

use bytes::Bytes;
use conclave_proto::v1::sql_value::Kind;
use conclave_proto::v1::{ReadSqlRowsRequest, ReadSqlRowsResponse, SqlColumn, SqlResult, SqlRow, SqlValue};
use prost::Message;
use rusqlite::Statement;
use rusqlite::types::ValueRef;

use super::arrow;
use crate::store::spools::MAX_CHUNK_BYTES;
use crate::{Error, Result, Spool, Store, formats};

/// Size of a page, unless it is a single row.
const PAGE_BYTES: usize = 1 << 20;
/// Upper bound for what a value takes beside its encoding, in memory and in Arrow.
const VALUE_OVERHEAD_BYTES: usize = 32;

/// The result of a statement.
pub struct Rows {
    pub columns: Vec<SqlColumn>,
    first: Vec<SqlRow>,
    /// Each chunk is an encoded `ReadSqlRowsResponse`.
    further: Option<Spool>,
}

impl Rows {
    /// Runs a statement to its end. Rows beyond `inline_bytes` go to the disk.
    pub fn collect(store: &Store, statement: &mut Statement<'_>, inline_bytes: usize) -> Result<Rows> {
        let columns = statement.columns().map(|column| SqlColumn {
            name: column.name().into(),
            declared_type: column.decl_type().unwrap_or_default().into(),
        });
        let mut result = Rows { columns: columns.collect(), first: Vec::new(), further: None };
        let mut page = Vec::new();
        let mut free_bytes = inline_bytes;
        let mut rows = statement.raw_query();
        while let Some(row) = rows.next()? {
            let values = (0..result.columns.len()).map(|index| row.get_ref(index).map(value_of));
            let row = SqlRow { values: values.collect::<Result<_, _>>()? };
            let bytes = row.encoded_len() + row.values.len() * VALUE_OVERHEAD_BYTES;
            if bytes > MAX_CHUNK_BYTES {
                return Err(Error::limit("row", "a row of the result exceeds 3 MiB; read it in parts with substr()"));
            }
            if bytes > free_bytes {
                result.add_page(std::mem::take(&mut page))?;
                if result.further.is_none() {
                    result.further = Some(store.new_spool()?);
                }
                free_bytes = PAGE_BYTES;
            }
            free_bytes = free_bytes.saturating_sub(bytes);
            page.push(row);
        }
        result.add_page(page)?;
        Ok(result)
    }

    /// Returns all rows, page by page. Only the first page can be empty.
    pub fn pages(&self) -> impl Iterator<Item = Result<Vec<SqlRow>>> {
        let further =
            self.further.iter().flat_map(|spool| (0..spool.chunk_count()).map(move |index| page(spool, index)));
        std::iter::once(Ok(self.first.clone())).chain(further)
    }

    pub fn into_result(mut self, store: &mut Store, format: &str) -> Result<SqlResult> {
        let mut result = SqlResult { columns: self.columns.clone(), ..Default::default() };
        let spool = if format.is_empty() || self.columns.is_empty() {
            result.rows = self.first;
            self.further
        } else {
            if format != "arrow" {
                self.make_names_distinct();
            }
            self.encode(store, format, &mut result)?
        };
        result.spool = spool.map(|spool| store.keep_spool(spool)).transpose()?.unwrap_or_default();
        Ok(result)
    }

    /// Appends its position to a repeated name, because the readers of a file find columns by name.
    fn make_names_distinct(&mut self) {
        let mut seen = HashSet::new();
        for (index, column) in self.columns.iter_mut().enumerate() {
            while !seen.insert(column.name.clone()) {
                column.name = format!("{}:{}", column.name, index + 1);
            }
        }
    }

    fn encode(&self, store: &Store, format: &str, result: &mut SqlResult) -> Result<Option<Spool>> {
        let schema = arrow::schema_of(self, format)?;
        let mut batches = self.pages().map(|page| arrow::batch_of(&schema, &page?));
        if format != "arrow" {
            let mut spool = store.new_spool()?;
            formats::encode(format, schema.clone(), &mut batches, &mut spool)?;
            return Ok(Some(spool));
        }
        result.arrow_schema = arrow::stream(&schema, None)?.into();
        if self.further.is_none() {
            result.arrow_rows = arrow::stream(&schema, batches.next().transpose()?)?.into();
            return Ok(None);
        }
        let mut spool = store.new_spool()?;
        for batch in batches {
            spool.push(&arrow::stream(&schema, Some(batch?))?)?;
        }
        Ok(Some(spool))
    }

    fn add_page(&mut self, rows: Vec<SqlRow>) -> Result<()> {
        match &mut self.further {
            Some(spool) => spool.push(&ReadSqlRowsResponse { rows, more: false }.encode_to_vec())?,
            None => self.first = rows,
        }
        Ok(())
    }
}

pub fn read(store: &mut Store, request: ReadSqlRowsRequest) -> Result<ReadSqlRowsResponse> {
    let spool = store.spool(&request.spool)?;
    let index = request.index as usize;
    Ok(ReadSqlRowsResponse { rows: page(spool, index)?, more: index + 1 < spool.chunk_count() })
}

fn page(spool: &Spool, index: usize) -> Result<Vec<SqlRow>> {
    let page = ReadSqlRowsResponse::decode(Bytes::from(spool.chunk(index)?));
    Ok(page.map_err(|_| Error::invalid("spool", "holds no typed rows; use ReadSpool"))?.rows)
}

fn value_of(value: ValueRef<'_>) -> SqlValue {
    let blob = |bytes: &[u8]| Kind::Blob(Bytes::copy_from_slice(bytes));
    let kind = match value {
        ValueRef::Null => None,
        ValueRef::Integer(integer) => Some(Kind::Integer(integer)),
        ValueRef::Real(real) => Some(Kind::Real(real)),
        ValueRef::Text(bytes) => {
            Some(str::from_utf8(bytes).map_or_else(|_| blob(bytes), |text| Kind::Text(text.into())))
        }
        ValueRef::Blob(bytes) => Some(blob(bytes)),
    };
    SqlValue { kind }
}
