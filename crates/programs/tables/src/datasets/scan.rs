//! Reads the rows of one version in batches. No SQLite statement stays open between two batches.

use std::collections::VecDeque;

use arrow_array::RecordBatch;
use rusqlite::types::Value;
use rusqlite::{Row, params_from_iter};

use super::pushdown::Condition;
use super::table::{Column, Table};
use super::{cells, data};
use crate::Result;

/// Batches start small and double, so that a search with a small limit reads little.
const FIRST_BATCH_ROWS: usize = 16;
pub const MAX_BATCH_ROWS: usize = 2_048;
/// Size at which a batch ends early.
const BATCH_BYTES: usize = 1 << 20;

/// The rows to look at. A scan skips those that its version lacks.
#[derive(Debug, Clone)]
pub enum Among {
    /// The rows with a higher id, in the order of their ids.
    After(i64),
    /// These rows, in this order.
    Ids(VecDeque<i64>),
}

impl Among {
    pub const ALL: Among = Among::After(0);
}

pub struct Rows {
    pub ids: Vec<i64>,
    pub batch: RecordBatch,
}

#[derive(Debug, Clone)]
pub struct Scan {
    table: Table,
    columns: Vec<Column>,
    condition: Condition,
    rest: Among,
    batch_rows: usize,
}

/// The stored values of a batch, by column.
struct Collected {
    ids: Vec<i64>,
    columns: Vec<Vec<Value>>,
    bytes: usize,
}

impl Scan {
    pub fn new(table: &Table, columns: &[Column], among: Among) -> Scan {
        Scan {
            table: table.clone(),
            columns: columns.to_vec(),
            condition: Condition::default(),
            rest: among,
            batch_rows: FIRST_BATCH_ROWS,
        }
    }

    pub fn of_ids(table: &Table, columns: &[Column], ids: Vec<i64>) -> Scan {
        Scan::new(table, columns, Among::Ids(ids.into()))
    }

    /// Skips the rows that fail a condition, with a B-tree if one helps.
    pub fn meeting(mut self, condition: Condition) -> Result<Scan> {
        if matches!(self.rest, Among::After(0))
            && let Some(ids) = condition.look_up(&self.table)?
        {
            self.rest = Among::Ids(ids.into());
        }
        Ok(Scan { condition, ..self })
    }

    fn read(&mut self) -> Result<Option<Rows>> {
        let Collected { ids, columns, .. } = self.collect_values()?;
        if ids.is_empty() {
            return Ok(None);
        }
        self.batch_rows = MAX_BATCH_ROWS.min(self.batch_rows * 2);
        let arrays =
            columns.iter().zip(&self.columns).map(|(values, column)| cells::decode(values, column.data_type()));
        let batch = data::batch(self.table.schema_of(&self.columns), arrays.collect::<Result<_>>()?, ids.len())?;
        Ok(Some(Rows { ids, batch }))
    }

    fn collect_values(&mut self) -> Result<Collected> {
        let comparison = if matches!(self.rest, Among::After(_)) { ">" } else { "=" };
        let sql = format!(
            "{} WHERE narrow.id {comparison} ? AND narrow.id <= ? AND (removed IS NULL OR removed > ?){}
            ORDER BY narrow.id",
            select("narrow.id", &self.columns),
            self.condition.sql()
        );
        let bounds = [self.table.version.last_row, self.table.version.number].map(Value::Integer);
        let connection = self.table.database.lock();
        let mut statement = connection.prepare_cached(&sql)?;
        let mut found = Collected { ids: Vec::new(), columns: vec![Vec::new(); self.columns.len()], bytes: 0 };
        while let Some(start) = take_start(&mut self.rest) {
            let start = Value::Integer(start);
            let parameters = std::iter::once(&start).chain(&bounds).chain(self.condition.values());
            let mut rows = statement.query(params_from_iter(parameters))?;
            while let Some(row) = rows.next()? {
                let id = found.push(row)?;
                if found.ids.len() >= self.batch_rows || found.bytes >= BATCH_BYTES {
                    if comparison == ">" {
                        self.rest = Among::After(id);
                    }
                    return Ok(found);
                }
            }
        }
        Ok(found)
    }
}

impl Iterator for Scan {
    type Item = Result<Rows>;

    fn next(&mut self) -> Option<Result<Rows>> {
        self.read().transpose()
    }
}

impl Collected {
    /// Adds a row, and returns its id.
    fn push(&mut self, row: &Row<'_>) -> Result<i64> {
        let id = row.get(0)?;
        self.ids.push(id);
        for (position, column) in self.columns.iter_mut().enumerate() {
            let value: Value = row.get(position + 1)?;
            self.bytes += cells::size_bytes(&value);
            column.push(value);
        }
        Ok(id)
    }
}

/// Returns the start of a query for the expression `first` and the values of `columns`.
pub fn select(first: &str, columns: &[Column]) -> String {
    let names: Vec<String> = columns.iter().map(|column| format!(", c{}", column.id)).collect();
    let join = if columns.iter().any(Column::is_wide) { " LEFT JOIN wide ON wide.id = narrow.id" } else { "" };
    format!("SELECT {first}{} FROM narrow NOT INDEXED{join}", names.concat())
}

/// Removes the next id, or the whole range, and returns the id at which its query starts.
fn take_start(among: &mut Among) -> Option<i64> {
    match among {
        Among::Ids(ids) => ids.pop_front(),
        Among::After(id) => {
            let id = *id;
            *among = Among::Ids(VecDeque::new());
            Some(id)
        }
    }
}
