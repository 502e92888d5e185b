//! Ranks entities by BM25, and fuses that ranking with the one by embeddings.

use std::collections::BTreeMap;

use conclave_proto::v1;
use rusqlite::params;

use super::graph::{Graph, UNTYPED};
use super::{MAX_QUERY_BYTES, at_most, embeddings, open, text};
use crate::{Result, Store};

const DEFAULT_LIMIT: usize = 5;
const MAX_LIMIT: usize = 1_000;
/// Least number of entities that each ranking contributes.
const MIN_CANDIDATES: usize = 200;
/// The share of a passage's score that the passages one and two places away get. An answer seldom repeats the words
/// of the question before it.
const NEIGHBOUR_SHARES: [f64; 2] = [0.5, 0.25];
/// The weight of an entity that is only a name. BM25 favours it for being short, but it tells little.
const BARE_NAME_WEIGHT: f64 = 0.5;
/// The usual constant of reciprocal rank fusion.
const RANK_OFFSET: f64 = 60.0;
/// The weight of the ranking by embeddings, where that by words has 1.
const VECTOR_WEIGHT: f64 = 0.3;
/// Maximum number of an entity's relationships in each direction.
const MAX_RELATIONSHIPS: i64 = 25;

/// The row ids of entities, with their scores.
pub type Scores = Vec<(i64, f64)>;

pub fn recall(store: &mut Store, request: v1::RecallMemoryRequest) -> Result<v1::RecallMemoryResponse> {
    let limit = if request.limit == 0 { DEFAULT_LIMIT } else { request.limit as usize };
    at_most("limit", MAX_LIMIT, limit)?;
    at_most("query", MAX_QUERY_BYTES, request.query.len())?;
    let graph = open(store, &request.name)?;
    let candidates = limit.max(MIN_CANDIDATES);
    let mut response = v1::RecallMemoryResponse::default();
    let mut scores = by_words(&graph, &request.query, candidates)?;
    if !request.vector.is_empty() {
        let similar = embeddings::similarities(&graph, &request.model, &request.vector)?;
        scores = [by_rank(best(scores, candidates), 1.0), by_rank(best(similar, candidates), VECTOR_WEIGHT)].concat();
        response.model = request.model;
    }
    for (id, score) in best(scores, limit) {
        response.matches.extend(graph.rows(
            "SELECT entity_id, properties FROM entities WHERE id = ?1",
            params![id],
            |row| Ok(v1::MemoryMatch { entity_id: row.get(0)?, score, entity_json: row.get(1)?, ..Default::default() }),
        )?);
    }
    if !request.omit_relationships {
        for found in &mut response.matches {
            found.relationships_json = relationships(&graph, &found.entity_id)?;
        }
    }
    Ok(response)
}

fn by_words(graph: &Graph, question: &str, candidates: usize) -> Result<Scores> {
    let terms = text::any_word(question);
    if terms.is_empty() {
        return Ok(Scores::new());
    }
    graph.rows(
        "WITH hits AS MATERIALIZED (
             SELECT rowid AS id, -rank AS score FROM words WHERE words MATCH ?1 ORDER BY rank LIMIT ?2
         )
         SELECT id, score * iif(entity_type = ?3 AND properties ->> '$.context' IS NULL, ?4, 1)
         FROM hits CROSS JOIN entities USING (id)
         UNION ALL
         SELECT near.id, score * iif(abs(near.position - hit.position) = 1, ?5, ?6)
         FROM hits CROSS JOIN entities hit USING (id) CROSS JOIN entities near
         WHERE near.source = hit.source AND near.position BETWEEN hit.position - 2 AND hit.position + 2
         AND near.id != hit.id",
        params![terms, candidates as i64, UNTYPED, BARE_NAME_WEIGHT, NEIGHBOUR_SHARES[0], NEIGHBOUR_SHARES[1]],
        |row| Ok((row.get(0)?, row.get(1)?)),
    )
}

/// Adds up the scores of each entity, and returns the highest. Among equals, the newer entity comes first.
fn best(scores: Scores, count: usize) -> Scores {
    let mut sums = BTreeMap::<i64, f64>::new();
    for (id, score) in scores {
        *sums.entry(id).or_default() += score;
    }
    let mut ranking: Scores = sums.into_iter().rev().collect();
    ranking.sort_by(|one, other| other.1.total_cmp(&one.1));
    ranking.truncate(count);
    ranking
}

fn by_rank(ranking: Scores, weight: f64) -> Scores {
    ranking.into_iter().enumerate().map(|(rank, (id, _))| (id, weight / (RANK_OFFSET + rank as f64))).collect()
}

fn relationships(graph: &Graph, entity_id: &str) -> Result<Vec<String>> {
    let newest = |condition: &str| {
        let sql = format!("SELECT properties FROM relationships WHERE {condition} ORDER BY id DESC LIMIT ?2");
        graph.texts(&sql, params![entity_id, MAX_RELATIONSHIPS])
    };
    Ok([newest("source_entity_id = ?1")?, newest("target_entity_id = ?1 AND source_entity_id != ?1")?].concat())
}
