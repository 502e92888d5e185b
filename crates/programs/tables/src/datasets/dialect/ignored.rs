//! Refuses the clauses that DataFusion parses and then ignores.

use std::ops::ControlFlow::{self, Break, Continue};

use datafusion::common::plan_err;
use datafusion::error::Result;
use datafusion::sql::sqlparser::ast::{Select, SelectFlavor, TableFactor, Visit, Visitor};

struct Search;

pub fn check(sql: &impl Visit) -> Result<()> {
    sql.visit(&mut Search).break_value().map_or(Ok(()), |refusal| plan_err!("{refusal}"))
}

impl Visitor for Search {
    type Break = &'static str;

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<&'static str> {
        if select.flavor == SelectFlavor::FromFirstNoSelect {
            return Break("a query needs its columns; write SELECT * before FROM");
        }
        Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<&'static str> {
        match table {
            TableFactor::Table { sample: Some(_), .. } | TableFactor::Derived { sample: Some(_), .. } => {
                Break("TABLESAMPLE is not supported; write ORDER BY random() with a LIMIT")
            }
            _ => Continue(()),
        }
    }
}
