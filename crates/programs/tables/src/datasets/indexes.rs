//! Creates, finds and deletes the indexes of a table. They belong to the table, not to a version.

use arrow_schema::DataType;
use conclave_proto::v1::table_index::{Kind, Metric};
use conclave_proto::v1::{
    CreateTableIndexRequest, CreateTableIndexResponse, DeleteTableIndexRequest, DeleteTableIndexResponse, TableIndex,
};
use prost::Message;
use rusqlite::params;

use super::cells::Form;
use super::pushdown::is_comparable;
use super::schema::bad_column;
use super::table::{Column, Table};
use super::{graph, merge, text, vector};
use crate::{Error, Result, Store};

const MAX_INDEXES: usize = 32;
const MAX_NAME_BYTES: usize = 255;

pub struct Index {
    pub id: i64,
    pub column: Column,
    pub description: TableIndex,
}

impl Index {
    /// Names are unique, and a second index of the same kind on a column would serve nothing.
    fn excludes(&self, other: &TableIndex, column: &Column) -> bool {
        self.description.index == other.index || (self.column == *column && self.description.kind == other.kind)
    }
}

pub fn create(store: &mut Store, request: CreateTableIndexRequest) -> Result<CreateTableIndexResponse> {
    let table = Table::named(store, &request.name, &request.branch)?;
    let wanted = request.index.unwrap_or_default();
    let column = table.column("index.column", &wanted.column)?.clone();
    let description = complete(wanted, &column)?;
    for old in all(&table)? {
        if old.excludes(&description, &column) {
            if !request.replace {
                return Err(Error::exists(format!(
                    "the index {:?} of the column {:?}",
                    old.description.index,
                    old.column.name()
                )));
            }
            remove(&table, &old)?;
        }
    }
    Ok(CreateTableIndexResponse { index: Some(build(store, &table, column, description)?) })
}

/// Builds indexes again whose columns were replaced, where a column of their name can have them.
///
/// Fails if vectors would lose their index, because a search would then silently change its metric.
pub fn carry(store: &mut Store, table: &Table, wanted: impl IntoIterator<Item = TableIndex>) -> Result<()> {
    for wanted in wanted {
        let Some(column) = table.columns.iter().find(|column| column.name() == wanted.column) else { continue };
        if all(table)?.iter().any(|index| index.excludes(&wanted, column)) {
            continue;
        }
        match complete(wanted.clone(), column) {
            Ok(description) => drop(build(store, table, column.clone(), description)?),
            Err(_) if wanted.kind() == Kind::Vector && vector::is_searchable(column) => {
                let problem = format!("would lose the index {:?} and its metric", wanted.index);
                return Err(bad_column(&column.field, format!("{problem}; keep its fixed size, or delete the index")));
            }
            Err(_) => {}
        }
    }
    Ok(())
}

/// Returns the indexes that ended with the columns of this version.
pub fn dropped(table: &Table) -> Result<Vec<TableIndex>> {
    if !has_dropped(table)? {
        return Ok(Vec::new());
    }
    Ok(Vec::from_iter(read(table, "dropped_indexes")?.into_iter().map(|index| index.description)))
}

/// Forgets the dropped indexes of a column that is back, or that no version has any more.
pub fn forget_dropped(table: &Table, column_id: i64) -> Result<()> {
    if has_dropped(table)? {
        table.execute("DELETE FROM dropped_indexes WHERE column_id = ?1", [column_id])?;
    }
    Ok(())
}

fn has_dropped(table: &Table) -> Result<bool> {
    Ok(!table.integers("SELECT 1 FROM sqlite_schema WHERE name = 'dropped_indexes'", [])?.is_empty())
}

fn build(store: &mut Store, table: &Table, column: Column, description: TableIndex) -> Result<TableIndex> {
    if all(table)?.len() >= MAX_INDEXES {
        return Err(Error::limit("indexes", format!("a table has at most {MAX_INDEXES} indexes; delete one")));
    }
    table.execute("INSERT INTO indexes VALUES (NULL, ?1, ?2)", params![column.id, description.encode_to_vec()])?;
    let id = table.database.lock().last_insert_rowid();
    let index = Index { id, column, description };
    match index.description.kind() {
        Kind::Text => text::create(store, table, &index)?,
        Kind::Vector => graph::refresh(store, table, &index)?,
        Kind::Scalar if is_comparable(&index.column) => {
            table.execute(&format!("CREATE INDEX by_c{0} ON narrow (c{0})", index.column.id), [])?;
        }
        Kind::Scalar | Kind::Unspecified => {}
    }
    Ok(index.description)
}

