//! Gives a time in SQL the unit of the column that it meets, where that loses nothing.
//!
//! DataFusion counts constants in nanoseconds. Those end in the year 2262, although 9999-12-31 commonly marks an open
//! end, and a time of day in nanoseconds cannot be compared with any other.

use arrow_schema::DataType;
use arrow_schema::TimeUnit::{Microsecond, Millisecond, Nanosecond, Second};
use datafusion::logical_expr::{Expr, cast};

/// True for the types to which [`align`] adapts.
pub fn is_coarse(data_type: &DataType) -> bool {
    use DataType::{Time32, Time64, Timestamp};
    matches!(data_type, Timestamp(unit, _) | Time32(unit) | Time64(unit) if *unit != Nanosecond)
}

pub fn align(term: &mut Expr, own: DataType, column: &DataType) {
    let (aligned, digits) = match (own, column) {
        (DataType::Timestamp(Nanosecond, zone), DataType::Timestamp(..)) => (DataType::Timestamp(Microsecond, zone), 6),
        (DataType::Time64(Nanosecond), DataType::Time32(Second)) => (column.clone(), 0),
        (DataType::Time64(Nanosecond), DataType::Time32(Millisecond)) => (column.clone(), 3),
        (DataType::Time64(Nanosecond), DataType::Time64(_)) => (column.clone(), 6),
        _ => return,
    };
    match term {
        Expr::Cast(constant) if fraction_digits(&constant.expr).is_some_and(|written| written <= digits) => {
            *term = cast(std::mem::take(&mut constant.expr), aligned);
        }
        Expr::ScalarFunction(call) if call.name() == "now" => *term = cast(std::mem::take(term), aligned),
        _ => {}
    }
}

/// Returns the number of digits after the seconds, if the expression is a constant text.
fn fraction_digits(constant: &Expr) -> Option<usize> {
    let fraction = constant.as_literal()?.try_as_str()??.split_once('.').unwrap_or_default().1;
    Some(fraction.bytes().take_while(u8::is_ascii_digit).count())
}
