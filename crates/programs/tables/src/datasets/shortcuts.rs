//! Spares an optimized plan its scans for `ORDER BY … LIMIT`, `min`, `max` and `count(*)`.
//!
//! A count comes from the version. The other nodes stay in the plan, and their table shrinks to [`Extremes`].

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::error::Result;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::expr_rewriter::unnormalize_col;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, LogicalPlanBuilder, Sort, lit};

use super::expression::Filter;
use super::extremes::{Extremes, Nulls};
use super::provider::Provider;
use super::table::Column;

/// The table whose rows a node returns, one for each row that meets the predicate.
struct Source<'a> {
    node: &'a LogicalPlan,
    provider: Provider,
    predicate: Option<&'a Expr>,
}

pub fn apply(plan: LogicalPlan) -> Result<LogicalPlan> {
    let rewritten = plan.transform_up_with_subqueries(|node| {
        let shorter = match &node {
            LogicalPlan::Sort(sort) => shorten_sort(sort),
            LogicalPlan::Aggregate(aggregate) if aggregate.group_expr.is_empty() => shorten_aggregate(aggregate),
            _ => None,
        };
        Ok(shorter.map_or(Transformed::no(node), Transformed::yes))
    });
    Ok(rewritten?.data)
}

fn shorten_sort(sort: &Sort) -> Option<LogicalPlan> {
    let (count, key) = (sort.fetch?, sort.expr.first()?);
    let source = Source::of(&sort.input)?;
    let extremes = Extremes {
        column: source.column(&key.expr)?,
        is_ascending: key.asc,
        nulls: if key.nulls_first { Nulls::First } else { Nulls::Last },
        count,
        has_further_keys: sort.expr.len() > 1,
    };
    Some(LogicalPlan::Sort(Sort { input: Arc::new(source.narrow(&[extremes])?), ..sort.clone() }))
}

fn shorten_aggregate(aggregate: &Aggregate) -> Option<LogicalPlan> {
    let source = Source::of(&aggregate.input)?;
    let (mut outputs, mut kept, mut extremes) = (Vec::new(), Vec::new(), Vec::new());
    for (expression, output) in aggregate.aggr_expr.iter().zip(aggregate.schema.columns()) {
        let Expr::AggregateFunction(AggregateFunction { func, params }) = unaliased(expression) else { return None };
        match (func.name(), &params.args[..]) {
            _ if params.distinct || params.filter.is_some() || !params.order_by.is_empty() => return None,
            ("count", [Expr::Literal(value, _)]) if !value.is_null() && source.predicate.is_none() => {
                let count = lit(source.provider.table().version.row_count);
                outputs.push(count.alias_qualified(output.relation, output.name));
            }
            (name @ ("min" | "max"), [argument]) => {
                extremes.push(Extremes {
                    column: source.column(argument)?,
                    is_ascending: name == "min",
                    nulls: Nulls::Ignored,
                    count: 1,
                    has_further_keys: false,
                });
                kept.push(expression.clone());
                outputs.push(Expr::Column(output));
            }
            _ => return None,
        }
    }
    let row = if kept.is_empty() {
        LogicalPlanBuilder::empty(true)
    } else {
        let input = Arc::new(source.narrow(&extremes)?);
        LogicalPlanBuilder::new(LogicalPlan::Aggregate(Aggregate::try_new(input, Vec::new(), kept).ok()?))
    };
    row.project(outputs).ok()?.build().ok()
}

impl<'a> Source<'a> {
    fn of(node: &'a LogicalPlan) -> Option<Source<'a>> {
        let (scan, predicate) = match node {
            LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) => {
                return Some(Source { node, ..Source::of(node.inputs().pop()?)? });
            }
            LogicalPlan::Filter(filter) => (&*filter.input, Some(&filter.predicate)),
            _ => (node, None),
        };
        let LogicalPlan::TableScan(scan) = scan else { return None };
        // The filter above a scan repeats the scan's own filters, because those are inexact.
        let is_plain = predicate.map_or(scan.filters.is_empty(), |predicate| !predicate.is_volatile());
        let provider = source_as_provider(&scan.source).ok()?.downcast_ref::<Provider>()?.clone();
        (is_plain && scan.fetch.is_none() && scan.skip.is_none()).then_some(Source { node, provider, predicate })
    }

    /// Returns the table's column that an expression over the node's rows merely names.
    fn column(&self, expression: &Expr) -> Option<&Column> {
        let name = stored_name(self.node, expression)?;
        self.provider.table().columns.iter().find(|column| column.name() == name)
    }

    /// Returns the node over only the candidates. After an error, the unchanged plan decides whether the query fails.
    fn narrow(&self, extremes: &[Extremes<'_>]) -> Option<LogicalPlan> {
        let filter = Filter::of(self.provider.table(), self.predicate.cloned().map(unnormalize_col)).ok()?;
        let mut ids = Vec::new();
        for part in extremes {
            ids.extend(part.candidates(&filter).ok()??);
        }
        ids.sort_unstable();
        ids.dedup();
        let source = provider_as_source(Arc::new(self.provider.clone().among(ids)));
        let narrowed = self.node.clone().transform_up(|mut node| {
            if let LogicalPlan::TableScan(scan) = &mut node {
                scan.source = source.clone();
            }
            Ok(Transformed::yes(node))
        });
        Some(narrowed.ok()?.data)
    }
}

fn stored_name(node: &LogicalPlan, expression: &Expr) -> Option<String> {
    let Expr::Column(column) = unaliased(expression) else { return None };
    let position = node.schema().maybe_index_of_column(column)?;
    match node {
        LogicalPlan::Projection(projection) => stored_name(&projection.input, &projection.expr[position]),
        LogicalPlan::SubqueryAlias(alias) => {
            stored_name(&alias.input, &Expr::Column(alias.input.schema().qualified_field(position).into()))
        }
        _ => Some(column.name.clone()),
    }
}

fn unaliased(mut expression: &Expr) -> &Expr {
    while let Expr::Alias(alias) = expression {
        expression = &alias.expr;
    }
    expression
}
