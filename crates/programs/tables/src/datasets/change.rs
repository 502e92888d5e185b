//! Writes the next version of a table.

use arrow_array::{Array, ArrayRef, RecordBatch};
use arrow_schema::{FieldRef, Metadata};
use rusqlite::types::Value;
use rusqlite::{params, params_from_iter};

use super::table::{Column, Table, Version, home, position};
use super::{cells, data, indexes, losses, scan, schema, versions};
use crate::{Error, Result, Store};

/// Maximum number of columns of all kept versions together. SQLite allows 2,000.
const MAX_STORED_COLUMNS: usize = 1_900;

pub struct Change {
    /// The version that is being written.
    table: Table,
    before: Version,
    statements: Statements,
    encode: fn(&ArrayRef) -> Result<Vec<Value>>,
    remembers_indexes: bool,
}

/// The SQL for one row of the current columns.
struct Statements {
    read: String,
    insert_narrow: String,
    insert_wide: Option<String>,
}

/// Checked values for some columns of several rows: the position of each column, and its values.
#[derive(Default)]
pub struct Patch(Vec<(usize, Vec<Value>)>);

impl Patch {
    pub fn values_of(&self, position: usize) -> Option<&[Value]> {
        self.0.iter().find(|(given, _)| *given == position).map(|(_, values)| values.as_slice())
    }

    fn apply(&self, row: usize, target: &mut [Value]) {
        for (position, values) in &self.0 {
            target[*position] = values[row].clone();
        }
    }
}

impl Change {
    pub fn begin(store: &Store, newest: &Table) -> Change {
        let mut table = newest.clone();
        table.version.number += 1;
        let encode = if store.has_level_4() { cells::encode } else { cells::encode_for_level_3 };
        let statements = Statements::new(&newest.columns);
        Change { table, before: newest.version, statements, encode, remembers_indexes: store.has_level_5() }
    }

    /// Returns the version that is being written.
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// Makes space for a column, which [`Self::set_schema`] must then name.
    pub fn new_column(&self, field: FieldRef) -> Result<Column> {
        if self.table.integers("SELECT id FROM columns", [])?.len() >= MAX_STORED_COLUMNS {
            return Err(Error::limit(
                "columns",
                format!("the kept versions have {MAX_STORED_COLUMNS} columns; remove old versions with OptimizeTable"),
            ));
        }
        let home = home(field.data_type());
        self.table.execute("INSERT INTO columns (home) VALUES (?1)", [home])?;
        let id = self.table.database.lock().last_insert_rowid();
        self.table.database.lock().execute_batch(&format!("ALTER TABLE {home} ADD COLUMN c{id}"))?;
        Ok(Column { id, field })
    }

    /// Gives existing rows their values in a new column.
    pub fn fill(&self, column: &Column, ids: &[i64], values: &ArrayRef) -> Result<()> {
        let sql = format!(
            "INSERT INTO {} (id, c{1}) VALUES (?1, ?2) ON CONFLICT (id) DO UPDATE SET c{1} = ?2",
            column.home(),
            column.id
        );
        for (id, value) in ids.iter().zip((self.encode)(&schema::conform(values, &column.field)?)?) {
            self.table.execute(&sql, params![id, value])?;
        }
        Ok(())
    }

    /// Sets the columns; at most once in a change.
    pub fn set_schema(&mut self, columns: Vec<Column>, metadata: Metadata) -> Result<()> {
        if self.before.number > 0 && columns == self.table.columns && metadata == self.table.metadata {
            return Ok(());
        }
        for dropped in self.table.columns.iter().filter(|old| columns.iter().all(|column| column.id != old.id)) {
            indexes::remove_of_column(&self.table, dropped, self.remembers_indexes)?;
        }
        let ids: serde_json::Value = columns.iter().map(|column| column.id).collect();
        self.statements = Statements::new(&columns);
        self.table.columns = columns;
        self.table.metadata = metadata;
        self.table.version.schema_id = self.table.version.number;
        let schema = self.table.schema();
        schema::check(&schema)?;
        let arrow = data::to_ipc(&schema, None)?;
        self.table.execute(
            "INSERT INTO schemas VALUES (?1, ?2, ?3)",
            params![self.table.version.number, arrow, ids.to_string()],
        )?;
        Ok(())
    }

    /// Converts a batch to the types of the columns with the same names.
    pub fn patch(&self, batch: &RecordBatch) -> Result<Patch> {
        let mut patch = Patch::default();
        for (field, array) in batch.schema_ref().fields().iter().zip(batch.columns()) {
            let position = position(&self.table.columns, "rows", field.name()).map_err(|mut error| {
                error.0.message.push_str("; the option `evolve` adds columns");
                error
            })?;
            if patch.values_of(position).is_some() {
                return Err(schema::bad_column(field, "is given twice"));
            }
            let column = &self.table.columns[position].field;
            if losses::is_number_as_time(array.data_type(), column.data_type()) && array.null_count() < array.len() {
                return Err(schema::bad_column(column, losses::NUMBER_AS_TIME));
            }
            patch.0.push((position, (self.encode)(&schema::conform(array, column)?)?));
        }
        Ok(patch)
    }

