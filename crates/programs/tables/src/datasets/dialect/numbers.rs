//! Lets a number in SQL mean what was written.
//!
//! DataFusion reads `16.99` as a 64-bit float, which equals neither the decimal nor the 32-bit float of that name.
//! Where such a constant is compared with one of those, or stored as a decimal, it gets the other side's kind of type.
//! The types of results stay as they are.

use std::sync::Arc;

use arrow_schema::{DECIMAL128_MAX_PRECISION, DECIMAL256_MAX_PRECISION, DataType};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::execution::context::SessionContext;
use datafusion::logical_expr::{ColumnarValue, Expr, Operator, Volatility, cast, create_udf, lit};
use datafusion::sql::sqlparser::ast;

use super::{call, times, type_of};
use crate::formats::fits_float;

/// The function that stands for a constant with more digits than a float keeps. It takes the text, and returns a float.
const LONG_NUMBER: &str = "long_number";
/// The functions that return one of their arguments.
const CHOOSERS: [&str; 5] = ["coalesce", "nvl", "nullif", "greatest", "least"];

pub fn register(context: &SessionContext) {
    let parse = Arc::new(|arguments: &[ColumnarValue]| arguments[0].cast_to(&DataType::Float64, None));
    context.register_udf(create_udf(
        LONG_NUMBER,
        vec![DataType::Utf8],
        DataType::Float64,
        Volatility::Immutable,
        parse,
    ));
}

/// Saves a long constant from the planner.
pub fn keep_digits(part: &mut ast::Expr) {
    if let ast::Expr::Value(ast::ValueWithSpan { value: ast::Value::Number(text, _), .. }) = part
        && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
        && text.parse::<u64>().is_err()
        && !fits_float(text)
    {
        *part = call(LONG_NUMBER, vec![ast::Expr::value(ast::Value::SingleQuotedString(text.clone()))]);
    }
}

/// Computes a value with decimals, if only its constants are floats.
pub fn without_floats(mut value: Expr, schema: &DFSchema) -> Expr {
    make_decimal(terms(vec![&mut value]), schema);
    value
}

/// Computes the value for a decimal column without floats, if only its constants are floats.
pub fn for_column(mut value: Expr, schema: &DFSchema, column: &DataType) -> Expr {
    if column.is_decimal() {
        make_decimal(terms(vec![&mut value]), schema);
    } else if times::is_coarse(column) {
        align_times(terms(vec![&mut value]), schema, column);
    }
    value
}

pub fn compare(sides: &mut [&mut Expr], schema: &DFSchema) {
    let terms = terms(sides.iter_mut().map(|side| &mut **side).collect());
    let others = Vec::from_iter(terms.iter().filter(|term| digits(term).is_none()).map(|term| type_of(term, schema)));
    if let Some(column) = others.iter().find(|other| times::is_coarse(other)) {
        align_times(terms, schema, column);
    } else if !others.iter().any(DataType::is_decimal) {
        let is_small = others.contains(&DataType::Float32) && !others.contains(&DataType::Float64);
        for term in terms.into_iter().filter(|_| is_small) {
            if let Some(number) = digits(term)
                .and_then(|text| text.parse::<f32>().ok().filter(|number| number.is_normal() || text == "0"))
            {
                *term = lit(number);
            }
        }
    } else if !make_decimal(terms, schema) {
        // DataFusion would turn the floats into decimals, which shows their error, and fails for large ones.
        for side in sides.iter_mut().filter(|side| type_of(side, schema).is_decimal()) {
            **side = cast(std::mem::take(side), DataType::Float64);
        }
    }
}

fn align_times(terms: Vec<&mut Expr>, schema: &DFSchema, column: &DataType) {
    terms.into_iter().for_each(|term| times::align(term, type_of(term, schema), column));
}

/// Turns all float constants into decimals. Returns false, and changes nothing, if a float would remain.
fn make_decimal(mut terms: Vec<&mut Expr>, schema: &DFSchema) -> bool {
    terms.retain(|term| type_of(term, schema).is_floating());
    let Some(decimals) = terms.iter().map(|term| decimal(&digits(term)?)).collect::<Option<Vec<_>>>() else {
        return false;
    };
    terms.into_iter().zip(decimals).for_each(|(term, decimal)| *term = lit(decimal));
    true
}

/// Returns the values from which sums, products and choices are made.
fn terms(mut open: Vec<&mut Expr>) -> Vec<&mut Expr> {
    let mut terms = Vec::new();
    while let Some(part) = open.pop() {
        let is_exact = match &*part {
            Expr::BinaryExpr(binary) => {
                matches!(binary.op, Operator::Plus | Operator::Minus | Operator::Multiply | Operator::Modulo)
            }
            Expr::ScalarFunction(call) => CHOOSERS.contains(&call.name()),
            _ => true,
        };
        match (is_exact, part) {
            (true, Expr::BinaryExpr(binary)) => open.extend([&mut *binary.left, &mut *binary.right]),
            (true, Expr::ScalarFunction(call)) => open.extend(&mut call.args),
            (_, Expr::Negative(inner)) => open.push(inner),
            (_, Expr::Case(case)) => open.extend(
                case.when_then_expr.iter_mut().map(|(_, then)| &mut **then).chain(case.else_expr.as_deref_mut()),
            ),
            (_, term) => terms.push(term),
        }
    }
    terms
}

/// Returns a float constant without an exponent. The shortest digits that name a float are those that were written.
fn digits(constant: &Expr) -> Option<String> {
    match constant {
        Expr::Literal(ScalarValue::Float64(Some(number)), _) => Some(number.to_string()),
        Expr::ScalarFunction(call) if call.name() == LONG_NUMBER => {
            Some(call.args.first()?.as_literal()?.try_as_str()??.to_owned())
        }
        _ => None,
    }
}

fn decimal(digits: &str) -> Option<ScalarValue> {
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let precision = u8::try_from(whole.trim_start_matches(['-', '0']).len() + fraction.len()).ok()?.max(1);
    let data_type = if precision <= DECIMAL128_MAX_PRECISION { DataType::Decimal128 } else { DataType::Decimal256 };
    ScalarValue::from(digits)
        .cast_to(&data_type(precision, fraction.len().try_into().ok()?))
        .ok()
        .filter(|_| precision <= DECIMAL256_MAX_PRECISION)
}
