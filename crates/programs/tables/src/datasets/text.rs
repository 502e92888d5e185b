//! Keeps and searches text indexes.
//!
//! The FTS5 table `words{id}` holds only the newest version's rows, because removed ones would change the scores. Other
//! versions get a temporary index. Before feature level 4, `text{id}` holds the unprepared rows of all kept versions.
//! The first write at that level replaces it.

use std::collections::HashMap;

use arrow_array::cast::AsArray;
use arrow_schema::DataType;
use conclave_proto::v1::table_index::Kind;
use rusqlite::{Connection, params};

use super::expression::{Filter, Ranking};
use super::indexes::{self, Index};
use super::scan::{Among, MAX_BATCH_ROWS, Scan};
use super::table::Table;
use super::{schema, versions};
use crate::{Error, Result, Store, words};

/// Maximum number of words and phrases in a search.
const MAX_WORDS: usize = 512;
/// A script without spaces makes several terms of each word.
const MAX_TERMS: usize = 2_048;
const OLD_OPTIONS: &str = "content = '', contentless_delete = 1, tokenize = 'porter unicode61 remove_diacritics 2'";

/// The temporary index that was last built for each index, with its version.
#[derive(Default)]
struct Temporary(HashMap<i64, (i64, Connection)>);

pub fn create(store: &mut Store, table: &Table, index: &Index) -> Result<()> {
    if store.has_level_4() {
        table.execute(&definition(index), [])?;
        return each_text(store, table, index, Among::ALL, &|id, text| {
            table.execute(&insertion(index), params![id, text])
        });
    }
    table.execute(&format!("CREATE VIRTUAL TABLE text{} USING fts5 (body, {OLD_OPTIONS})", index.id), [])?;
    for after in (0..table.version.last_row).step_by(MAX_BATCH_ROWS) {
        add_to_old(table, index, after, after + MAX_BATCH_ROWS as i64)?;
        store.restart_clock()?;
    }
    Ok(())
}

/// Brings an index from the version `before` to that of `table`.
pub fn update(store: &mut Store, before: &Table, table: &Table, index: &Index) -> Result<()> {
    match (is_old(table, index)?, store.has_level_4()) {
        (true, true) => remove(table, index).and_then(|()| create(store, table, index)),
        (true, false) => add_to_old(table, index, before.version.last_row, i64::MAX),
        (false, _) => {
            // Only a deletion that names the text corrects the totals that BM25 uses.
            let deletion = format!("INSERT INTO words{0} (words{0}, rowid, body) VALUES ('delete', ?1, ?2)", index.id);
            let removed = Among::Ids(versions::removed_since(before, "id")?.into());
            each_text(store, before, index, removed, &|id, text| table.execute(&deletion, params![id, text]))?;
            let added = Among::After(before.version.last_row);
            each_text(store, table, index, added, &|id, text| table.execute(&insertion(index), params![id, text]))
        }
    }
}

pub fn remove(table: &Table, index: &Index) -> Result<()> {
    table.database.cache::<Temporary>().lock().0.remove(&index.id);
    Ok(table
        .database
        .lock()
        .execute_batch(&format!("DROP TABLE IF EXISTS text{0}; DROP TABLE IF EXISTS words{0}", index.id))?)
}

/// Returns the best `limit` rows, by the sum of their BM25 scores in `columns` or in all indexed columns.
pub fn search(store: &mut Store, filter: &Filter<'_>, text: &str, columns: &[String], limit: usize) -> Result<Ranking> {
    let table = filter.table;
    let mut indexes = indexes::of_kind(table, Kind::Text)?;
    indexes.retain(|index| columns.is_empty() || columns.contains(&index.description.column));
    if indexes.len() < columns.len().max(1) {
        return Err(Error::invalid("text", "needs a text index on each column that it searches; create one first"));
    }
    let unprepared = terms(text, str::to_owned, |part| {
        let is_gap = |letter: char| letter.is_whitespace() || (letter.is_ascii() && !letter.is_alphanumeric());
        part.split(is_gap).filter(|word| !word.is_empty()).map(String::from).collect()
    });
    if unprepared.len() > MAX_WORDS {
        return Err(Error::invalid("text", format!("must have at most {MAX_WORDS} words")));
    }
    let prepared = terms(text, words::tokens, words::terms);
    let is_newest = table.integers("SELECT max(number) FROM versions", [])? == [table.version.number];
    let mut all = Vec::new();
    for index in &indexes {
        all.extend(match (is_old(table, index)?, store.has_level_4()) {
            (true, false) => scores(&table.database.lock(), &format!("text{}", index.id), &unprepared)?,
            (false, _) if is_newest => scores(&table.database.lock(), &format!("words{}", index.id), &prepared)?,
            _ => temporary_scores(store, table, index, &prepared)?,
        });
    }
    filter.retain(rank_by_sum(all), limit)
}

