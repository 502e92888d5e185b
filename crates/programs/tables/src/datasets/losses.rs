//! Refuses the conversions of given rows that change more than the last digits of a value, and any rounding of a key.

use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_array::{Array, ArrayRef, RecordBatch};
use arrow_schema::{DataType, Field, TimeUnit};

use super::schema::{bad_column, cast, conform};
use crate::Result;

pub const NUMBER_AS_TIME: &str = "takes no number, whose unit is unknown; send a time or its text, or use to_timestamp";

pub fn is_number_as_time(given: &DataType, column: &DataType) -> bool {
    use DataType::{Date32, Date64, Time32, Time64, Timestamp};
    given.is_numeric() && matches!(column, Timestamp(..) | Date32 | Date64 | Time32(_) | Time64(_))
}

/// Returns the type in which the values for a column must be read, so that [`check`] can see a loss.
pub fn finer_type(column: &DataType, is_key: bool) -> Option<DataType> {
    match column {
        DataType::Float16 | DataType::Float32 => Some(DataType::Float64),
        DataType::Timestamp(unit, zone) if is_key && *unit < TimeUnit::Microsecond => {
            Some(DataType::Timestamp(TimeUnit::Microsecond, zone.clone()))
        }
        _ => None,
    }
}

/// True for text such as `01067`, which a number would shorten.
pub fn is_code(text: &str) -> bool {
    text.len() > 1 && text.starts_with('0') && text.bytes().all(|byte| byte.is_ascii_digit())
}

pub fn check(batch: &RecordBatch, column: &Field, is_key: bool) -> Result<()> {
    use DataType::*;
    let Some((position, field)) = batch.schema_ref().column_with_name(column.name()) else { return Ok(()) };
    let given = batch.column(position);
    // Periods of pandas, for one, count in the unit that their metadata states.
    let meaning = |field: &Field| serde_json::from_str::<serde_json::Value>(field.extension_type_metadata()?).ok();
    let changes_as = |common: &DataType| -> Result<bool> {
        Ok(cast(&conform(given, column)?, common)?.to_data() != cast(given, common)?.to_data())
    };
    let is_lost = match (given.data_type(), column.data_type()) {
        _ if meaning(field).zip(meaning(column)).is_some_and(|(one, other)| one != other) => true,
        _ if given.logical_null_count() == given.len() => false,
        (from, to) if from == to => false,
        (from, to) if from.is_floating() && to.is_string() => is_key,
        (from, to) if from.is_string() && to.is_numeric() => {
            cast(given, &Utf8)?.as_string::<i32>().iter().flatten().any(is_code)
        }
        (from @ Timestamp(..), Date32) => changes_as(from)?,
        (from, Boolean) if from.is_numeric() => changes_as(&Float64)?,
        (from, Float32 | Float64) if from.is_integer() && is_key => changes_as(from)?,
        (Float64, Float16 | Float32) => infinities(&conform(given, column)?)? > infinities(given)?,
        (from, to @ Timestamp(..)) if !from.is_numeric() => {
            finer_type(to, is_key).map_or(Ok(false), |finer| changes_as(&finer))?
        }
        _ => false,
    };
    if is_lost {
        return Err(bad_column(
            column,
            format!("has the type {}, which would change a value; convert it, or change the type", column.data_type()),
        ));
    }
    Ok(())
}

fn infinities(floats: &ArrayRef) -> Result<usize> {
    Ok(cast(floats, &DataType::Float64)?
        .as_primitive::<Float64Type>()
        .iter()
        .flatten()
        .filter(|number| number.is_infinite())
        .count())
}
