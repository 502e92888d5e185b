//! Keeps and searches text indexes. Each is an FTS5 table that covers the rows of all kept versions.

use std::collections::HashMap;

use conclave_proto::v1::table_index::Kind;

use super::expression::{Filter, Ranking};
use super::indexes::{self, Index};
use super::table::Table;
use crate::{Error, Result, Store};

/// Maximum number of words and phrases in a search.
const MAX_TERMS: usize = 512;
/// Number of rows that a new index takes in within one time limit.
const ROWS_AT_ONCE: i64 = 20_000;

pub fn create(store: &mut Store, table: &Table, index: &Index) -> Result<()> {
    let options = "content = '', contentless_delete = 1, tokenize = 'porter unicode61 remove_diacritics 2'";
    table.execute(&format!("CREATE VIRTUAL TABLE text{} USING fts5 (body, {options})", index.id), [])?;
    for after in (0..table.version.last_row).step_by(ROWS_AT_ONCE as usize) {
        add(table, index, after, after + ROWS_AT_ONCE)?;
        store.restart_clock()?;
    }
    Ok(())
}

/// Indexes the rows whose ids lie above `after`, up to `last`.
pub fn add(table: &Table, index: &Index, after: i64, last: i64) -> Result<()> {
    let rows = format!("SELECT id, c{} FROM narrow NOT INDEXED WHERE id > ?1 AND id <= ?2", index.column.id);
    table.execute(&format!("INSERT INTO text{} (rowid, body) {rows}", index.id), [after, last]).map(drop)
}

/// Forgets the rows that were removed up to `version`.
pub fn forget_removed(table: &Table, index: &Index, version: i64) -> Result<()> {
    let sql = format!("DELETE FROM text{} WHERE rowid IN (SELECT id FROM narrow WHERE removed <= ?1)", index.id);
    table.execute(&sql, [version]).map(drop)
}

pub fn remove(table: &Table, index: &Index) -> Result<()> {
    table.execute(&format!("DROP TABLE text{}", index.id), []).map(drop)
}

/// Returns the best `limit` rows, by the sum of their BM25 scores in `columns` or in all indexed columns.
pub fn search(filter: &Filter<'_>, text: &str, columns: &[String], limit: usize) -> Result<Ranking> {
    let mut indexes = indexes::of_kind(filter.table, Kind::Text)?;
    indexes.retain(|index| columns.is_empty() || columns.contains(&index.description.column));
    if indexes.len() < columns.len().max(1) {
        return Err(Error::invalid("text", "needs a text index on each column that it searches; create one first"));
    }
    let terms = terms(text);
    if terms.len() > MAX_TERMS {
        return Err(Error::invalid("text", format!("must have at most {MAX_TERMS} words")));
    }
    if terms.is_empty() {
        return Ok(Vec::new());
    }
    let mut scores = Vec::new();
    for Index { id, .. } in &indexes {
        let connection = filter.table.database.lock();
        let mut statement = connection.prepare_cached(&format!("SELECT rowid, -bm25(text{id}) FROM text{id}(?1)"))?;
        let mut rows = statement.query([terms.join(" OR ")])?;
        while let Some(row) = rows.next()? {
            scores.push((row.get::<_, i64>(0)?, row.get::<_, f64>(1)? as f32));
        }
    }
    filter.retain(rank_by_sum(scores), limit)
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

/// Quotes each word and phrase, so that nothing in a client's text is syntax of FTS5.
fn terms(text: &str) -> Vec<String> {
    let mut terms = Vec::new();
    for (part, is_phrase) in text.split('"').zip([false, true].into_iter().cycle()) {
        let is_gap = |letter: char| letter.is_whitespace() || (letter.is_ascii() && !letter.is_alphanumeric());
        let words: Vec<&str> = part.split(is_gap).filter(|word| !word.is_empty()).collect();
        let length = if is_phrase { words.len().max(1) } else { 1 };
        terms.extend(words.chunks(length).map(|words| format!("\"{}\"", words.join(" "))));
    }
    terms
}
