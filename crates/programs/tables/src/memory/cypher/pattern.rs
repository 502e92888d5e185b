//! Translates the patterns of `MATCH` into joined tables, and a path of variable length into a recursive query.

use super::{Element, Expression, Translation};
use crate::memory::at_most;
use crate::memory::records::{Table, has_dataset};
use crate::{Error, Result};

/// The number of paths can grow exponentially with their length.
const MAX_HOPS: u64 = 8;
/// Maximum number of nodes and relationships in the patterns. SQLite joins at most 64 tables.
const MAX_ELEMENTS: usize = 32;

#[derive(Clone, Copy)]
enum Direction {
    Outgoing,
    Incoming,
    Either,
}

/// The part of a pattern between two nodes.
struct Step {
    alias: String,
    direction: Direction,
    /// The conditions on each relationship.
    filters: Vec<String>,
    /// The least and the greatest length, if the length is variable.
    hops: Option<(u64, u64)>,
}

impl Translation<'_> {
    /// Reads the patterns of one `MATCH`, in which no relationship may occur twice.
    pub(super) fn patterns(&mut self) -> Result<()> {
        let mut steps: Vec<Step> = Vec::new();
        loop {
            let mut from = self.node()?;
            while let Some(tail) = self.tokens.take_any(&["< -", "-"]) {
                let step = self.step(tail, &from)?;
                let to = self.node()?;
                self.conditions.push(step.connects(&from, &to));
                self.conditions.extend(steps.iter().map(|earlier| step.avoids(earlier)));
                steps.push(step);
                from = to;
            }
            if !self.tokens.take(",") {
                return Ok(());
            }
        }
    }

    /// Reads a node, and returns the SQL of its entity id. A label is a dataset, or else the type of an entity.
    fn node(&mut self) -> Result<String> {
        self.tokens.require("(")?;
        let variable = self.tokens.name().ok();
        let labels = self.labels(":")?;
        let known = variable.as_ref().and_then(|name| self.variables.get(name)?.element.clone());
        let element = match known {
            Some(element) => element,
            None => {
                let table = match labels.first() {
                    Some(label) if Table::of(label) != Table::Records || has_dataset(self.graph, label)? => {
                        Table::of(label)
                    }
                    _ => Table::Entities,
                };
                let element = self.declare(table, variable)?;
                self.tables.push(format!("{} {}", table.name(), element.alias));
                element
            }
        };
        for label in labels {
            let alias = &element.alias;
            let condition = match (element.table, Table::of(&label)) {
                (Table::Records, _) => format!("{alias}.dataset = {}", self.bind(label)),
                (Table::Entities, Table::Records) => {
                    format!("{alias}.entity_type = {} COLLATE NOCASE", self.bind(label))
                }
                (table, named) => (table == named).to_string(),
            };
            self.conditions.push(condition);
        }
        let filters = self.property_filters(&element)?;
        self.conditions.extend(filters);
        self.tokens.require(")")?;
        Ok(self.property(&Expression::of(element), "entity_id").sql)
    }

    /// Reads the rest of an arrow that starts with `tail`.
    fn step(&mut self, tail: &str, from: &str) -> Result<Step> {
        let has_details = self.tokens.take("[");
        let variable = if has_details { self.tokens.name().ok() } else { None };
        let element = self.declare(Table::Relationships, variable.clone())?;
        let (mut filters, mut hops) = (Vec::new(), None);
        if has_details {
            let types = self.labels("|")?;
            if !types.is_empty() && types.iter().all(|name| Table::of(name) != Table::Relationships) {
                let types: Vec<String> = types.into_iter().map(|name| self.bind(name)).collect();
                filters.push(format!("{}.relationship_type IN ({})", element.alias, types.join(", ")));
            }
            hops = if self.tokens.take("*") { Some(self.hops()?) } else { None };
            filters.extend(self.property_filters(&element)?);
            self.tokens.require("]")?;
        }
        self.tokens.require("-")?;
        let direction = match (tail, self.tokens.take(">")) {
            ("-", true) => Direction::Outgoing,
            ("< -", false) => Direction::Incoming,
            _ => Direction::Either,
        };
        let step = Step { alias: element.alias, direction, filters, hops };
        if let (Some(variable), Some(_)) = (variable, hops) {
            self.variables.insert(variable, step.relationships());
        }
        self.tables.push(step.table(from));
        Ok(step)
    }

    /// Names the table that the caller adds next.
    fn declare(&mut self, table: Table, variable: Option<String>) -> Result<Element> {
        at_most("pattern elements", MAX_ELEMENTS, self.tables.len() + 1)?;
        let element = Element { table, alias: format!("t{}", self.tables.len()) };
        if let Some(name) = variable
            && self.variables.insert(name.clone(), Expression::of(element.clone())).is_some()
        {
            return Err(Error::sql(format!("the variable {name} is already in use; choose another name")));
        }
        Ok(element)
    }

    fn labels(&mut self, separator: &str) -> Result<Vec<String>> {
        let mut labels = Vec::new();
        while self.tokens.take(if labels.is_empty() { ":" } else { separator }) {
            labels.push(self.tokens.name()?);
        }
        Ok(labels)
    }

    fn hops(&mut self) -> Result<(u64, u64)> {
        let least = self.tokens.literal();
        let most = if self.tokens.take("..") { self.tokens.literal() } else { least.clone() };
        let hops = least.map_or(Some(1), |least| least.as_u64()).zip(most.and_then(|most| most.as_u64()));
        let unbounded = || Error::sql(format!("a path needs an upper bound of at most {MAX_HOPS}, as in [*1..3]"));
        hops.filter(|(_, most)| *most <= MAX_HOPS).ok_or_else(unbounded)
    }

    /// Reads `{name: value, …}`, if it is next.
    fn property_filters(&mut self, element: &Element) -> Result<Vec<String>> {
        let entries = if self.tokens.take("{") { self.entries()? } else { Vec::new() };
        let owner = Expression::of(element.clone());
        Ok(entries.iter().map(|(name, value)| format!("{} = {}", self.property(&owner, name).sql, value.sql)).collect())
    }
}

