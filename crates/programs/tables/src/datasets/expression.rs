//! Evaluates SQL expressions over the rows of a table, without planning a query.

use std::ops::ControlFlow;
use std::sync::{Arc, LazyLock};

use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::{DataType, Field};
use conclave_proto::v1::TableAssignment;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::config::Dialect;
use datafusion::execution::context::SessionContext;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{Expr, ExprSchemable};
use datafusion::optimizer::simplify_expressions::ExprSimplifier;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::sql::sqlparser::ast;

use super::pushdown::Condition;
use super::scan::{Among, Scan};
use super::table::{Column, Table};
use super::{dialect, schema, session, values};
use crate::{Error, Result};

/// Never holds a table, so all calls can share it.
static CONTEXT: LazyLock<Result<SessionContext>> = LazyLock::new(session::context);

pub struct Expression {
    /// The columns that the expression reads.
    pub inputs: Vec<Column>,
    pub data_type: DataType,
    logical: Expr,
    physical: Arc<dyn PhysicalExpr>,
}

impl Expression {
    /// Parses the text of the request's `field`.
    pub fn parse(table: &Table, field: &str, sql: &str) -> Result<Expression> {
        Expression::parse_for(table, field, sql, &DataType::Null)
    }

    fn parse_for(table: &Table, field: &str, sql: &str, target: &DataType) -> Result<Expression> {
        session::check_length(field, sql)?;
        let state = context()?.state_ref();
        let state = state.read();
        let mut parsed = state.sql_to_expr_with_alias(sql, &Dialect::Generic)?;
        // Otherwise `done AS yesterday` would silently mean `done`.
        if let Some(alias) = &parsed.alias {
            return Err(Error::sql(format!("{field} has the unexpected word {alias} at its end")));
        }
        keep_case_of_columns(table, &mut parsed.expr);
        let schema = Arc::new(DFSchema::try_from(table.schema())?);
        let logical = dialect::plan_expression(&state, parsed, &schema, target)?;
        let simplifier = ExprSimplifier::new(
            SimplifyContext::builder()
                .with_schema(schema.clone())
                .with_current_time()
                .with_config_options(state.config_options().clone())
                .build(),
        );
        let logical = dialect::rewrite_coerced(simplifier.coerce(logical, &schema)?, &schema)?;
        Expression::compile(table, simplifier.simplify(logical)?)
    }

    /// Reads an assignment, whose value gets the type of `target`.
    pub fn of_assignment(table: &Table, assignment: &TableAssignment, target: &Field) -> Result<Expression> {
        if !assignment.expression.is_empty() {
            return Expression::parse_for(table, "expression", &assignment.expression, target.data_type());
        }
        let array = values::to_array(&[values::cell(&assignment.value)], target)?;
        Expression::compile(table, Expr::Literal(ScalarValue::try_from_array(array.as_ref(), 0)?, None))
    }

    /// Evaluates the expression for a batch that has at least its inputs.
    pub fn evaluate(&self, batch: &RecordBatch) -> Result<ArrayRef> {
        let positions = self.inputs.iter().map(|input| batch.schema_ref().index_of(input.name()));
        let inputs = batch.project(&positions.collect::<Result<Vec<_>, _>>()?)?;
        Ok(self.physical.evaluate(&inputs)?.into_array(batch.num_rows())?)
    }

    fn compile(table: &Table, logical: Expr) -> Result<Expression> {
        let used: Vec<&str> = logical.column_refs().into_iter().map(|column| column.name()).collect();
        let inputs: Vec<Column> =
            table.columns.iter().filter(|column| used.contains(&column.name())).cloned().collect();
        let schema = DFSchema::try_from(table.schema_of(&inputs))?;
        let physical = context()?.create_physical_expr(logical.clone(), &schema)?;
        Ok(Expression { inputs, data_type: logical.get_type(&schema)?, logical, physical })
    }
}

/// The rows of a version that meet a request's filter.
pub struct Filter<'a> {
    pub table: &'a Table,
    expression: Option<Expression>,
}

impl<'a> Filter<'a> {
    /// Parses a condition. An empty one selects all rows.
    pub fn parse(table: &'a Table, sql: &str) -> Result<Filter<'a>> {
        if sql.trim().is_empty() {
            return Ok(Filter { table, expression: None });
        }
        let expression = Expression::parse(table, "filter", sql)?;
        if !matches!(expression.data_type, DataType::Boolean | DataType::Null) {
            return Err(Error::sql(format!("filter must be a condition, but has the type {}", expression.data_type)));
        }
        Ok(Filter { table, expression: Some(expression) })
    }

    /// Takes a planned condition, whose columns have no qualifier.
    pub fn of(table: &'a Table, condition: Option<Expr>) -> Result<Filter<'a>> {
        Ok(Filter { table, expression: condition.map(|logical| Expression::compile(table, logical)).transpose()? })
    }

    /// Returns the comparisons that SQLite can check first.
    pub fn condition(&self) -> Condition {
        let of = |expression: &Expression| Condition::of(self.table, std::slice::from_ref(&expression.logical));
        self.expression.as_ref().map(of).unwrap_or_default()
    }

    pub fn selects_all(&self) -> bool {
        self.expression.is_none()
    }

    /// Returns the ids of the first `limit` selected rows, in the order of `among`.
    pub fn ids(&self, among: Among, limit: usize) -> Result<Vec<i64>> {
        let mut scan = match &self.expression {
            Some(Expression { inputs, .. }) => Scan::new(self.table, inputs, among).meeting(self.condition())?,
            None => Scan::new(self.table, &[], among),
        };
        let mut ids = Vec::new();
        while ids.len() < limit
            && let Some(rows) = scan.next().transpose()?
        {
            let Some(expression) = &self.expression else {
                ids.extend(rows.ids);
                continue;
            };
            let holds = schema::cast(&expression.evaluate(&rows.batch)?, &DataType::Boolean)?;
            ids.extend(
                rows.ids
                    .into_iter()
                    .zip(holds.as_boolean())
                    .filter(|(_, holds)| *holds == Some(true))
                    .map(|(id, _)| id),
            );
        }
        ids.truncate(limit);
        Ok(ids)
    }

    /// Keeps the first `limit` selected rows of a ranking.
    pub fn retain(&self, ranking: Ranking, limit: usize) -> Result<Ranking> {
        let ids = self.ids(Among::Ids(ranking.iter().map(|(id, _)| *id).collect()), limit)?;
        let mut selected = ids.into_iter().peekable();
        Ok(ranking.into_iter().filter(|(id, _)| selected.next_if_eq(id).is_some()).collect())
    }
}

/// Ids of rows with a score or distance, the best first.
pub type Ranking = Vec<(i64, f32)>;

fn context() -> Result<&'static SessionContext> {
    CONTEXT.as_ref().map_err(Error::clone)
}

/// Quotes the names of columns, which DataFusion would otherwise turn to lower case.
fn keep_case_of_columns(table: &Table, expression: &mut ast::Expr) {
    let _ = ast::visit_expressions_mut(expression, |part| {
        let path = match part {
            ast::Expr::Identifier(name) => std::slice::from_mut(name),
            ast::Expr::CompoundIdentifier(path) => path.as_mut_slice(),
            _ => return ControlFlow::<()>::Continue(()),
        };
        if path.first().is_some_and(|name| table.has_column(&name.value)) {
            path.iter_mut().for_each(|name| name.quote_style = Some('"'));
        }
        ControlFlow::Continue(())
    });
}