    pub fn insert_all(&mut self, batch: &RecordBatch) -> Result<()> {
        let patch = self.patch(batch)?;
        (0..batch.num_rows()).try_for_each(|row| self.insert(&patch, row))
    }

    pub fn insert(&mut self, patch: &Patch, row: usize) -> Result<()> {
        let mut values = vec![Value::Null; self.table.columns.len()];
        patch.apply(row, &mut values);
        self.add(Value::Null, &values)
    }

    /// Applies the rows of `batch` to the rows with these ids.
    pub fn update_all(&mut self, ids: &[i64], batch: &RecordBatch) -> Result<()> {
        let patch = self.patch(batch)?;
        ids.iter().enumerate().try_for_each(|(row, id)| self.update(*id, &patch, row))
    }

    pub fn update(&mut self, id: i64, patch: &Patch, row: usize) -> Result<()> {
        if self.remove(id)? { self.copy(id, patch, row) } else { Ok(()) }
    }

    /// True if an update would change a value.
    pub fn differs(&self, id: i64, patch: &Patch, row: usize) -> Result<bool> {
        let stored = self.read(id)?;
        Ok(patch.0.iter().any(|(position, values)| match (&stored[1 + position], &values[row]) {
            (Value::Real(old), Value::Real(new)) => old.to_bits() != new.to_bits(),
            (old, new) => old != new,
        }))
    }

    /// Adds a successor of a removed row.
    pub fn copy(&mut self, id: i64, patch: &Patch, row: usize) -> Result<()> {
        let mut values = self.read(id)?;
        let origin = values.remove(0);
        patch.apply(row, &mut values);
        self.add(origin, &values)
    }

    /// Returns false if the row was removed before.
    pub fn remove(&mut self, id: i64) -> Result<bool> {
        Ok(self.remove_range(id, id)? > 0)
    }

    /// Removes the rows with ids from `first` to `last`, and counts them.
    pub fn remove_range(&mut self, first: i64, last: i64) -> Result<usize> {
        let sql = "UPDATE narrow SET removed = ?1 WHERE id BETWEEN ?2 AND ?3 AND removed IS NULL";
        let count = self.table.execute(sql, [self.table.version.number, first, last])?;
        self.table.version.row_count -= count as i64;
        Ok(count)
    }

    /// Records the version unless nothing has changed, and returns the table's newest version.
    pub fn finish(self, store: &mut Store, operation: &str) -> Result<u64> {
        let Version { number, schema_id, last_row, row_count } = self.table.version;
        if self.table.version == (Version { number, ..self.before }) {
            return Ok(self.before.number as u64);
        }
        self.table.execute(
            "INSERT INTO versions VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
            params![number, schema_id, last_row, row_count, store.now_ms() as i64, operation, store.participant()],
        )?;
        indexes::update(store, &Table { version: self.before, ..self.table.clone() }, &self.table)?;
        versions::remove_expired(&self.table, store.now_ms())?;
        Ok(number as u64)
    }

    /// Returns a row's origin, and then its values.
    fn read(&self, id: i64) -> Result<Vec<Value>> {
        let positions = 0..=self.table.columns.len();
        let connection = self.table.database.lock();
        let mut statement = connection.prepare_cached(&self.statements.read)?;
        Ok(statement.query_row([id], |stored| positions.map(|position| stored.get::<_, Value>(position)).collect())?)
    }

    fn add(&mut self, origin: Value, values: &[Value]) -> Result<()> {
        self.table.version.last_row += 1;
        self.table.version.row_count += 1;
        let id = Value::Integer(self.table.version.last_row);
        let (mut narrow, mut wide) = (vec![&id, &origin], vec![&id]);
        for (column, value) in self.table.columns.iter().zip(values) {
            if matches!(value, Value::Null) && !column.field.is_nullable() {
                return Err(schema::value_required(&column.field));
            }
            if column.is_wide() { wide.push(value) } else { narrow.push(value) }
        }
        self.table.execute(&self.statements.insert_narrow, params_from_iter(narrow))?;
        if let Some(sql) = &self.statements.insert_wide
            && wide[1..].iter().any(|value| !matches!(value, Value::Null))
        {
            self.table.execute(sql, params_from_iter(wide))?;
        }
        Ok(())
    }
}

impl Statements {
    fn new(columns: &[Column]) -> Statements {
        let insert = |home: &str, first: &[&str]| {
            let own = columns.iter().filter(|column| column.home() == home).map(|column| format!("c{}", column.id));
            let names: Vec<String> = first.iter().map(ToString::to_string).chain(own).collect();
            format!("INSERT INTO {home} ({}) VALUES ({})", names.join(", "), vec!["?"; names.len()].join(", "))
        };
        Statements {
            read: format!("{} WHERE narrow.id = ?1", scan::select("ifnull(origin, narrow.id)", columns)),
            insert_narrow: insert("narrow", &["id", "origin"]),
            insert_wide: columns.iter().any(Column::is_wide).then(|| insert("wide", &["id"])),
        }
    }
}
