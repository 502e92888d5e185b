//! Converts the values that a statement stores. The planner's casts would cut fractions off, and read a number as a
//! time in the column's unit.

use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_schema::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{DFSchema, plan_err};
use datafusion::error::Result;
use datafusion::functions::math::expr_fn::round;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::sqlparser::ast;

use super::{apply, call, numbers, type_of};
use crate::datasets::losses::{NUMBER_AS_TIME, is_number_as_time};

/// Hides the casts that were written, so that only the planner's are changed. Returns false if the statement converts
/// no values to the types of columns.
pub fn prepare(statement: &mut ast::Statement) -> bool {
    let source = match statement {
        ast::Statement::Update(update) => {
            update.assignments.iter_mut().for_each(|assignment| hide_cast(&mut assignment.value));
            None
        }
        ast::Statement::Insert(insert) => insert.source.as_mut(),
        ast::Statement::CreateTable(create) if !create.columns.is_empty() => create.query.as_mut(),
        _ => return false,
    };
    if let Some(ast::SetExpr::Values(values)) = source.map(|query| query.body.as_mut()) {
        values.rows.iter_mut().flat_map(|row| row.iter_mut()).for_each(hide_cast);
    }
    true
}

/// Rewrites the casts in the statement's last projection, and in a list of values directly below it.
pub fn rewrite(statement: LogicalPlan) -> Result<LogicalPlan> {
    let rewritten = statement.map_children(|rows| {
        if !matches!(rows, LogicalPlan::Projection(_)) {
            return rewrite_node(rows);
        }
        rewrite_node(rows)?.data.map_children(|input| match input {
            LogicalPlan::Values(_) => rewrite_node(input),
            other => Ok(Transformed::no(other)),
        })
    });
    Ok(rewritten?.data)
}

fn hide_cast(value: &mut ast::Expr) {
    match value {
        ast::Expr::Nested(inner) => hide_cast(inner),
        ast::Expr::Cast { .. } => *value = call("coalesce", vec![value.clone()]),
        _ => {}
    }
}

fn rewrite_node(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let schema = merge_schema(&node.inputs());
    node.map_expressions(|mut value| {
        let stored = if let Expr::Alias(alias) = &mut value { &mut *alias.expr } else { &mut value };
        if let Expr::Cast(cast) = stored {
            *cast.expr = for_type(std::mem::take(&mut cast.expr), &schema, cast.field.data_type())?;
        }
        Ok(Transformed::yes(value))
    })
}

fn for_type(value: Expr, schema: &DFSchema, target: &DataType) -> Result<Expr> {
    if is_number_as_time(&type_of(&value, schema), target) {
        return plan_err!("a column of the type {target} {NUMBER_AS_TIME}");
    }
    if !target.is_integer() {
        return Ok(value);
    }
    // As a float, 50 * 1.15 is less than 57.5.
    let value = numbers::without_floats(value, schema);
    Ok(match type_of(&value, schema) {
        own if own.is_decimal() => round(vec![value]),
        own if own.is_floating() => apply("round_even", value, (DataType::Float64, DataType::Float64), round_even),
        _ => value,
    })
}

fn round_even(floats: &ArrayRef) -> Result<ArrayRef> {
    Ok(Arc::new(floats.as_primitive::<Float64Type>().unary::<_, Float64Type>(f64::round_ties_even)))
}
