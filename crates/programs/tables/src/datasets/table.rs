//! Defines the stored form of a table, and opens one version of it.
//!
//! Invariant: a stored value never changes. An update marks a row as removed and adds one with a higher id. A version
//! therefore consists of the rows up to its `last_row` that no version up to it has removed.

use std::sync::Arc;

use arrow_schema::{DataType, FieldRef, Metadata, Schema, SchemaRef};
use rusqlite::{OptionalExtension, Params};

use super::data;
use super::keys::Address;
use crate::{Database, Error, Result, Store};

/// Each column adds `c{id}` to `narrow` or `wide`. `origin` is the id that a row had before its first update.
const LAYOUT: &str = "
    CREATE TABLE versions (number INTEGER PRIMARY KEY, schema_id, last_row, row_count, time_ms, operation, writer);
    CREATE TABLE schemas (id INTEGER PRIMARY KEY, arrow BLOB, column_ids TEXT);
    CREATE TABLE columns (id INTEGER PRIMARY KEY AUTOINCREMENT, home TEXT);
    CREATE TABLE indexes (id INTEGER PRIMARY KEY AUTOINCREMENT, column_id INTEGER, description BLOB);
    CREATE TABLE graphs (index_id INTEGER, last_row INTEGER, piece BLOB);
    CREATE TABLE narrow (id INTEGER PRIMARY KEY, origin INTEGER, removed INTEGER);
    CREATE TABLE wide (id INTEGER PRIMARY KEY);
    CREATE INDEX removals ON narrow (removed) WHERE removed IS NOT NULL;";
/// Number of prepared statements that a connection keeps.
const CACHED_STATEMENTS: usize = 64;

/// One version of a table. It stays readable while the call writes the next one.
#[derive(Debug, Clone)]
pub struct Table {
    pub database: Database,
    pub version: Version,
    pub columns: Vec<Column>,
    pub metadata: Metadata,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Version {
    pub number: i64,
    /// The number of the version that introduced the schema.
    pub schema_id: i64,
    pub last_row: i64,
    pub row_count: i64,
}

/// A column keeps its id when it is renamed, and gets a new one with a new type.
#[derive(Debug, Clone, PartialEq)]
pub struct Column {
    pub id: i64,
    pub field: FieldRef,
}

impl Table {
    /// Creates a table that has no version yet.
    pub fn create(store: &mut Store, address: &Address) -> Result<Table> {
        let database = store.create(&address.key())?;
        database.lock().execute_batch(LAYOUT)?;
        Ok(Table { database, version: Version::default(), columns: Vec::new(), metadata: Metadata::default() })
    }

    /// Opens the newest version of the table that a request names.
    pub fn named(store: &mut Store, resource: &str, branch: &str) -> Result<Table> {
        Table::open(store, &Address::of_resource(resource, branch)?)
    }

    pub fn open(store: &mut Store, address: &Address) -> Result<Table> {
        address.head(store)?;
        let database = store.open(&address.key())?;
        database.lock().set_prepared_statement_cache_capacity(CACHED_STATEMENTS);
        Table::read(&database, None)?.ok_or_else(|| Error::not_found(address))
    }

    /// Opens another version; 0 means this one.
    pub fn at(&self, version: u64) -> Result<Table> {
        if version == 0 {
            return Ok(self.clone());
        }
        let missing =
            || Error::not_found(format!("version {version} of the table (the newest is {})", self.version.number));
        Table::read(&self.database, Some(version as i64))?.ok_or_else(missing)
    }

    pub fn uid(&self) -> String {
        uid(self.database.id())
    }

    pub fn schema(&self) -> SchemaRef {
        self.schema_of(&self.columns)
    }

    pub fn schema_of(&self, columns: &[Column]) -> SchemaRef {
        let fields: Vec<FieldRef> = columns.iter().map(|column| column.field.clone()).collect();
        Arc::new(Schema::new_with_metadata(fields, self.metadata.clone()))
    }

    /// Finds the column that the request's `field` names.
    pub fn column(&self, field: &str, name: &str) -> Result<&Column> {
        Ok(&self.columns[position(&self.columns, field, name)?])
    }

    pub fn has_column(&self, name: &str) -> bool {
        self.columns.iter().any(|column| column.name() == name)
    }

    /// Runs a statement, and returns the number of changed rows.
    pub fn execute(&self, sql: &str, parameters: impl Params) -> Result<usize> {
        Ok(self.database.lock().prepare_cached(sql)?.execute(parameters)?)
    }

    /// Runs a query, and returns its first column.
    pub fn integers(&self, sql: &str, parameters: impl Params) -> Result<Vec<i64>> {
        let connection = self.database.lock();
        let mut statement = connection.prepare_cached(sql)?;
        Ok(statement.query_map(parameters, |row| row.get(0))?.collect::<Result<Vec<i64>, _>>()?)
    }

    fn read(database: &Database, number: Option<i64>) -> Result<Option<Table>> {
        let sql = "SELECT number, schema_id, last_row, row_count, arrow, column_ids
            FROM versions CROSS JOIN schemas ON schemas.id = schema_id
            WHERE number = ifnull(?1, (SELECT max(number) FROM versions))";
        let found = database.lock().prepare_cached(sql)?.query_row([number], |row| {
            let version =
                Version { number: row.get(0)?, schema_id: row.get(1)?, last_row: row.get(2)?, row_count: row.get(3)? };
            Ok((version, row.get::<_, Vec<u8>>(4)?, row.get::<_, String>(5)?))
        });
        let Some((version, arrow, ids)) = found.optional()? else { return Ok(None) };
        let schema = data::from_ipc(&arrow)?.schema();
        let ids: Vec<i64> = serde_json::from_str(&ids).map_err(Error::sql)?;
        let columns =
            ids.into_iter().zip(schema.fields().iter().cloned()).map(|(id, field)| Column { id, field }).collect();
        Ok(Some(Table { database: database.clone(), version, columns, metadata: schema.metadata().clone() }))
    }
}

impl Column {
    pub fn name(&self) -> &str {
        self.field.name()
    }

    pub fn data_type(&self) -> &DataType {
        self.field.data_type()
    }

    pub fn home(&self) -> &'static str {
        home(self.data_type())
    }

    pub fn is_wide(&self) -> bool {
        self.home() == "wide"
    }
}

/// Returns the SQLite table for values of a type. Large values lie apart, so that a filter need not read them.
pub fn home(data_type: &DataType) -> &'static str {
    if data_type.is_nested() || *data_type == DataType::LargeBinary { "wide" } else { "narrow" }
}

/// Finds the column that the request's `field` names.
pub fn position(columns: &[Column], field: &str, name: &str) -> Result<usize> {
    columns.iter().position(|column| column.name() == name).ok_or_else(|| {
        let names: Vec<&str> = columns.iter().map(Column::name).collect();
        Error::invalid(field, format!("names the column {name:?}, but the columns are {names:?}"))
    })
}

pub fn uid(database_id: u64) -> String {
    format!("{database_id:016x}")
}