/// Adds up the scores of each row, and puts the highest first.
pub fn rank_by_sum(scores: Vec<(i64, f32)>) -> Ranking {
    let mut sums: HashMap<i64, f32> = HashMap::with_capacity(scores.len());
    for (id, score) in scores {
        *sums.entry(id).or_default() += score;
    }
    let mut ranking: Ranking = sums.into_iter().collect();
    ranking.sort_unstable_by(|a, b| b.1.total_cmp(&a.1).then(a.0.cmp(&b.0)));
    ranking
}

fn terms(text: &str, phrase: fn(&str) -> String, words: fn(&str) -> Vec<String>) -> Vec<String> {
    let parts = text.split('"').zip([false, true].into_iter().cycle());
    parts.flat_map(|(part, is_quoted)| if is_quoted { vec![phrase(part)] } else { words(part) }).collect()
}

fn scores(connection: &Connection, name: &str, terms: &[String]) -> Result<Ranking> {
    if terms.is_empty() {
        return Ok(Vec::new());
    }
    let mut statement = connection.prepare_cached(&format!("SELECT rowid, -bm25({name}) FROM {name}(?1)"))?;
    let query = words::any_of(terms.iter().take(MAX_TERMS));
    Ok(statement
        .query_map([query], |row| Ok((row.get(0)?, row.get::<_, f64>(1)? as f32)))?
        .collect::<Result<_, _>>()?)
}

fn temporary_scores(store: &mut Store, table: &Table, index: &Index, terms: &[String]) -> Result<Ranking> {
    let cache = table.database.cache::<Temporary>();
    let built = &mut cache.lock().0;
    if built.get(&index.id).is_none_or(|(version, _)| *version != table.version.number) {
        // A database without a name lies in a temporary file.
        let connection = Connection::open("")?;
        connection.execute_batch(&format!("BEGIN; {}", definition(index)))?;
        each_text(store, table, index, Among::ALL, &|id, text| {
            Ok(connection.prepare_cached(&insertion(index))?.execute(params![id, text])?)
        })?;
        connection.execute_batch("COMMIT")?;
        built.insert(index.id, (table.version.number, connection));
    }
    scores(&built[&index.id].1, &format!("words{}", index.id), terms)
}

/// Passes the id and the tokens of each row to `write`.
fn each_text(
    store: &mut Store,
    table: &Table,
    index: &Index,
    among: Among,
    write: &dyn Fn(i64, String) -> Result<usize>,
) -> Result<()> {
    for (number, rows) in Scan::new(table, std::slice::from_ref(&index.column), among).enumerate() {
        let rows = rows?;
        let texts = schema::cast(rows.batch.column(0), &DataType::Utf8)?;
        for (id, text) in rows.ids.into_iter().zip(texts.as_string::<i32>()) {
            write(id, words::tokens(text.unwrap_or_default()))?;
        }
        if number > 0 {
            store.restart_clock()?;
        }
    }
    Ok(())
}

fn definition(index: &Index) -> String {
    format!("CREATE VIRTUAL TABLE words{} USING fts5 (body, content = '', {})", index.id, words::TOKENIZER)
}

fn insertion(index: &Index) -> String {
    format!("INSERT INTO words{} (rowid, body) VALUES (?1, ?2)", index.id)
}

fn is_old(table: &Table, index: &Index) -> Result<bool> {
    Ok(!table.integers("SELECT 1 FROM sqlite_schema WHERE name = ?1", [format!("text{}", index.id)])?.is_empty())
}

fn add_to_old(table: &Table, index: &Index, after: i64, last: i64) -> Result<()> {
    let rows = format!("SELECT id, c{} FROM narrow NOT INDEXED WHERE id > ?1 AND id <= ?2", index.column.id);
    table.execute(&format!("INSERT INTO text{} (rowid, body) {rows}", index.id), [after, last]).map(drop)
}
