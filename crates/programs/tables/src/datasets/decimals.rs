//! Widens 32-bit floats by their shortest decimal form, so that 19.99 does not become 19.989999771118164.

use std::sync::Arc;

use arrow_array::{ArrayRef, RecordBatch};
use arrow_cast::cast;
use arrow_schema::{DataType, Field, FieldRef, Schema};

use super::data::batch;
use crate::Result;

pub fn widen(rows: &RecordBatch) -> Result<RecordBatch> {
    let widen = |array: &ArrayRef| -> Result<ArrayRef> {
        let texts = cast(array, &replaced(array.data_type(), &DataType::Utf8))?;
        Ok(cast(&texts, &replaced(array.data_type(), &DataType::Float64))?)
    };
    let fields: Vec<_> =
        rows.schema_ref().fields().iter().map(|field| replaced_in(field, &DataType::Float64)).collect();
    let arrays = rows.columns().iter().map(widen).collect::<Result<_>>()?;
    batch(Arc::new(Schema::new(fields)), arrays, rows.num_rows())
}

/// Returns the type with `by` in place of each 32-bit float.
fn replaced(data_type: &DataType, by: &DataType) -> DataType {
    match data_type {
        DataType::Float32 => by.clone(),
        DataType::List(item) => DataType::List(replaced_in(item, by)),
        DataType::LargeList(item) => DataType::LargeList(replaced_in(item, by)),
        DataType::FixedSizeList(item, size) => DataType::FixedSizeList(replaced_in(item, by), *size),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(|field| replaced_in(field, by)).collect()),
        other => other.clone(),
    }
}

fn replaced_in(field: &Field, by: &DataType) -> FieldRef {
    Arc::new(field.clone().with_data_type(replaced(field.data_type(), by)))
}

#[cfg(test)]
mod tests {
    use arrow_array::types::{Float32Type, Float64Type};
    use arrow_array::{Float32Array, Float64Array, ListArray};

    use super::*;

    #[test]
    fn floats_keep_their_decimals_also_in_lists_and_doubles_keep_all_digits() {
        let exact = || Arc::new(Float64Array::from(vec![f64::from(19.99_f32); 3])) as ArrayRef;
        let of = |price: ArrayRef, list: ArrayRef| {
            RecordBatch::try_from_iter([("price", price), ("list", list), ("exact", exact())]).unwrap()
        };
        let narrow = of(
            Arc::new(Float32Array::from(vec![Some(19.99), None, Some(f32::INFINITY)])),
            Arc::new(ListArray::from_iter_primitive::<Float32Type, _, _>([Some([Some(0.1)]), None, Some([None])])),
        );
        let wide = of(
            Arc::new(Float64Array::from(vec![Some(19.99), None, Some(f64::INFINITY)])),
            Arc::new(ListArray::from_iter_primitive::<Float64Type, _, _>([Some([Some(0.1)]), None, Some([None])])),
        );
        assert_eq!(widen(&narrow).unwrap(), wide);
    }
}
