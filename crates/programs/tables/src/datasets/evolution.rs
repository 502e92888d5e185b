//! Changes the columns of a table so that new rows fit. No stored value changes its meaning.

use std::collections::HashMap;

use arrow_array::ArrayRef;
use arrow_schema::{DataType, Field, Schema};
use conclave_proto::v1::table_value::Kind;

use super::change::Change;
use super::scan::{Among, Scan};
use super::table::{Column, Table};
use super::values::{self, Cell};
use super::{indexes, schema};
use crate::formats::{self, shapes};
use crate::{Result, Store};

/// The columns that a write may change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Evolution {
    /// Only those that have held nothing but null, and whose type was never chosen.
    Untyped,
    All,
}

/// For each untyped column, the row up to which it is known to be null.
#[derive(Default)]
struct NullUntil(HashMap<i64, i64>);

impl Evolution {
    /// Returns the types with which to read rows. `Null` lets the rows choose.
    pub fn known_types(self, table: &Table, format: &str) -> Result<Schema> {
        let mut fields = Vec::new();
        for column in &table.columns {
            let data_type = column.data_type();
            let may_widen = match data_type {
                DataType::Int64 => true,
                DataType::Utf8 => false,
                // In CSV, only the column's type tells JSON from text.
                other => shapes::is_of_json(other) && !formats::is_delimited(format),
            };
            let is_open = (self == Evolution::All && may_widen) || is_blank(table, column)?;
            fields.push(if is_open {
                Field::new(column.name(), DataType::Null, true)
            } else {
                Field::clone(&column.field)
            });
        }
        Ok(Schema::new(fields))
    }

    pub fn apply(self, store: &mut Store, table: &Table, change: &mut Change, given: &Schema) -> Result<()> {
        let mut columns = table.columns.clone();
        for new in given.fields() {
            let Some(column) = columns.iter_mut().find(|column| column.name() == new.name()) else {
                if self == Evolution::All {
                    columns.push(change.new_column(schema::storable(&Field::clone(new).with_nullable(true))?)?);
                }
                continue;
            };
            let is_blank = is_blank(table, column)?;
            if !is_blank && (self == Evolution::Untyped || shapes::is_untyped(&column.field)) {
                continue;
            }
            let field = schema::storable(&shapes::widened(&column.field, new))?;
            if field.data_type() != column.data_type() && !is_indexed(table, column)? {
                let wider = change.new_column(field)?;
                if !is_blank {
                    copy(store, table, change, column, &wider)?;
                }
                *column = wider;
            }
        }
        change.set_schema(columns, table.metadata.clone())
    }
}

fn is_blank(table: &Table, column: &Column) -> Result<bool> {
    if !shapes::is_untyped(&column.field) {
        return Ok(false);
    }
    let cache = table.database.cache::<NullUntil>();
    let known = &mut cache.lock().0;
    let until = known.entry(column.id).or_default();
    let sql = format!("SELECT id FROM narrow NOT INDEXED WHERE id > ?1 AND c{} IS NOT NULL LIMIT 1", column.id);
    let filled = table.integers(&sql, [*until])?.pop();
    *until = filled.map_or(table.version.last_row, |id| id - 1);
    Ok(filled.is_none() && !is_indexed(table, column)?)
}

/// A new type would end the column's indexes.
fn is_indexed(table: &Table, column: &Column) -> Result<bool> {
    Ok(indexes::all(table)?.iter().any(|index| index.column.id == column.id))
}

fn copy(store: &mut Store, table: &Table, change: &Change, from: &Column, to: &Column) -> Result<()> {
    for rows in Scan::new(table, std::slice::from_ref(from), Among::ALL) {
        let rows = rows?;
        change.fill(to, &rows.ids, &widen(rows.batch.column(0), &from.field, &to.field)?)?;
        store.restart_clock()?;
    }
    Ok(())
}

fn widen(array: &ArrayRef, from: &Field, to: &Field) -> Result<ArrayRef> {
    let before = values::from_array(array, from)?;
    let refusal = || {
        schema::bad_column(from, format!("has values that would change as {}; change its type first", to.data_type()))
    };
    let cells = Vec::from_iter(before.iter().map(|value| value.kind.as_ref()));
    let widened = values::to_array(&cells, to).map_err(|_| refusal())?;
    let after = values::from_array(&widened, to)?;
    if cells.into_iter().zip(&after).all(|(old, new)| is_kept(old, new.kind.as_ref())) {
        Ok(widened)
    } else {
        Err(refusal())
    }
}

fn is_kept(old: Cell<'_>, new: Cell<'_>) -> bool {
    match (old, new) {
        (Some(Kind::Text(_)), new) => old == new,
        (Some(Kind::List(old)), Some(Kind::List(new))) => {
            old.values.iter().zip(&new.values).all(|(old, new)| is_kept(old.kind.as_ref(), new.kind.as_ref()))
        }
        (Some(Kind::Record(old)), Some(Kind::Record(new))) => old
            .fields
            .iter()
            .zip(&new.fields)
            .all(|(old, new)| is_kept(values::cell(&old.value), values::cell(&new.value))),
        _ => true,
    }
}
