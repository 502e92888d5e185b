//! Keeps the names of rewritten expressions, by which the rest of a plan refers to them.

use std::sync::{Arc, LazyLock};

use arrow_schema::{DataType, Field, FieldRef};
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

static SIGNATURE: LazyLock<Signature> = LazyLock::new(|| Signature::any(1, Volatility::Immutable));

/// Returns its argument under another name, where an alias is not allowed.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Named(String);

pub fn rewrite_expressions(node: LogicalPlan, rewrite: impl Fn(Expr) -> Result<Expr>) -> Result<LogicalPlan> {
    let names = NamePreserver::new(&node);
    let rewrite_key = |key: Expr| {
        let name = key.schema_name().to_string();
        let key = rewrite(key)?;
        let is_renamed = key.schema_name().to_string() != name;
        Ok(Transformed::yes(if is_renamed { ScalarUDF::from(Named(name)).call(vec![key]) } else { key }))
    };
    let rewritten = node.map_expressions(|expression| match &expression {
        Expr::GroupingSet(_) => expression.map_children(rewrite_key),
        // Its arguments must stay equal to the keys.
        Expr::AggregateFunction(call) if call.func.name() == "grouping" => expression.map_children(rewrite_key),
        _ => Ok(Transformed::yes(names.save(&expression).restore(rewrite(expression)?))),
    });
    Ok(rewritten?.data)
}

/// Returns the same value in a form that the optimizer takes for another.
pub fn disguise(value: Expr) -> Expr {
    let name = format!("same({})", value.schema_name());
    ScalarUDF::from(Named(name)).call(vec![value])
}

impl ScalarUDFImpl for Named {
    fn name(&self) -> &str {
        "named"
    }

    fn schema_name(&self, _: &[Expr]) -> Result<String> {
        Ok(self.0.clone())
    }

    fn signature(&self) -> &Signature {
        &SIGNATURE
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Arc::new(Field::clone(&arguments.arg_fields[0]).with_name(&self.0)))
    }

    fn invoke_with_args(&self, mut arguments: ScalarFunctionArgs) -> Result<ColumnarValue> {
        Ok(arguments.args.swap_remove(0))
    }
}
