//! Applies [`intervals::check`] wherever a statement reads a text as an interval.

use std::ops::ControlFlow;

use arrow_array::ArrayRef;
use datafusion::common::{DFSchema, ScalarValue, exec_datafusion_err, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::expr::{ScalarFunction, WindowFunctionParams};
use datafusion::logical_expr::{Expr, WindowFrameBound};
use datafusion::sql::sqlparser::ast;

use crate::datasets::dialect::{apply, type_of};
use crate::formats::intervals;

/// Checks `INTERVAL '…'`, where a number without a unit means seconds.
pub fn check_constant(interval: &ast::Interval) -> Result<()> {
    let unit = interval.leading_field.as_ref().map_or("seconds".into(), ToString::to_string);
    let found = ast::visit_expressions(&interval.value, |part| {
        let ast::Expr::Value(constant) = part else { return ControlFlow::Continue(()) };
        let text = constant.value.clone().into_string().unwrap_or_else(|| constant.to_string());
        intervals::check(&format!("{text} {unit}")).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    });
    found.break_value().map_or(Ok(()), |problem| plan_err!("{problem}"))
}

/// Checks the offsets of a `RANGE` over times, which are still texts.
pub fn check_frame(window: &WindowFunctionParams, schema: &DFSchema) -> Result<()> {
    if !window.order_by.first().is_some_and(|key| type_of(&key.expr, schema).is_temporal()) {
        return Ok(());
    }
    for bound in [&window.window_frame.start_bound, &window.window_frame.end_bound] {
        if let WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset) = bound {
            check_scalar(offset)?;
        }
    }
    Ok(())
}

/// Checks the step of a function, because DataFusion converts a constant argument without a cast.
pub fn check_step(call: &ScalarFunction) -> Result<()> {
    let step = match (call.name(), &call.args[..]) {
        ("date_bin", [step, ..]) | ("range" | "generate_series", [_, _, step]) => step,
        _ => return Ok(()),
    };
    step.as_literal().map_or(Ok(()), check_scalar)
}

/// Lets a cast to intervals check its texts first.
pub fn guard_cast(part: &mut Expr, schema: &DFSchema) {
    let (value, target) = match part {
        Expr::Cast(cast) => (&mut *cast.expr, cast.field.data_type()),
        Expr::TryCast(cast) => (&mut *cast.expr, cast.field.data_type()),
        _ => return,
    };
    if !intervals::holds_intervals(target) {
        return;
    }
    let own = type_of(value, schema);
    if intervals::holds_texts(&own) {
        *value = apply("interval_text", std::mem::take(value), (own.clone(), own), |texts: &ArrayRef| {
            intervals::check_all(texts).map_err(|problem| exec_datafusion_err!("{problem}"))?;
            Ok(texts.clone())
        });
    }
}

fn check_scalar(value: &ScalarValue) -> Result<()> {
    value.try_as_str().flatten().map_or(Ok(()), intervals::check).or_else(|problem| plan_err!("{problem}"))
}
