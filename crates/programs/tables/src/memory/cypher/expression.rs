//! Translates expressions by precedence climbing.

use serde_json::Value;

use super::{Element, Translation};
use crate::memory::at_most;
use crate::{Error, Result};

/// Bounds the recursion.
const MAX_DEPTH: usize = 32;
/// The operators that follow an operand, from the weakest level to the strongest.
const OPERATORS: [&[&str]; 7] = [
    &["OR"],
    &["XOR"],
    &["AND"],
    &["=", "<>", "!=", "<=", ">=", "<", ">"],
    &["IS NULL", "IS NOT NULL", "IN", "CONTAINS", "STARTS WITH", "ENDS WITH"],
    &["+", "-"],
    &["*", "/", "%"],
];
const COMPARISON: usize = 3;

/// A value in two forms, because SQLite has no booleans, lists or maps.
///
/// Invariant: each form holds only one form of each operand, so the SQL grows no faster than the statement.
#[derive(Clone)]
pub struct Expression {
    /// SQL for comparing and computing.
    pub sql: String,
    /// SQL that yields the value as JSON text, or NULL.
    pub json: String,
    /// Set if the value is a whole node or relationship.
    pub(super) element: Option<Element>,
}

impl Expression {
    /// Wraps SQL that yields a number or a text.
    pub fn plain(sql: String) -> Expression {
        Expression { json: format!("json_quote({sql})"), sql: format!("({sql})"), element: None }
    }

    pub fn boolean(sql: String) -> Expression {
        Expression {
            json: format!("CASE ({sql}) WHEN 1 THEN 'true' WHEN 0 THEN 'false' END"),
            ..Expression::plain(sql)
        }
    }

    pub fn from_json(json: String) -> Expression {
        Expression { sql: format!("({json} ->> '$')"), json, element: None }
    }

    pub fn list<'a>(items: impl Iterator<Item = &'a Expression>) -> Expression {
        let items: Vec<String> = items.map(|item| format!("json({})", item.json)).collect();
        Expression::from_json(format!("json_array({})", items.join(", ")))
    }

    pub(super) fn of(element: Element) -> Expression {
        let properties = format!("{}.properties", element.alias);
        Expression { sql: properties.clone(), json: properties, element: Some(element) }
    }
}

