//! Orders spans of time by their length, with days of 24 hours and months of 30 days.
//!
//! Arrow compares the months, the days and the nanoseconds of an interval one after the other. That order is right
//! once a span is *even*: without months, and with less than a day in its nanoseconds.

mod groups;
mod texts;

use std::sync::{Arc, LazyLock};

use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType};
use arrow_schema::{ArrowError, DataType, IntervalUnit, TimeUnit};
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{DFSchema, ScalarValue, plan_err};
use datafusion::config::ConfigOptions;
use datafusion::error::Result;
use datafusion::functions_aggregate::first_last::first_value_udaf;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator, ScalarUDF, SortExpr, Subquery, cast};
use datafusion::optimizer::AnalyzerRule;
use datafusion::sql::sqlparser::ast::BinaryOperator;
pub use texts::check_constant;

use super::{apply, define, names, type_of};

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);
const DAY_NANOS: i128 = 86_400_000_000_000;
const MONTH_DAYS: i128 = 30;

/// Makes intervals even. Windows and `DISTINCT ON` need keys that are written alike to stay equal, so all share it.
static EVEN: LazyLock<ScalarUDF> = LazyLock::new(|| {
    define("even", (INTERVAL, INTERVAL), |spans: &ArrayRef| {
        let even = |span: IntervalMonthDayNano| {
            let days = i128::from(span.months) * MONTH_DAYS + i128::from(span.days);
            even(days * DAY_NANOS + i128::from(span.nanoseconds))
        };
        let spans = spans.as_primitive::<IntervalMonthDayNanoType>();
        Ok(Arc::new(spans.try_unary::<_, IntervalMonthDayNanoType, _>(even)?))
    })
});

/// Makes the sum of a date and a span a timestamp, unless the span is a constant number of days or months.
#[derive(Debug)]
pub struct DateArithmetic;

/// Mends groups and casts, which are known only once the sides of each operation have a common type.
#[derive(Debug)]
pub struct AfterCoercion;

pub fn compare(sides: &mut [&mut Expr], schema: &DFSchema) {
    let types = Vec::from_iter(sides.iter().map(|side| type_of(side, schema)));
    let are_spans =
        types.iter().any(is_span) && types.iter().all(|own| is_span(own) || own.is_string() || own.is_null());
    // Durations of one unit are plain numbers, for which an index can be used.
    if are_spans && !types.iter().all(|own| matches!(own, DataType::Duration(_)) && *own == types[0]) {
        sides.iter_mut().for_each(|side| make_even(side, schema));
    }
}

/// Mends the other expressions that order spans, and refuses those that cannot be mended.
pub fn rewrite(mut part: Expr, schema: &DFSchema) -> Result<Expr> {
    let is_uneven = |value: &Expr| is_uneven(value, schema);
    let has_uneven = |rows: &Subquery| has_interval(rows.subquery.schema());
    match &mut part {
        Expr::ScalarFunction(call)
            if ["greatest", "least", "nullif"].contains(&call.name()) && call.args.iter().any(is_uneven) =>
        {
            call.args.iter_mut().for_each(|argument| make_even(argument, schema));
        }
        // A part of a duration would be its whole length in that unit, and not what the larger units leave.
        Expr::ScalarFunction(call) if call.name() == "date_part" => {
            let durations =
                call.args.iter_mut().filter(|value| matches!(type_of(value, schema), DataType::Duration(_)));
            durations.for_each(|duration| make_even(duration, schema));
        }
        Expr::ScalarFunction(call) => texts::check_step(call)?,
        Expr::AggregateFunction(call) => {
            if let ("min" | "max", [value]) = (call.func.name(), &call.params.args[..])
                && is_uneven(value)
            {
                call.params.order_by = vec![value.clone().sort(call.func.name() == "min", false)];
                call.params.distinct = false;
                call.func = first_value_udaf();
            }
            order(&mut call.params.order_by, schema);
        }
        Expr::WindowFunction(call) => {
            texts::check_frame(&call.params, schema)?;
            if ["min", "max"].contains(&call.fun.name()) && call.params.args.iter().any(is_uneven) {
                call.params.args.iter_mut().for_each(|argument| make_even(argument, schema));
            }
            order(&mut call.params.order_by, schema);
        }
        Expr::InSubquery(test) if is_uneven(&test.expr) || has_uneven(&test.subquery) => return in_subquery(),
        Expr::SetComparison(test) if is_uneven(&test.expr) || has_uneven(&test.subquery) => return in_subquery(),
        // A parameter has no type yet when the statement is planned.
        Expr::BinaryExpr(binary)
            if matches!(binary.op, Operator::Plus | Operator::Minus)
                && (loses_hours(&binary.left, &binary.right, schema)
                    || loses_hours(&binary.right, &binary.left, schema)) =>
        {
            return plan_err!("a date would lose the hours of a span; cast the date to TIMESTAMP");
        }
        _ => {}
    }
    Ok(part)
}