pub fn delete(store: &mut Store, request: DeleteTableIndexRequest) -> Result<DeleteTableIndexResponse> {
    let table = Table::named(store, &request.name, &request.branch)?;
    let index = all(&table)?.into_iter().find(|index| index.description.index == request.index);
    remove(&table, &index.ok_or_else(|| Error::not_found(format!("the index {:?}", request.index)))?)?;
    Ok(DeleteTableIndexResponse {})
}

/// Returns the indexes of the version's columns.
pub fn all(table: &Table) -> Result<Vec<Index>> {
    read(table, "indexes")
}

fn read(table: &Table, list: &str) -> Result<Vec<Index>> {
    let connection = table.database.lock();
    let mut statement =
        connection.prepare_cached(&format!("SELECT id, column_id, description FROM {list} ORDER BY id"))?;
    let mut rows = statement.query([])?;
    let mut indexes = Vec::new();
    while let Some(row) = rows.next()? {
        let (id, column_id, encoded): (i64, i64, Vec<u8>) = (row.get(0)?, row.get(1)?, row.get(2)?);
        if let Some(column) = table.columns.iter().find(|column| column.id == column_id) {
            let stored = TableIndex::decode(encoded.as_slice()).map_err(Error::sql)?;
            indexes.push(Index {
                id,
                column: column.clone(),
                description: TableIndex { column: column.name().into(), ..stored },
            });
        }
    }
    Ok(indexes)
}

pub fn of_kind(table: &Table, kind: Kind) -> Result<Vec<Index>> {
    Ok(all(table)?.into_iter().filter(|index| index.description.kind() == kind).collect())
}

/// Updates the text indexes after a write. SQLite keeps B-trees current, and searches do so for graphs.
pub fn update(store: &mut Store, before: &Table, table: &Table) -> Result<()> {
    of_kind(table, Kind::Text)?.iter().try_for_each(|index| text::update(store, before, table, index))
}

/// With `remembers`, their descriptions stay for a restore of the column.
pub fn remove_of_column(table: &Table, column: &Column, remembers: bool) -> Result<()> {
    if remembers && all(table)?.iter().any(|index| index.column.id == column.id) {
        table.execute("CREATE TABLE IF NOT EXISTS dropped_indexes (id, column_id, description)", [])?;
        table.execute("INSERT INTO dropped_indexes SELECT * FROM indexes WHERE column_id = ?1", [column.id])?;
    }
    merge::remove_key_indexes(table, column)?;
    all(table)?.iter().filter(|index| index.column.id == column.id).try_for_each(|index| remove(table, index))
}

fn remove(table: &Table, index: &Index) -> Result<()> {
    table.execute("DELETE FROM indexes WHERE id = ?1", [index.id])?;
    match index.description.kind() {
        Kind::Text => text::remove(table, index),
        Kind::Vector => graph::remove(table, index),
        Kind::Scalar | Kind::Unspecified => {
            table.execute(&format!("DROP INDEX IF EXISTS by_c{}", index.column.id), []).map(drop)
        }
    }
}

/// Checks a description, and fills in its defaults.
fn complete(mut index: TableIndex, column: &Column) -> Result<TableIndex> {
    if index.index.len().max(index.label.len()) > MAX_NAME_BYTES {
        return Err(Error::invalid("index", format!("must have a name and a label of at most {MAX_NAME_BYTES} bytes")));
    }
    if index.index.is_empty() {
        index.index = format!("{}_idx", column.name());
    }
    let is_vector = matches!(column.data_type(), DataType::FixedSizeList(..)) && vector::is_searchable(column);
    match index.kind() {
        Kind::Unspecified => Err(Error::invalid("index.kind", "must be KIND_SCALAR, KIND_TEXT or KIND_VECTOR")),
        Kind::Text if Form::of(column.data_type()) != Form::Text => Err(bad_column(&column.field, "holds no text")),
        Kind::Vector if !is_vector => {
            Err(bad_column(&column.field, "must be a list of numbers with a fixed size; change its type first"))
        }
        Kind::Vector if index.metric() == Metric::Unspecified => Ok(TableIndex { metric: Metric::L2.into(), ..index }),
        _ => Ok(index),
    }
}
