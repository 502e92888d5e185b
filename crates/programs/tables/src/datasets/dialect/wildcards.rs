//! Makes the options of `*` take effect, or refuses them.
//!
//! DataFusion ignores a pattern, and each name in `REPLACE` that is not spelled exactly like a column.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::common::{DFSchema, plan_err};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::sql::sqlparser::ast::{
    self, BinaryOperator, Ident, PipeOperator, Query, Select, SelectItem, SelectItemQualifiedWildcardKind, VisitMut,
    VisitorMut,
};

use super::joins::normalized;

/// The operator between a replacement and its column. No statement can spell it.
const REPLACES: &str = "replaces";

/// Plans the operator as its left side, if its right side is a column.
#[derive(Debug)]
pub struct Replacements;

struct Rewriter;

pub fn rewrite(statement: &mut ast::Statement) -> Result<()> {
    statement.visit(&mut Rewriter).break_value().map_or(Ok(()), Err)
}

impl ExprPlanner for Replacements {
    fn plan_binary_op(&self, pair: RawBinaryExpr, schema: &DFSchema) -> Result<PlannerResult<RawBinaryExpr>> {
        if !matches!(&pair.op, BinaryOperator::Custom(name) if name == REPLACES) {
            return Ok(PlannerResult::Original(pair));
        }
        match &pair.right {
            Expr::Column(column) if schema.has_column(column) => Ok(PlannerResult::Planned(pair.left)),
            name => plan_err!("REPLACE finds no column {name}; a name with capitals needs double quotes"),
        }
    }
}

impl VisitorMut for Rewriter {
    type Break = DataFusionError;

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<DataFusionError> {
        rewrite_items(&mut select.projection)
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<DataFusionError> {
        query.pipe_operators.iter_mut().try_for_each(|step| match step {
            PipeOperator::Select { exprs } | PipeOperator::Extend { exprs } => rewrite_items(exprs),
            _ => ControlFlow::Continue(()),
        })
    }
}

fn rewrite_items(items: &mut [SelectItem]) -> ControlFlow<DataFusionError> {
    items.iter_mut().try_for_each(rewrite_item).map_or_else(ControlFlow::Break, ControlFlow::Continue)
}

fn rewrite_item(item: &mut SelectItem) -> Result<()> {
    let (table, options): (Vec<Ident>, _) = match item {
        SelectItem::Wildcard(options) => (Vec::new(), options),
        SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(table), options) => {
            (table.0.iter().filter_map(|part| part.as_ident().cloned()).collect(), options)
        }
        _ => return Ok(()),
    };
    if options.opt_ilike.is_some() {
        return plan_err!("* takes no pattern; name the columns, or use EXCLUDE");
    }
    let mut seen = HashSet::new();
    for replacement in options.opt_replace.iter_mut().flat_map(|list| &mut list.items) {
        let name = Ident::with_quote('"', normalized(&replacement.column_name));
        if !seen.insert(name.value.clone()) {
            return plan_err!("REPLACE names the column {name} twice; keep one");
        }
        replacement.column_name = name.clone();
        let column = if table.is_empty() {
            ast::Expr::Identifier(name)
        } else {
            ast::Expr::CompoundIdentifier(table.iter().cloned().chain([name]).collect())
        };
        let (left, right) = (Box::new(replacement.expr.clone()), Box::new(column));
        replacement.expr = ast::Expr::BinaryOp { left, op: BinaryOperator::Custom(REPLACES.into()), right };
    }
    Ok(())
}
