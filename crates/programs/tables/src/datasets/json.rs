//! SQL functions for JSON text. Each takes a document and a key or path, and returns null if nothing is there.

use std::sync::Arc;

use arrow_array::StringArray;
use arrow_array::cast::AsArray;
use arrow_schema::DataType;
use datafusion::error::Result;
use datafusion::execution::context::SessionContext;
use datafusion::logical_expr::{ColumnarValue, Volatility, create_udf};
use serde_json::Value;

/// Returns the text of a result, which is then cast to the function's type.
type Render = fn(Option<&Value>) -> Option<String>;

pub fn register(context: &SessionContext) {
    let functions: [(&str, DataType, Render); 8] = [
        ("json_get", DataType::Utf8, |found| found.map(Value::to_string)),
        ("json_extract", DataType::Utf8, |found| found.map(Value::to_string)),
        ("json_get_string", DataType::Utf8, unquoted),
        ("json_get_int", DataType::Int64, unquoted),
        ("json_get_float", DataType::Float64, unquoted),
        ("json_get_bool", DataType::Boolean, unquoted),
        ("json_exists", DataType::Boolean, |found| Some(found.is_some().to_string())),
        ("json_array_length", DataType::Int64, |found| Some(found?.as_array()?.len().to_string())),
    ];
    for (name, data_type, render) in functions {
        let result = data_type.clone();
        let run = Arc::new(move |arguments: &[ColumnarValue]| evaluate(arguments, &result, render));
        context.register_udf(create_udf(name, vec![DataType::Utf8; 2], data_type, Volatility::Immutable, run));
    }
}

fn evaluate(arguments: &[ColumnarValue], result: &DataType, render: Render) -> Result<ColumnarValue> {
    let arrays = ColumnarValue::values_to_arrays(arguments)?;
    let pairs = arrays[0].as_string::<i32>().iter().zip(arrays[1].as_string::<i32>());
    let texts: StringArray =
        pairs.map(|(text, path)| render(find(&serde_json::from_str::<Value>(text?).ok()?, path?))).collect();
    Ok(ColumnarValue::Array(arrow_cast::cast(&texts, result)?))
}

/// Follows one key, one position, or a path such as `$.items[0].name`.
fn find<'a>(document: &'a Value, path: &str) -> Option<&'a Value> {
    match path.strip_prefix('$').filter(|steps| steps.is_empty() || steps.starts_with(['.', '['])) {
        Some(steps) => steps.split(['.', '[', ']', '"', '\'']).filter(|key| !key.is_empty()).try_fold(document, child),
        None => child(document, path),
    }
}

fn child<'a>(value: &'a Value, key: &str) -> Option<&'a Value> {
    value.get(key).or_else(|| value.get(key.parse::<usize>().ok()?))
}

fn unquoted(found: Option<&Value>) -> Option<String> {
    match found? {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}
