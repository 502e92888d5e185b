//! Puts intervals of the same length into one group, as `=` does. A group shows the first of its intervals.

use std::sync::Arc;

use datafusion::common::{DFSchema, ScalarValue, plan_err};
use datafusion::error::Result;
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions_aggregate::first_last::first_value;
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{Aggregate, Distinct, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, lit};

use super::{has_interval, is_uneven, make_even, order};

/// Mends the partitions of a window, and the functions of distinct values.
pub fn rewrite_call(part: &mut Expr, schema: &DFSchema) -> Result<()> {
    let (name, is_distinct, arguments) = match part {
        Expr::AggregateFunction(call) => (call.func.name(), call.params.distinct, &mut call.params.args),
        Expr::WindowFunction(call) => {
            make_all_even(&mut call.params.partition_by, schema);
            (call.fun.name(), call.params.distinct, &mut call.params.args)
        }
        _ => return Ok(()),
    };
    if name == "approx_distinct" || (is_distinct && ["count", "min", "max"].contains(&name)) {
        make_all_even(arguments, schema);
    } else if is_distinct && arguments.iter().any(|argument| is_uneven(argument, schema)) {
        return plan_err!("{name} takes no DISTINCT intervals; use SELECT DISTINCT in a subquery");
    }
    Ok(())
}

/// Returns `None` unless the node groups or matches rows by an interval.
pub fn rewrite(node: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    Ok(Some(match node {
        LogicalPlan::Aggregate(Aggregate { input, group_expr, aggr_expr, schema, .. }) => {
            let keys = grouping_set_to_exprlist(group_expr)?;
            if !keys.iter().any(|key| is_uneven(key, input.schema())) {
                return Ok(None);
            }
            if group_expr.iter().any(|key| matches!(key, Expr::GroupingSet(_))) {
                return plan_err!("ROLLUP, CUBE and GROUPING SETS take no interval; use extract(epoch FROM …)");
            }
            regroup(input, keys.into_iter().cloned().collect(), aggr_expr.clone(), schema)?
        }
        LogicalPlan::Distinct(Distinct::All(input)) if has_interval(input.schema()) => {
            let keys = input.schema().columns().into_iter().map(Expr::Column).collect();
            regroup(input, keys, Vec::new(), input.schema())?
        }
        LogicalPlan::Distinct(Distinct::On(distinct)) => {
            let mut even = distinct.clone();
            make_all_even(&mut even.on_expr, distinct.input.schema());
            even.sort_expr.iter_mut().for_each(|keys| order(keys, distinct.input.schema()));
            if even == *distinct {
                return Ok(None);
            }
            LogicalPlan::Distinct(Distinct::On(even))
        }
        // `EXCEPT` and `INTERSECT` are such joins.
        LogicalPlan::Join(join) if join.on.iter().any(|(left, _)| is_uneven(left, join.left.schema())) => {
            let mut even = join.clone();
            make_all_even(even.on.iter_mut().map(|(left, _)| left), join.left.schema());
            make_all_even(even.on.iter_mut().map(|(_, right)| right), join.right.schema());
            LogicalPlan::Join(even)
        }
        LogicalPlan::RecursiveQuery(query) if query.is_distinct && has_interval(&query.schema) => {
            return plan_err!("a recursive UNION takes no interval; use UNION ALL");
        }
        _ => return Ok(None),
    }))
}

fn regroup(
    input: &Arc<LogicalPlan>,
    mut keys: Vec<Expr>,
    mut totals: Vec<Expr>,
    output: &DFSchema,
) -> Result<LogicalPlan> {
    for (position, key) in keys.iter_mut().enumerate().filter(|(_, key)| is_uneven(key, input.schema())) {
        let (table, name) = key.qualified_name();
        let mut span = std::mem::take(key).unalias();
        totals.push(first_value(span.clone(), Vec::new()).alias_qualified(table, name));
        make_even(&mut span, input.schema());
        *key = span.alias(format!("__even_{position}"));
    }
    let groups = LogicalPlan::Aggregate(Aggregate::try_new(input.clone(), keys, totals)?);
    let mut columns = Vec::new();
    for (column, field) in output.columns().into_iter().zip(output.fields()) {
        let value = Expr::Column(column.clone());
        // The rest of the plan relies on a key that is never null, but a first value counts as nullable.
        columns.push(if !field.is_nullable() && value.nullable(groups.schema().as_ref())? {
            let unused = lit(ScalarValue::new_zero(field.data_type())?);
            coalesce(vec![value, unused]).alias_qualified(column.relation, column.name)
        } else {
            value
        });
    }
    LogicalPlanBuilder::from(groups).project(columns)?.build()
}

fn make_all_even<'a>(values: impl IntoIterator<Item = &'a mut Expr>, schema: &DFSchema) {
    values.into_iter().filter(|value| is_uneven(value, schema)).for_each(|value| make_even(value, schema));
}
