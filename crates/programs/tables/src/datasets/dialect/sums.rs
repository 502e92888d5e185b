//! Adds in a wider type, so that a total is exact or an error. DataFusion's totals would wrap around.

use arrow_array::ArrayRef;
use arrow_schema::{DECIMAL128_MAX_PRECISION, DECIMAL256_MAX_PRECISION, DataType};
use datafusion::common::{DFSchema, exec_datafusion_err};
use datafusion::error::Result;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, LogicalPlanBuilder, Window, cast};

use super::{apply, type_of};
use crate::datasets::schema;

/// Holds any integer of 64 bits. No query adds so many of them that 128 bits overflow.
const WIDE_INTEGER: DataType = DataType::Decimal128(20, 0);
/// Number of digits that DataFusion adds to the type of a sum.
const SUM_DIGITS: u8 = 10;

/// Widens the arguments of a node's totals, and narrows their results above it.
pub fn rewrite(node: LogicalPlan) -> Result<LogicalPlan> {
    let (before, input) = (node.schema().clone(), node.inputs().first().map(|input| input.schema().clone()));
    let widen_all = |totals: &[Expr]| {
        let widened = Vec::from_iter(totals.iter().map(|total| widen(total, input.as_deref()?)));
        let all = widened.iter().zip(totals).map(|(wide, total)| wide.as_ref().unwrap_or(total).clone());
        widened.iter().any(Option::is_some).then(|| all.collect::<Vec<_>>())
    };
    let wide = match &node {
        LogicalPlan::Aggregate(Aggregate { input, group_expr, aggr_expr, .. }) => widen_all(aggr_expr)
            .map(|totals| Aggregate::try_new(input.clone(), group_expr.clone(), totals).map(LogicalPlan::Aggregate)),
        LogicalPlan::Window(Window { input, window_expr, .. }) => {
            widen_all(window_expr).map(|totals| Window::try_new(totals, input.clone()).map(LogicalPlan::Window))
        }
        _ => None,
    };
    let Some(wide) = wide.transpose()? else { return Ok(node) };
    let columns = before.columns().into_iter().zip(before.fields()).zip(wide.schema().fields());
    // DataFusion drops this column of its own when it resolves `grouping()`.
    let columns = columns.filter(|((column, _), _)| column.name != Aggregate::INTERNAL_GROUPING_ID);
    let columns = Vec::from_iter(columns.map(|((column, field), wide)| {
        if field.data_type() == wide.data_type() {
            return Expr::Column(column);
        }
        let types = (wide.data_type().clone(), field.data_type().clone());
        narrow(Expr::Column(column.clone()), types).alias_qualified(column.relation, column.name)
    }));
    LogicalPlanBuilder::from(wide).project(columns)?.build()
}

/// Returns `None` for anything but a total that can overflow.
fn widen(total: &Expr, schema: &DFSchema) -> Option<Expr> {
    let mut wide = total.clone().unalias();
    let (function, arguments) = match &mut wide {
        Expr::AggregateFunction(call) => (call.func.name(), &mut call.params.args),
        Expr::WindowFunction(call) => (call.fun.name(), &mut call.params.args),
        _ => return None,
    };
    let argument = arguments.first_mut()?;
    let own = std::mem::take(argument);
    *argument = match (function, type_of(&own, schema)) {
        ("sum", DataType::Int64 | DataType::UInt64) => cast(own, WIDE_INTEGER),
        ("sum" | "avg", DataType::Duration(_)) => cast(cast(own, DataType::Int64), WIDE_INTEGER),
        ("sum" | "avg", DataType::Decimal128(digits, scale)) if digits + SUM_DIGITS > DECIMAL128_MAX_PRECISION => {
            cast(own, DataType::Decimal256(DECIMAL256_MAX_PRECISION - 2 * SUM_DIGITS, scale))
        }
        _ => return None,
    };
    Some(wide.alias(total.schema_name().to_string()))
}

fn narrow(total: Expr, types: (DataType, DataType)) -> Expr {
    let target = types.1.clone();
    apply("narrow", total, types, move |totals: &ArrayRef| {
        let number = if target.is_numeric() { &target } else { &DataType::Int64 };
        schema::cast(totals, number).and_then(|numbers| schema::cast(&numbers, &target)).map_err(|_| {
            exec_datafusion_err!("a total would overflow {target}; cast its values to a wider DECIMAL, or to DOUBLE")
        })
    })
}
