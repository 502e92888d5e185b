//! Makes `EXCEPT ALL` and `INTERSECT ALL` count how often a row occurs, by numbering equal rows on both sides.

use datafusion::common::{Column, NullEquality};
use datafusion::error::Result;
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::{Expr, ExprFunctionExt, Join, LogicalPlan, LogicalPlanBuilder};

const NUMBERS: [&str; 2] = ["__left_occurrence", "__right_occurrence"];

pub fn rewrite(node: LogicalPlan) -> Result<LogicalPlan> {
    match node {
        // Only set operations are planned as joins in which null equals null. Without `ALL`, the left is distinct.
        LogicalPlan::Join(join)
            if join.null_equality == NullEquality::NullEqualsNull
                && !matches!(*join.left, LogicalPlan::Distinct(_)) =>
        {
            count(join)
        }
        other => Ok(other),
    }
}

fn count(join: Join) -> Result<LogicalPlan> {
    let (left_keys, right_keys): (Vec<Expr>, Vec<Expr>) = join.on.into_iter().unzip();
    let numbered = |side: &LogicalPlan, keys: &[Expr], name: &str| {
        let number = row_number().partition_by(keys.to_vec()).build()?.alias(name);
        LogicalPlanBuilder::from(side.clone()).window([number])
    };
    let columns = |keys: &[Expr], name: &str| -> Vec<Column> {
        keys.iter().filter_map(Expr::try_as_col).cloned().chain([Column::from_name(name)]).collect()
    };
    let keys = (columns(&left_keys, NUMBERS[0]), columns(&right_keys, NUMBERS[1]));
    let right = numbered(&join.right, &right_keys, NUMBERS[1])?.build()?;
    numbered(&join.left, &left_keys, NUMBERS[0])?
        .join_detailed(right, join.join_type, keys, None, join.null_equality)?
        .project(join.schema.columns().into_iter().map(Expr::Column))?
        .build()
}
