//! Finds the rows that can be among the first of an order, with the B-tree of the order's first column.
//!
//! Invariant: the candidates include the first rows, however DataFusion orders NaN. It still sorts them.

use rusqlite::params_from_iter;
use rusqlite::types::Value;

use super::cells::Form;
use super::expression::Filter;
use super::pushdown::{self, Condition};
use super::scan::Among;
use super::table::{Column, Table};
use crate::Result;

/// Factor by which a walk reads more of the B-tree after it has found too few rows.
const GROWTH: usize = 8;
const ALL: usize = usize::MAX;

/// The first `count` rows of an order that begins with `column`.
pub struct Extremes<'a> {
    pub column: &'a Column,
    pub is_ascending: bool,
    pub nulls: Nulls,
    pub count: usize,
    /// True if further keys order the rows that have the same value.
    pub has_further_keys: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Nulls {
    First,
    Last,
    Ignored,
}

/// Reads parts of a column's B-tree.
struct Walk<'a> {
    filter: &'a Filter<'a>,
    column_id: i64,
    /// The filter's comparisons with the column.
    condition: Condition,
}

impl Extremes<'_> {
    /// Returns the ids of candidates, in any order and with repeats. Returns `None` if a scan is needed or faster.
    pub fn candidates(&self, filter: &Filter<'_>) -> Result<Option<Vec<i64>>> {
        let Some(ids) = self.find(filter)? else { return Ok(None) };
        // DataFusion sorts -0.0 before 0.0 but compares them as equal, so its choice depends on the other rows.
        if self.is_real() {
            for id in &ids {
                if matches!(self.value(filter.table, *id)?, Value::Real(real) if real.to_bits() == (-0.0_f64).to_bits())
                {
                    return Ok(None);
                }
            }
        }
        Ok(Some(ids))
    }

    fn find(&self, filter: &Filter<'_>) -> Result<Option<Vec<i64>>> {
        let (table, id) = (filter.table, self.column.id);
        if !pushdown::is_comparable(self.column) || !pushdown::has_b_tree(table, id)? {
            return Ok(None);
        }
        let (condition, others) = filter.condition().split(id);
        if let Some(ids) = others.look_up(table)? {
            return Ok(Some(ids));
        }
        let walk = Walk { filter, column_id: id, condition };
        let (test, order) = (
            if self.is_real() { format!("IS NOT NULL AND typeof(c{id}) != 'blob'") } else { "IS NOT NULL".into() },
            if self.is_ascending { "ASC" } else { "DESC" },
        );
        let Some(first) = walk.select(&test, None, &format!("c{id} {order}"), self.count)? else { return Ok(None) };
        let last = first.last().filter(|_| first.len() == self.count);
        let ties = if self.has_further_keys { ALL } else { self.count };
        let mut parts = Vec::new();
        if let Some(last) = last {
            let value = self.value(table, *last)?;
            // Any of these may be -0.0.
            let wanted = if value == Value::Real(0.0) { ALL } else { ties };
            parts.push(walk.select("= ?", Some(&value), "id", wanted)?);
        }
        if (self.nulls == Nulls::First || (self.nulls == Nulls::Last && last.is_none())) && walk.condition.admits_null()
        {
            parts.push(walk.select("IS NULL", None, "id", ties)?);
        }
        if self.is_real() {
            // Every NaN is a blob, whatever its sign.
            parts.push(walk.select(">= x''", None, &format!("c{id}"), ALL)?);
        }
        parts.push(Some(first));
        Ok(parts.into_iter().collect::<Option<Vec<_>>>().map(|parts| parts.concat()))
    }

    fn is_real(&self) -> bool {
        Form::of(self.column.data_type()) == Form::Real
    }

    fn value(&self, table: &Table, id: i64) -> Result<Value> {
        let sql = format!("SELECT c{} FROM narrow WHERE id = ?1", self.column.id);
        Ok(table.database.lock().prepare_cached(&sql)?.query_row([id], |row| row.get(0))?)
    }
}

impl Walk<'_> {
    /// Returns the first `wanted` selected rows whose value passes `test`, or `None` if that reads too many rows.
    fn select(&self, test: &str, value: Option<&Value>, order: &str, wanted: usize) -> Result<Option<Vec<i64>>> {
        let (table, id) = (self.filter.table, self.column_id);
        let most = pushdown::most_rows(table) as usize;
        let sql = format!(
            "SELECT id FROM narrow INDEXED BY by_c{id} WHERE c{id} {test}{} ORDER BY {order} LIMIT ?",
            self.condition.sql()
        );
        let mut limit = wanted.clamp(1, most);
        loop {
            let bound = Value::Integer(limit as i64);
            let parameters = value.into_iter().chain(self.condition.values()).chain([&bound]);
            let ids = table.integers(&sql, params_from_iter(parameters))?;
            let is_complete = ids.len() < limit;
            if !is_complete && wanted > most {
                return Ok(None);
            }
            let selected = self.filter.ids(Among::Ids(ids.into()), wanted)?;
            if is_complete || selected.len() == wanted {
                return Ok(Some(selected));
            }
            if limit == most {
                return Ok(None);
            }
            limit = most.min(limit * GROWTH);
        }
    }
}
