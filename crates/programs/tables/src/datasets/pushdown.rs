//! Translates simple comparisons into SQLite's SQL.
//!
//! Invariant: a [`Condition`] holds for every row that meets its filter. DataFusion checks the remaining rows again.

use datafusion::logical_expr::utils::{split_binary, split_conjunction};
use datafusion::logical_expr::{Expr, Operator};
use rusqlite::params_from_iter;
use rusqlite::types::Value;

use super::cells::{self, Form};
use super::table::{Column, Table};
use crate::Result;

/// Bounds that keep a statement within SQLite's limit of 32,766 parameters.
const MAX_TERMS: usize = 16;
const MAX_LIST_VALUES: usize = 1_000;
/// A B-tree that finds more than one row in this many is slower than a scan, which can also stop early.
const MIN_SELECTIVITY: i64 = 16;
/// Number of rows for which a B-tree is always used.
const FEW_ROWS: i64 = 256;

/// Comparisons that must all hold.
#[derive(Debug, Clone, Default)]
pub struct Condition(Vec<Term>);

#[derive(Debug, Clone)]
struct Term {
    column_id: i64,
    sql: String,
    values: Vec<Value>,
}

impl Condition {
    pub fn of(table: &Table, filters: &[Expr]) -> Condition {
        Condition(
            filters
                .iter()
                .flat_map(split_conjunction)
                .filter_map(|filter| term(table, filter))
                .take(MAX_TERMS)
                .collect(),
        )
    }

    /// Returns the text to append to a `WHERE` clause.
    pub fn sql(&self) -> String {
        self.0.iter().flat_map(|term| [" AND ", term.sql.as_str()]).collect()
    }

    pub fn values(&self) -> impl Iterator<Item = &Value> {
        self.0.iter().flat_map(|term| &term.values)
    }

    /// Returns the comparisons with one column, and the others.
    pub fn split(&self, column_id: i64) -> (Condition, Condition) {
        let (own, others) = self.0.iter().cloned().partition(|term| term.column_id == column_id);
        (Condition(own), Condition(others))
    }

    /// False if the condition compares with a value, which no null passes.
    pub fn admits_null(&self) -> bool {
        self.values().next().is_none()
    }

    /// Returns the ascending ids of candidates, if a B-tree narrows the search to few rows.
    pub fn look_up(&self, table: &Table) -> Result<Option<Vec<i64>>> {
        let most = most_rows(table);
        let limit = Value::Integer(most);
        let mut column_ids: Vec<i64> = self.0.iter().map(|term| term.column_id).collect();
        column_ids.dedup();
        for column_id in column_ids {
            if !has_b_tree(table, column_id)? {
                continue;
            }
            let (own, _) = self.split(column_id);
            let sql = format!("SELECT id FROM narrow WHERE 1{} LIMIT ?", own.sql());
            let mut ids = table.integers(&sql, params_from_iter(own.values().chain([&limit])))?;
            if ids.len() < most as usize {
                ids.sort_unstable();
                return Ok(Some(ids));
            }
        }
        Ok(None)
    }
}

/// Returns the number of rows from which on a scan is faster than a B-tree.
pub fn most_rows(table: &Table) -> i64 {
    FEW_ROWS.max(table.version.row_count / MIN_SELECTIVITY)
}

pub fn has_b_tree(table: &Table, column_id: i64) -> Result<bool> {
    Ok(!table.integers("SELECT 1 FROM sqlite_schema WHERE name = ?1", [format!("by_c{column_id}")])?.is_empty())
}

/// True if comparisons with the column can run in SQLite.
pub fn is_comparable(column: &Column) -> bool {
    !column.is_wide() && Form::of(column.data_type()).is_ordered()
}

fn term(table: &Table, filter: &Expr) -> Option<Term> {
    match filter {
        // DataFusion rewrites a short list as equalities with OR.
        Expr::BinaryExpr(binary) if binary.op == Operator::Or => {
            let pairs: Vec<_> = split_binary(filter, Operator::Or).into_iter().map(equality).collect::<Option<_>>()?;
            let (operands, list): (Vec<&Expr>, Vec<&Expr>) = pairs.into_iter().unzip();
            let first = operands.first().filter(|first| operands.iter().all(|operand| operand == *first))?;
            one_of(column(table, first)?, &list)
        }
        Expr::BinaryExpr(binary) => comparison(column(table, &binary.left)?, binary.op, &binary.right),
        Expr::InList(list) if !list.negated => {
            one_of(column(table, &list.expr)?, &list.list.iter().collect::<Vec<_>>())
        }
        Expr::IsNull(operand) => Some(test(column(table, operand)?, "IS NULL", Vec::new())),
        Expr::Not(operand) => Some(test(column(table, operand)?, "= 0", Vec::new())),
        Expr::Column(_) => Some(test(column(table, filter)?, "= 1", Vec::new())),
        _ => None,
    }
}

fn equality(expression: &Expr) -> Option<(&Expr, &Expr)> {
    match expression {
        Expr::BinaryExpr(binary) if binary.op == Operator::Eq => Some((binary.left.as_ref(), binary.right.as_ref())),
        _ => None,
    }
}

fn comparison(column: &Column, operator: Operator, operand: &Expr) -> Option<Term> {
    let values = vec![literal(column, operand)?];
    // Reals are compared loosely: SQLite takes -0.0 for 0.0, and sorts every NaN, which is a blob, last.
    match (operator, Form::of(column.data_type())) {
        (Operator::Gt, Form::Real) => Some(test(column, ">= ?", values)),
        (Operator::Lt | Operator::LtEq, Form::Real) => {
            Some(test(column, &format!("<= ? OR c{} >= x''", column.id), values))
        }
        (Operator::Eq | Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq, _) => {
            Some(test(column, &format!("{operator} ?"), values))
        }
        _ => None,
    }
}

fn one_of(column: &Column, list: &[&Expr]) -> Option<Term> {
    if list.len() > MAX_LIST_VALUES {
        return None;
    }
    let values = list.iter().map(|item| literal(column, item)).collect::<Option<_>>()?;
    Some(test(column, &format!("IN ({})", vec!["?"; list.len()].join(", ")), values))
}

fn test(column: &Column, rest: &str, values: Vec<Value>) -> Term {
    Term { column_id: column.id, sql: format!("(c{} {rest})", column.id), values }
}

fn column<'a>(table: &'a Table, expression: &Expr) -> Option<&'a Column> {
    let Expr::Column(named) = expression else { return None };
    table.columns.iter().find(|column| column.name() == named.name() && is_comparable(column))
}

fn literal(column: &Column, expression: &Expr) -> Option<Value> {
    let Expr::Literal(scalar, _) = expression else { return None };
    if scalar.data_type() != *column.data_type() {
        return None;
    }
    let value = cells::encode(&scalar.to_array().ok()?).ok()?.pop()?;
    let is_nan = Form::of(column.data_type()) == Form::Real && matches!(value, Value::Blob(_));
    (!is_nan).then_some(value)
}
