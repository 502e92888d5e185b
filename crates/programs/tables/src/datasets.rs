//! Serves `TableService`: tables with Arrow types and versions, each in one SQLite database.
//!
//! SQLite stores and indexes the rows, and DataFusion evaluates every expression, so no text of a client becomes
//! SQLite's SQL. Start with [`table`]; see `docs/design/tables.md`.

// Storage.
mod cells;
mod change;
mod scan;
mod table;

// Conversions between the API and Arrow.
mod data;
mod decimals;
mod evolution;
mod losses;
mod schema;
mod values;

// DataFusion.
mod dialect;
mod expression;
mod extremes;
mod json;
mod provider;
mod pushdown;
mod session;
mod shortcuts;

// Indexes.
mod graph;
mod text;
mod vector;

// Handlers.
mod alter;
mod branches;
mod catalog;
mod indexes;
mod merge;
mod query;
mod search;
mod versions;
mod watch;
mod writes;

mod keys;
#[cfg(test)]
mod tests;

pub use catalog::prepare_return;

pub fn add_methods(methods: &mut crate::Methods) {
    methods.add(catalog::create);
    methods.add(catalog::get);
    methods.add(catalog::list);
    methods.add(catalog::delete);
    methods.add(catalog::rename);
    methods.add(alter::alter);
    methods.add(writes::insert);
    methods.add(merge::merge);
    methods.add(writes::update);
    methods.add(writes::delete);
    methods.add(search::search);
    methods.add(query::query);
    methods.add(watch::watch);
    methods.add(versions::list);
    methods.add(versions::restore);
    methods.add(versions::optimize);
    methods.add(indexes::create);
    methods.add(indexes::delete);
    methods.add(branches::create);
    methods.add(branches::list);
    methods.add(branches::delete);
}
