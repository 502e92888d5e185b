//! Spells out joins with `USING` and `NATURAL`, so that their key is that of whichever side has one.
//!
//! DataFusion keeps both columns of a key, and takes the one whose table's name sorts first.

mod scope;

use std::ops::ControlFlow;

use datafusion::common::{JoinConstraint, plan_err};
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    self, BinaryOperator, Expr, Ident, JoinOperator, Query, SetExpr, TableAlias, TableFactor, TableWithJoins, VisitMut,
    VisitorMut, With,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;
pub use scope::normalized;
use scope::{Kept, Scope};

type Flow = ControlFlow<DataFusionError>;

struct Rewriter<'a> {
    state: &'a SessionState,
    /// The `WITH` clause of each query around the current place, with only the members that are visible there.
    visible: Vec<Option<With>>,
    /// Number of aliases that were made up.
    aliases: usize,
}

pub fn rewrite(state: &SessionState, statement: &mut ast::Statement) -> Result<()> {
    result(statement.visit(&mut Rewriter { state, visible: Vec::new(), aliases: 0 }))
}

/// Refuses such a join in a place that [`rewrite`] does not know.
pub fn check(node: &LogicalPlan) -> Result<()> {
    match node {
        LogicalPlan::Join(join) if join.join_constraint == JoinConstraint::Using && join.join_type.is_outer() => {
            plan_err!("an outer join cannot have USING or NATURAL here; use ON")
        }
        _ => Ok(()),
    }
}

impl VisitorMut for Rewriter<'_> {
    type Break = DataFusionError;

    /// Takes the `WITH` clause out, and rewrites its members in their order.
    fn pre_visit_query(&mut self, query: &mut Query) -> Flow {
        let members = query.with.as_mut().map(|with| std::mem::take(&mut with.cte_tables));
        self.visible.push(query.with.take());
        for mut member in members.into_iter().flatten() {
            let is_recursive = self.innermost().is_some_and(|with| with.recursive);
            // The first part of a recursive member gives it its columns.
            let start = match member.query.body.as_ref() {
                SetExpr::SetOperation { left, .. } if is_recursive => Some(left.clone()),
                _ => None,
            };
            let has_start = start.is_some();
            if let Some(body) = start {
                let mut start = ast::Cte { query: Box::new(Query { body, ..*member.query.clone() }), ..member.clone() };
                start.visit(self)?;
                self.innermost().into_iter().for_each(|with| with.cte_tables.push(start.clone()));
            }
            member.visit(self)?;
            if let Some(with) = self.innermost() {
                with.cte_tables.truncate(with.cte_tables.len() - usize::from(has_start));
                with.cte_tables.push(member);
            }
        }
        Flow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> Flow {
        let rewritten = self.rewrite_body(&mut query.body, query.order_by.as_mut());
        query.with = self.visible.pop().flatten();
        rewritten.map_or_else(Flow::Break, Flow::Continue)
    }
}

