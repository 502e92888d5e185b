//! Makes DataFusion's SQL give the results of PostgreSQL and DuckDB, or an error. `docs/tables.md` lists what differs.
//!
//! A statement is changed twice: its syntax before it is planned, and then its plan, which knows the types. Intervals
//! are mended a third time, once DataFusion has added its casts.

mod bags;
mod ignored;
mod integers;
mod joins;
mod names;
mod numbers;
mod spans;
mod storing;
mod sums;
mod times;
mod wildcards;

use std::ops::ControlFlow;
use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_schema::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{DFSchema, plan_err};
use datafusion::error::Result;
use datafusion::execution::context::{SessionContext, SessionState};
use datafusion::logical_expr::registry::FunctionRegistry;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{ColumnarValue, Expr, ExprSchemable, LogicalPlan, ScalarUDF, Volatility, create_udf};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, Visit, VisitMut};
pub use spans::rewrite_coerced;

pub fn register(context: &mut SessionContext) -> Result<()> {
    numbers::register(context);
    context.add_analyzer_rule(Arc::new(spans::AfterCoercion));
    context.register_expr_planner(Arc::new(wildcards::Replacements))?;
    context.register_expr_planner(Arc::new(spans::DateArithmetic))
}

/// Plans a statement whose tables are registered. `bind` gives the parameters their values.
pub fn plan(
    state: &SessionState,
    mut statement: Statement,
    bind: impl FnOnce(LogicalPlan) -> Result<LogicalPlan>,
) -> Result<LogicalPlan> {
    let mut stores = false;
    if let Some(standard) = standard(&mut statement) {
        prepare(standard)?;
        joins::rewrite(state, standard)?;
        wildcards::rewrite(standard)?;
        stores = storing::prepare(standard);
    }
    let plan = bind(plan_unchanged(state, statement)?)?;
    let plan = if stores { storing::rewrite(plan)? } else { plan };
    let rewritten = plan.transform_up_with_subqueries(|node| {
        joins::check(&node)?;
        let schema = merge_schema(&node.inputs());
        let node = names::rewrite_expressions(node, |expression| rewrite(expression, &schema))?;
        Ok(Transformed::yes(bags::rewrite(sums::rewrite(spans::rewrite_sort(node))?)?))
    });
    Ok(rewritten?.data)
}

/// Plans an expression whose value goes into a column of the type `target`.
pub fn plan_expression(
    state: &SessionState,
    mut parsed: ast::ExprWithAlias,
    schema: &DFSchema,
    target: &DataType,
) -> Result<Expr> {
    prepare(&mut parsed.expr)?;
    let expression = rewrite(state.create_logical_expr_from_sql_expr(parsed, schema)?, schema)?;
    Ok(numbers::for_column(expression, schema, target))
}

fn standard(statement: &mut Statement) -> Option<&mut ast::Statement> {
    match statement {
        Statement::Statement(standard) => Some(standard),
        Statement::Explain(explain) => standard(&mut explain.statement),
        _ => None,
    }
}

fn plan_unchanged(state: &SessionState, statement: Statement) -> Result<LogicalPlan> {
    futures::executor::block_on(Box::pin(state.statement_to_plan(statement)))
}

fn prepare(sql: &mut (impl Visit + VisitMut)) -> Result<()> {
    ignored::check(&*sql)?;
    let outcome = ast::visit_expressions_mut(sql, |part| {
        numbers::keep_digits(part);
        match part {
            // The parser gives it the precedence of an operator on bits, so it cannot become a power.
            ast::Expr::BinaryOp { op: ast::BinaryOperator::BitwiseXor, .. } => {
                ControlFlow::Break(plan_err!("^ has two meanings; write power(a, b), or (a XOR b) for bits"))
            }
            ast::Expr::Interval(interval) => match spans::check_constant(interval) {
                Ok(()) => ControlFlow::Continue(()),
                refusal => ControlFlow::Break(refusal),
            },
            _ => ControlFlow::Continue(()),
        }
    });
    outcome.break_value().unwrap_or(Ok(()))
}

fn rewrite(expression: Expr, schema: &DFSchema) -> Result<Expr> {
    let rewritten = expression.transform_up(|mut part| {
        if let Some(mut sides) = compared(&mut part) {
            numbers::compare(&mut sides, schema);
            spans::compare(&mut sides, schema);
        } else if let Expr::Cast(cast) = &mut part {
            // DataFusion would make a list of the one text.
            if cast.field.data_type().is_list() && type_of(&cast.expr, schema).is_string() {
                return plan_err!("a text is no list; write [a, b], or use string_to_array");
            }
            *cast.expr = numbers::for_column(std::mem::take(&mut cast.expr), schema, cast.field.data_type());
        } else if let Expr::InSubquery(test) = &mut part
            && !test.subquery.outer_ref_columns.is_empty()
            && test.subquery.subquery.schema().fields().len() == 1
        {
            // DataFusion would drop a condition of the subquery that repeats the test, although it also excludes nulls.
            *test.expr = names::disguise(std::mem::take(&mut test.expr));
        }
        Ok(Transformed::yes(integers::checked(spans::rewrite(part, schema)?, schema)))
    });
    Ok(rewritten?.data)
}

/// Returns the values that an expression compares with each other.
fn compared(expression: &mut Expr) -> Option<Vec<&mut Expr>> {
    use datafusion::logical_expr::Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    Some(match expression {
        Expr::BinaryExpr(binary)
            if matches!(binary.op, Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom) =>
        {
            vec![&mut binary.left, &mut binary.right]
        }
        Expr::Between(range) => vec![&mut range.expr, &mut range.low, &mut range.high],
        Expr::InList(list) => list.list.iter_mut().chain([&mut *list.expr]).collect(),
        Expr::Case(case) => {
            case.when_then_expr.iter_mut().map(|(when, _)| &mut **when).chain(case.expr.as_deref_mut()).collect()
        }
        _ => return None,
    })
}

/// The planner reports an expression without a type.
fn type_of(expression: &Expr, schema: &DFSchema) -> DataType {
    expression.get_type(schema).unwrap_or(DataType::Null)
}

/// Applies a function to the values of `argument`, which are first cast to `from`.
fn apply(
    name: &str,
    argument: Expr,
    (from, to): (DataType, DataType),
    function: impl Fn(&ArrayRef) -> Result<ArrayRef> + Send + Sync + 'static,
) -> Expr {
    let argument = datafusion::logical_expr::cast(argument, from.clone());
    define(name, (from, to), function).call(vec![argument])
}

/// Returns a function of one argument. The optimizer takes no two results for the same function.
fn define(
    name: &str,
    (from, to): (DataType, DataType),
    function: impl Fn(&ArrayRef) -> Result<ArrayRef> + Send + Sync + 'static,
) -> ScalarUDF {
    let invoke = move |arguments: &[ColumnarValue]| {
        Ok(ColumnarValue::Array(function(&ColumnarValue::values_to_arrays(arguments)?[0])?))
    };
    create_udf(name, vec![from], to, Volatility::Immutable, Arc::new(invoke))
}

/// Returns the syntax of a call.
fn call(function: &str, arguments: Vec<ast::Expr>) -> ast::Expr {
    let args = arguments.into_iter().map(|value| ast::FunctionArg::Unnamed(value.into())).collect();
    ast::Expr::Function(ast::Function {
        name: ast::Ident::new(function).into(),
        args: ast::FunctionArguments::List(ast::FunctionArgumentList {
            duplicate_treatment: None,
            args,
            clauses: vec![],
        }),
        uses_odbc_syntax: false,
        parameters: ast::FunctionArguments::None,
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}