impl Step {
    /// Returns the item of `FROM`. A path is a row whose `value` is `[last node, [ids of its relationships]]`.
    fn table(&self, from: &str) -> String {
        let alias = &self.alias;
        let Some((least, most)) = self.hops else { return format!("relationships {alias}") };
        let (leaves, far_end) = self.leaving("walk.node");
        format!(
            "json_each((
                 WITH RECURSIVE walk (node, hops, ids) AS (
                     SELECT {from}, 0, '[]' UNION ALL
                     SELECT {far_end}, hops + 1, json_insert(ids, '$[#]', {alias}.id) FROM walk, relationships {alias}
                     WHERE hops < {most} AND {leaves} AND {alias}.id NOT IN (SELECT value FROM json_each(ids))
                 )
                 SELECT json_group_array(json_array(node, json(ids))) FROM walk WHERE hops >= {least}
             )) {alias}"
        )
    }

    fn connects(&self, from: &str, to: &str) -> String {
        if self.hops.is_some() {
            return format!("{to} = {}.value ->> 0", self.alias);
        }
        let (leaves, far_end) = self.leaving(from);
        format!("{leaves} AND {to} = {far_end}")
    }

    /// Returns the condition that a relationship leaves `node`, and the relationship's other end.
    fn leaving(&self, node: &str) -> (String, String) {
        let [source, target] = ["source", "target"].map(|end| format!("{}.{end}_entity_id", self.alias));
        let (touches, far_end) = match self.direction {
            Direction::Outgoing => (format!("{source} = {node}"), target),
            Direction::Incoming => (format!("{target} = {node}"), source),
            Direction::Either => (
                format!("({source} = {node} OR {target} = {node})"),
                format!("iif({source} = {node}, {target}, {source})"),
            ),
        };
        ([vec![touches], self.filters.clone()].concat().join(" AND "), far_end)
    }

    /// Returns the condition that two steps share no relationship.
    fn avoids(&self, other: &Step) -> String {
        let ids = |Step { alias, hops, .. }: &Step| match hops {
            Some(_) => format!("SELECT value FROM json_each({alias}.value -> 1)"),
            None => format!("SELECT {alias}.id"),
        };
        match self.hops.or(other.hops) {
            Some(_) => format!("NOT EXISTS ({} INTERSECT {})", ids(self), ids(other)),
            None => format!("{}.id != {}.id", self.alias, other.alias),
        }
    }

    /// Returns the list of a path's relationships.
    fn relationships(&self) -> Expression {
        Expression::from_json(format!(
            "(SELECT json_group_array(json(link.properties))
              FROM json_each({}.value -> 1) hop CROSS JOIN relationships link ON link.id = hop.value)",
            self.alias
        ))
    }
}