impl Rewriter<'_> {
    fn innermost(&mut self) -> Option<&mut With> {
        self.visible.last_mut()?.as_mut()
    }

    fn rewrite_body(&mut self, body: &mut SetExpr, order: Option<&mut ast::OrderBy>) -> Result<()> {
        let mut open = vec![(body, order)];
        while let Some(next) = open.pop() {
            match next {
                (SetExpr::SetOperation { left, right, .. }, _) => open.extend([(&mut **left, None), (right, None)]),
                (SetExpr::Select(select), order) => {
                    if !select.from.iter_mut().any(shares_keys) {
                        continue;
                    }
                    let mut scope = Scope::default();
                    for tables in &mut select.from {
                        scope.append(self.scope_of_joins(tables)?);
                    }
                    scope.rewrite_select(select, order)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Gives each join an `ON` clause, and returns the columns of the result.
    fn scope_of_joins(&mut self, tables: &mut TableWithJoins) -> Result<Scope> {
        let mut left = self.scope_of_table(&mut tables.relation)?;
        for join in &mut tables.joins {
            let mut right = self.scope_of_table(&mut join.relation)?;
            let Some((constraint, kept)) = constraint(&mut join.join_operator) else {
                return plan_err!("this kind of join cannot stand beside USING or NATURAL; use ON");
            };
            let keys = match constraint {
                ast::JoinConstraint::Using(names) => names.iter().map(key_name).collect::<Result<_>>()?,
                ast::JoinConstraint::Natural => left.names_shared_with(&right),
                ast::JoinConstraint::On(condition) => {
                    [&left, &right].into_iter().for_each(|side| side.qualify_keys(condition));
                    Vec::new()
                }
                ast::JoinConstraint::None => Vec::new(),
            };
            let equal = keys.iter().map(|key| left.merge(&mut right, key, kept)).collect::<Result<Vec<_>>>()?;
            let both =
                |one, other| Expr::BinaryOp { left: Box::new(one), op: BinaryOperator::And, right: Box::new(other) };
            if let Some(condition) = equal.into_iter().reduce(both) {
                *constraint = ast::JoinConstraint::On(condition);
            }
            match kept {
                Kept::OnlyLeft => {}
                Kept::OnlyRight => left = right,
                Kept::Left | Kept::Right | Kept::Either => left.append(right),
            }
        }
        Ok(left)
    }

    fn scope_of_table(&mut self, table: &mut TableFactor) -> Result<Scope> {
        match table {
            TableFactor::NestedJoin { table_with_joins, alias: None } => return self.scope_of_joins(table_with_joins),
            TableFactor::Derived { alias: alias @ None, .. } | TableFactor::UNNEST { alias: alias @ None, .. } => {
                self.aliases += 1;
                let name = Ident::new(format!("__joined_{}", self.aliases));
                *alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
            }
            _ => {}
        }
        let mut query = select_all(table.clone())?;
        for with in self.visible.iter().rev().flatten().filter(|with| !with.cte_tables.is_empty()) {
            query = Query {
                with: Some(with.clone()),
                body: Box::new(SetExpr::Query(Box::new(query))),
                ..select_nothing()?
            };
        }
        let statement = Statement::Statement(Box::new(ast::Statement::Query(Box::new(query))));
        Ok(Scope::of(super::plan_unchanged(self.state, statement)?.schema()))
    }
}

fn shares_keys(tables: &mut TableWithJoins) -> bool {
    let nests = |table: &mut TableFactor| match table {
        TableFactor::NestedJoin { table_with_joins, alias: None } => shares_keys(table_with_joins),
        _ => false,
    };
    nests(&mut tables.relation)
        || tables.joins.iter_mut().any(|join| {
            let constraint = constraint(&mut join.join_operator).map(|(constraint, _)| constraint);
            matches!(constraint, Some(ast::JoinConstraint::Using(_) | ast::JoinConstraint::Natural))
                || nests(&mut join.relation)
        })
}

fn constraint(join: &mut JoinOperator) -> Option<(&mut ast::JoinConstraint, Kept)> {
    use JoinOperator::*;
    Some(match join {
        Join(own) | Inner(own) | Left(own) | LeftOuter(own) | CrossJoin(own) | AsOf { constraint: own, .. } => {
            (own, Kept::Left)
        }
        Right(own) | RightOuter(own) => (own, Kept::Right),
        FullOuter(own) => (own, Kept::Either),
        LeftSemi(own) | LeftAnti(own) => (own, Kept::OnlyLeft),
        RightSemi(own) | RightAnti(own) => (own, Kept::OnlyRight),
        _ => return None,
    })
}

fn key_name(name: &ast::ObjectName) -> Result<String> {
    match &name.0[..] {
        [ast::ObjectNamePart::Identifier(name)] => Ok(normalized(name)),
        _ => plan_err!("USING takes names of columns, not {name}"),
    }
}

fn select_nothing() -> Result<Query> {
    Ok(*Parser::new(&GenericDialect).try_with_sql("SELECT *")?.parse_query()?)
}

fn select_all(relation: TableFactor) -> Result<Query> {
    let mut query = select_nothing()?;
    if let SetExpr::Select(select) = query.body.as_mut() {
        select.from.push(TableWithJoins { relation, joins: Vec::new() });
    }
    Ok(query)
}

fn result(flow: Flow) -> Result<()> {
    flow.break_value().map_or(Ok(()), Err)
}