impl Translation<'_> {
    pub(super) fn expression(&mut self) -> Result<Expression> {
        self.operations(0)
    }

    /// Reads expressions between commas, and the closing symbol.
    pub(super) fn expressions(&mut self, closing: &str) -> Result<Vec<Expression>> {
        let mut items = Vec::new();
        while !self.tokens.take(closing) {
            if !items.is_empty() {
                self.tokens.require(",")?;
            }
            items.push(self.expression()?);
        }
        Ok(items)
    }

    /// Reads the rest of a map.
    pub(super) fn entries(&mut self) -> Result<Vec<(String, Expression)>> {
        let mut entries = Vec::new();
        while !self.tokens.take("}") {
            if !entries.is_empty() {
                self.tokens.require(",")?;
            }
            let name = self.tokens.name()?;
            self.tokens.require(":")?;
            entries.push((name, self.expression()?));
        }
        Ok(entries)
    }

    pub(super) fn property(&mut self, owner: &Expression, name: &str) -> Expression {
        match &owner.element {
            Some(Element { table, alias }) if table.has_column(name) => Expression::plain(format!("{alias}.{name}")),
            _ => {
                Expression::from_json(format!("({} -> {})", owner.json, self.bind(format!("$.{}", Value::from(name)))))
            }
        }
    }

    /// Reads an expression whose operators have at least the level `weakest`.
    fn operations(&mut self, weakest: usize) -> Result<Expression> {
        self.depth += 1;
        at_most("expression depth", MAX_DEPTH, self.depth)?;
        let mut left = match self.tokens.take_any(&["NOT", "-"]) {
            Some("NOT") => Expression::boolean(format!("NOT {}", self.operations(COMPARISON)?.sql)),
            Some(_) => Expression::plain(format!("- {}", self.operations(OPERATORS.len())?.sql)),
            None => self.lookups()?,
        };
        let mut previous = None;
        while let Some((level, operator)) = self.operator(weakest) {
            if previous.replace(level) == Some(COMPARISON) && level == COMPARISON {
                return Err(Error::sql("comparisons cannot be chained; join them with AND"));
            }
            left = match operator {
                "IS NULL" | "IS NOT NULL" => Expression::boolean(format!("{} {operator}", left.sql)),
                _ => binary(&left, operator, &self.operations(level + 1)?),
            };
        }
        self.depth -= 1;
        Ok(left)
    }

    fn operator(&mut self, weakest: usize) -> Option<(usize, &'static str)> {
        (weakest..OPERATORS.len()).find_map(|level| Some((level, self.tokens.take_any(OPERATORS[level])?)))
    }

    /// Reads an operand with any `.name` and `[index]` after it.
    fn lookups(&mut self) -> Result<Expression> {
        let mut value = self.operand()?;
        loop {
            if self.tokens.take(".") {
                let name = self.tokens.name()?;
                value = self.property(&value, &name);
            } else if self.tokens.take("[") {
                value = Expression::from_json(format!("({} -> {})", value.json, self.expression()?.sql));
                self.tokens.require("]")?;
            } else {
                return Ok(value);
            }
        }
    }

    fn operand(&mut self) -> Result<Expression> {
        if let Some(value) = self.constant()? {
            return Ok(Expression::from_json(self.bind(value.to_string())));
        }
        match self.tokens.take_any(&["(", "[", "{", "CASE"]) {
            Some("(") => {
                let inner = self.expression()?;
                self.tokens.require(")").map(|()| inner)
            }
            Some("[") => Ok(Expression::list(self.expressions("]")?.iter())),
            Some("{") => {
                let entries = self.entries()?.into_iter();
                let pairs =
                    Vec::from_iter(entries.map(|(name, value)| format!("{}, json({})", self.bind(name), value.json)));
                Ok(Expression::from_json(format!("json_object({})", pairs.join(", "))))
            }
            Some(_) => self.case(),
            None => {
                let name = self.tokens.name().map_err(|_| self.tokens.expected("a value"))?;
                if self.tokens.take("(") {
                    return self.call(&name);
                }
                self.variables
                    .get(&name)
                    .cloned()
                    .ok_or_else(|| Error::sql(format!("the variable {name} is not defined")))
            }
        }
    }

    fn case(&mut self) -> Result<Expression> {
        let mut parts = Vec::new();
        if !self.tokens.take("WHEN") {
            parts.push(self.expression()?.sql);
            self.tokens.require("WHEN")?;
        }
        loop {
            let condition = self.expression()?.sql;
            self.tokens.require("THEN")?;
            parts.push(format!("WHEN {condition} THEN {}", self.expression()?.json));
            if !self.tokens.take("WHEN") {
                break;
            }
        }
        if self.tokens.take("ELSE") {
            parts.push(format!("ELSE {}", self.expression()?.json));
        }
        self.tokens.require("END")?;
        Ok(Expression::from_json(format!("(CASE {} END)", parts.join(" "))))
    }
}

fn binary(left: &Expression, operator: &str, right: &Expression) -> Expression {
    let (one, other) = (&left.sql, &right.sql);
    match operator {
        "+" => Expression::from_json(format!("cypher('+', {}, {})", left.json, right.json)),
        "-" | "*" | "/" | "%" => Expression::plain(format!("{one} {operator} {other}")),
        "XOR" => Expression::boolean(format!("{one} != {other}")),
        "IN" => Expression::boolean(format!("{one} IN (SELECT value FROM json_each({}))", right.json)),
        "CONTAINS" => Expression::boolean(format!("instr({one}, {other}) > 0")),
        "STARTS WITH" => Expression::boolean(format!("instr({one}, {other}) = 1")),
        "ENDS WITH" => Expression::from_json(format!("cypher('ends with', {}, {})", left.json, right.json)),
        _ => Expression::boolean(format!("{one} {operator} {other}")),
    }
}
