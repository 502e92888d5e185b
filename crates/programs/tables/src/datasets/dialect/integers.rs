//! Makes the overflow of integers an error. DataFusion's operators would wrap around.

use std::sync::{Arc, LazyLock};

use arrow_schema::{DataType, Field, FieldRef};
use datafusion::arrow::compute::kernels::numeric;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::type_coercion::binary::binary_numeric_coercion;
use datafusion::logical_expr::{
    BinaryExpr, ColumnarValue, Expr, Operator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility, lit,
};

use super::type_of;
use crate::datasets::schema::cast;

static SIGNATURE: LazyLock<Signature> = LazyLock::new(|| Signature::variadic_any(Volatility::Immutable));

/// A function that applies operators to its arguments from left to right. Nested functions would be slow to plan.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Chain {
    name: String,
    operators: Vec<Operator>,
    result: DataType,
}

/// Replaces a sum, difference, product or opposite of integers.
pub fn checked(part: Expr, schema: &DFSchema) -> Expr {
    let binary = match part {
        Expr::BinaryExpr(binary) if matches!(binary.op, Operator::Plus | Operator::Minus | Operator::Multiply) => {
            binary
        }
        // Only the smallest integer of a type has no opposite.
        Expr::Negative(value) if value.as_literal().is_none() && type_of(&value, schema).is_signed_integer() => {
            BinaryExpr::new(Box::new(lit(0_i8)), Operator::Minus, value)
        }
        other => return other,
    };
    let right = Some(type_of(&binary.right, schema)).filter(DataType::is_integer);
    let result = right.and_then(|right| binary_numeric_coercion(&type_of(&binary.left, schema), &right));
    let Some(result) = result.filter(DataType::is_integer) else { return Expr::BinaryExpr(binary) };
    let (mut operators, mut arguments) = match *binary.left {
        Expr::ScalarFunction(call) => match call.func.inner().downcast_ref::<Chain>() {
            Some(chain) => (chain.operators.clone(), call.args),
            None => (Vec::new(), vec![Expr::ScalarFunction(call)]),
        },
        left => (Vec::new(), vec![left]),
    };
    operators.push(binary.op);
    arguments.push(*binary.right);
    // DataFusion tells expressions apart by their text.
    let name = format!("checked{}", String::from_iter(operators.iter().map(Operator::to_string)));
    ScalarUDF::from(Chain { name, operators, result }).call(arguments)
}

impl ScalarUDFImpl for Chain {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &SIGNATURE
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.result.clone())
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Arc::new(Field::new(
            self.name(),
            self.result.clone(),
            arguments.arg_fields.iter().any(|field| field.is_nullable()),
        )))
    }

    fn invoke_with_args(&self, arguments: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(&arguments.args)?;
        let mut value = cast(&arrays[0], &self.result)?;
        for (operator, operand) in self.operators.iter().zip(&arrays[1..]) {
            let apply = match operator {
                Operator::Plus => numeric::add,
                Operator::Minus => numeric::sub,
                _ => numeric::mul,
            };
            value = apply(&value, &cast(operand, &self.result)?)?;
        }
        Ok(ColumnarValue::Array(value))
    }
}
