//! The columns of joined tables, in which the two columns of a shared key count as one.

use std::ops::ControlFlow;

use datafusion::common::{DFSchema, plan_err};
use datafusion::error::Result;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, ExcludeSelectItem, Expr, Ident, OrderBy, Query, Select, SelectFlavor, SelectItem, VisitMut,
    VisitorMut, WildcardAdditionalOptions,
};

use super::key_name;
use crate::datasets::dialect::call;
use crate::datasets::schema::ROW_ID;

/// The side from which a join takes its key.
#[derive(Clone, Copy)]
pub enum Kept {
    Left,
    Right,
    Either,
    /// The result has no columns of the other side.
    OnlyLeft,
    OnlyRight,
}

#[derive(Default)]
pub struct Scope(Vec<Column>);

struct Column {
    name: String,
    value: Expr,
    is_key: bool,
}

/// Replaces the bare names of keys, except in subqueries, where they may mean other columns.
struct Qualifier<'a> {
    keys: Vec<&'a Column>,
    depth: usize,
}

impl Scope {
    pub fn of(schema: &DFSchema) -> Scope {
        let columns = schema.iter().filter(|(_, field)| field.name() != ROW_ID).map(|(table, field)| {
            let value = match table {
                Some(table) => Expr::CompoundIdentifier(vec![quoted(table.table()), quoted(field.name())]),
                None => Expr::Identifier(quoted(field.name())),
            };
            Column { name: field.name().clone(), value, is_key: false }
        });
        Scope(columns.collect())
    }

    pub fn append(&mut self, other: Scope) {
        self.0.extend(other.0);
    }

    pub fn names_shared_with(&self, other: &Scope) -> Vec<String> {
        let names = self.0.iter().map(|column| column.name.clone());
        names.filter(|name| other.0.iter().any(|column| column.name == *name)).collect()
    }

    /// Makes one column of a key, in its place on the left. Returns the condition of the join.
    pub fn merge(&mut self, right: &mut Scope, key: &str, kept: Kept) -> Result<Expr> {
        let (position, other) = (self.position(key)?, right.position(key)?);
        let own = &mut self.0[position];
        let sides = [own.value.clone(), right.0[other].value.clone()];
        own.is_key = true;
        match kept {
            Kept::Left => drop(right.0.remove(other)),
            Kept::Right => own.value = right.0.remove(other).value,
            Kept::Either => own.value = call("coalesce", vec![sides[0].clone(), right.0.remove(other).value]),
            Kept::OnlyLeft | Kept::OnlyRight => {}
        }
        let [left, right] = sides.map(Box::new);
        Ok(Expr::BinaryOp { left, op: BinaryOperator::Eq, right })
    }

    pub fn qualify_keys(&self, sql: &mut impl VisitMut) {
        let _ = sql.visit(&mut Qualifier { keys: self.keys().collect(), depth: 0 });
    }

    pub fn rewrite_select(&self, select: &mut Select, order: Option<&mut OrderBy>) -> Result<()> {
        if std::mem::replace(&mut select.flavor, SelectFlavor::Standard) == SelectFlavor::FromFirstNoSelect {
            select.projection = vec![SelectItem::Wildcard(WildcardAdditionalOptions::default())];
        }
        // The joins are rewritten already.
        let (from, items) = (std::mem::take(&mut select.from), std::mem::take(&mut select.projection));
        self.qualify_keys(select);
        select.from = from;
        for mut item in items {
            let key = match &item {
                SelectItem::UnnamedExpr(Expr::Identifier(name)) => self.keys().find(|key| key.name == normalized(name)),
                _ => None,
            };
            self.qualify_keys(&mut item);
            match item {
                SelectItem::Wildcard(options) => select.projection.extend(self.all(&options)?),
                other => select.projection.push(key.map_or(other, Column::item)),
            }
        }
        // Here, the names of the results come first.
        let aliases = Vec::from_iter(select.projection.iter().filter_map(|item| match item {
            SelectItem::ExprWithAlias { alias, .. } => Some(normalized(alias)),
            _ => None,
        }));
        let keys = self.keys().filter(|key| !aliases.contains(&key.name)).collect();
        let _ = order.map(|order| order.visit(&mut Qualifier { keys, depth: 0 }));
        Ok(())
    }

    /// Returns the items for which `*` stands.
    fn all(&self, options: &WildcardAdditionalOptions) -> Result<Vec<SelectItem>> {
        if options.opt_ilike.is_some() || options.opt_rename.is_some() || options.opt_alias.is_some() {
            return plan_err!("* takes only EXCLUDE, EXCEPT and REPLACE");
        }
        let mut excluded = match &options.opt_exclude {
            Some(ExcludeSelectItem::Single(name)) => vec![key_name(name)?],
            Some(ExcludeSelectItem::Multiple(names)) => names.iter().map(key_name).collect::<Result<_>>()?,
            None => Vec::new(),
        };
        let except = options.opt_except.iter();
        excluded.extend(
            except.flat_map(|list| list.additional_elements.iter().chain([&list.first_element])).map(normalized),
        );
        let mut items = Vec::from_iter(self.0.iter().map(|column| Some(column.item())));
        for replaced in options.opt_replace.iter().flat_map(|list| &list.items) {
            let (expr, alias) = (replaced.expr.clone(), replaced.column_name.clone());
            items[self.position(&normalized(&replaced.column_name))?] = Some(SelectItem::ExprWithAlias { expr, alias });
        }
        for name in excluded {
            items[self.position(&name)?] = None;
        }
        Ok(items.into_iter().flatten().collect())
    }

    /// Returns the keys that no other column shares its name with. The planner calls the others ambiguous.
    fn keys(&self) -> impl Iterator<Item = &Column> {
        self.0.iter().filter(|column| column.is_key && self.position(&column.name).is_ok())
    }

    fn position(&self, name: &str) -> Result<usize> {
        match Vec::from_iter((0..self.0.len()).filter(|position| self.0[*position].name == name))[..] {
            [position] => Ok(position),
            [] => plan_err!("a side of the join has no column {name:?}"),
            _ => plan_err!("several joined tables have the column {name:?}; name the table, and use ON"),
        }
    }
}

impl Column {
    fn item(&self) -> SelectItem {
        match self.value.clone() {
            expr @ Expr::Function(_) => SelectItem::ExprWithAlias { expr, alias: quoted(&self.name) },
            column => SelectItem::UnnamedExpr(column),
        }
    }
}

impl VisitorMut for Qualifier<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, part: &mut Expr) -> ControlFlow<()> {
        if let (0, Expr::Identifier(name)) = (self.depth, &*part)
            && let Some(key) = self.keys.iter().find(|key| key.name == normalized(name))
        {
            *part = key.value.clone();
        }
        ControlFlow::Continue(())
    }
}

pub fn normalized(name: &Ident) -> String {
    if name.quote_style.is_some() { name.value.clone() } else { name.value.to_ascii_lowercase() }
}

fn quoted(name: &str) -> Ident {
    Ident::with_quote('"', name)
}