pub fn rewrite_sort(mut node: LogicalPlan) -> LogicalPlan {
    if let LogicalPlan::Sort(sort) = &mut node {
        order(&mut sort.expr, sort.input.schema());
    }
    node
}

/// Does the work of [`AfterCoercion`] for one expression.
pub fn rewrite_coerced(expression: Expr, schema: &DFSchema) -> Result<Expr> {
    let rewritten = expression.transform_up(|mut part| {
        texts::guard_cast(&mut part, schema);
        groups::rewrite_call(&mut part, schema)?;
        Ok(Transformed::yes(part))
    });
    Ok(rewritten?.data)
}

impl AnalyzerRule for AfterCoercion {
    fn name(&self) -> &str {
        "spans"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let rewritten = plan.transform_up_with_subqueries(|node| {
            let schema = merge_schema(&node.inputs());
            let node = names::rewrite_expressions(node, |expression| rewrite_coerced(expression, &schema))?;
            Ok(Transformed::yes(groups::rewrite(&node)?.unwrap_or(node)))
        });
        Ok(rewritten?.data)
    }
}

impl ExprPlanner for DateArithmetic {
    fn plan_binary_op(&self, mut sum: RawBinaryExpr, schema: &DFSchema) -> Result<PlannerResult<RawBinaryExpr>> {
        let date = match sum.op {
            BinaryOperator::Plus | BinaryOperator::Minus if loses_hours(&sum.left, &sum.right, schema) => &mut sum.left,
            BinaryOperator::Plus if loses_hours(&sum.right, &sum.left, schema) => &mut sum.right,
            _ => return Ok(PlannerResult::Original(sum)),
        };
        *date = cast(std::mem::take(date), DataType::Timestamp(TimeUnit::Microsecond, None));
        Ok(PlannerResult::Original(sum))
    }
}

fn loses_hours(date: &Expr, span: &Expr, schema: &DFSchema) -> bool {
    let is_whole_days =
        matches!(span.as_literal(), Some(ScalarValue::IntervalMonthDayNano(Some(span))) if span.nanoseconds == 0);
    // The left side of a long sum is deep, so its type is asked last.
    let may_be_date = !matches!(date, Expr::Literal(value, _) if !value.data_type().is_temporal());
    may_be_date
        && !is_whole_days
        && is_span(&type_of(span, schema))
        && matches!(type_of(date, schema), DataType::Date32 | DataType::Date64)
}

fn in_subquery() -> Result<Expr> {
    plan_err!("an interval cannot be compared with the rows of a subquery; use EXISTS or a join")
}

fn order(keys: &mut [SortExpr], schema: &DFSchema) {
    for key in keys.iter_mut().filter(|key| is_uneven(&key.expr, schema)) {
        make_even(&mut key.expr, schema);
    }
}

fn is_span(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Interval(_) | DataType::Duration(_))
}

fn is_interval(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Interval(_))
}

fn is_uneven(value: &Expr, schema: &DFSchema) -> bool {
    is_interval(&type_of(value, schema))
}

fn has_interval(schema: &DFSchema) -> bool {
    schema.fields().iter().any(|field| is_interval(field.data_type()))
}

fn make_even(span: &mut Expr, schema: &DFSchema) {
    let own = std::mem::take(span);
    // As an interval, a duration would end at 292 years.
    *span = if let DataType::Duration(unit) = type_of(&own, schema) {
        let unit_nanos: i128 = match unit {
            TimeUnit::Second => 1_000_000_000,
            TimeUnit::Millisecond => 1_000_000,
            TimeUnit::Microsecond => 1_000,
            TimeUnit::Nanosecond => 1,
        };
        apply("even", own, (DataType::Int64, INTERVAL), move |counts: &ArrayRef| {
            let even = |count: i64| even(i128::from(count) * unit_nanos);
            Ok(Arc::new(counts.as_primitive::<Int64Type>().try_unary::<_, IntervalMonthDayNanoType, _>(even)?))
        })
    } else {
        EVEN.call(vec![cast(own, INTERVAL)])
    };
}

fn even(nanos: i128) -> Result<IntervalMonthDayNano, ArrowError> {
    let days = i32::try_from(nanos / DAY_NANOS);
    let days = days.map_err(|_| ArrowError::ArithmeticOverflow("a span has more than 5 million years".into()))?;
    Ok(IntervalMonthDayNano::new(0, days, (nanos % DAY_NANOS) as i64))
}
