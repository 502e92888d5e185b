//! Ranks entities by BM25 and by their embeddings.

use std::collections::BTreeMap;

use conclave_proto::v1;
use rusqlite::params;

use super::graph::{Graph, UNTYPED};
use super::{MAX_QUERY_BYTES, at_most, embeddings, filter, open, text};
use crate::{Result, Store, words};

const DEFAULT_LIMIT: usize = 5;
const MAX_LIMIT: usize = 1_000;
/// Least number of entities that each ranking contributes.
const MIN_CANDIDATES: usize = 200;
/// The share of a passage's score that the passages one and two places away get. An answer seldom repeats the words
/// of the question before it.
const NEIGHBOUR_SHARES: [f64; 2] = [0.5, 0.25];
/// The weight of an entity that is only a name. BM25 favours it for being short, but it tells little.
const BARE_NAME_WEIGHT: f64 = 0.5;
/// The weight of the nearest embedding, where the best match of words has at most 1. Tuned on LoCoMo.
const VECTOR_WEIGHT: f64 = 0.5;
/// The lowest place of the entity with the nearest embedding, however many others share a word with the question.
const PLACE_OF_NEAREST: usize = 3;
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
    let retain = |scores, count| filter::retain(&graph, request.filter.as_ref(), ranked(scores), count);
    let mut response = v1::RecallMemoryResponse { filtered: request.filter.is_some(), ..Default::default() };
    let mut scores = retain(by_words(&graph, &request.query)?, candidates)?;
    let mut similar = Scores::new();
    if !request.vector.is_empty() {
        similar = retain(embeddings::similarities(&graph, &request.model, &request.vector)?, candidates)?;
        let floor = similar.get(candidates - 1).map_or(0.0, |(_, cosine)| *cosine);
        similar = ranked(weighted(&graph, scaled(similar, floor, f64::EPSILON))?);
        // This is about the score of a word that occurs once. A word that many entities share thus stays weak.
        scores = scaled(scores, 0.0, (graph.count("SELECT count(*) FROM entities", &[])? as f64).ln_1p());
        response.model = request.model;
    }
    let nearest = similar.first().map(|(id, _)| *id);
    let mut scores = with_neighbours(&graph, weighted(&graph, scores)?)?;
    scores.extend(similar.into_iter().map(|(id, nearness)| (id, VECTOR_WEIGHT * nearness)));
    let mut ranking = retain(scores, limit)?;
    if let Some(nearest) = nearest {
        promote(&mut ranking, nearest);
    }
    for (id, score) in ranking.into_iter().take(limit) {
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

fn by_words(graph: &Graph, question: &str) -> Result<Scores> {
    let terms = text::any_word(question, if graph.is_upgraded { words::terms } else { text::spaced_terms });
    if terms.is_empty() {
        return Ok(Scores::new());
    }
    graph.rows("SELECT rowid, -rank FROM words(?1)", params![terms], |row| Ok((row.get(0)?, row.get(1)?)))
}

/// Maps `floor` to 0, and the best score to 1, unless that is less than `least_range` above.
fn scaled(ranking: Scores, floor: f64, least_range: f64) -> Scores {
    let range = ranking.first().map_or(0.0, |(_, best)| best - floor).max(least_range);
    ranking.into_iter().map(|(id, score)| (id, (score - floor) / range)).collect()
}

fn weighted(graph: &Graph, mut scores: Scores) -> Result<Scores> {
    let is_bare = "SELECT 1 FROM entities WHERE id = ?1 AND entity_type = ?2 AND properties ->> '$.context' IS NULL";
    for (id, score) in &mut scores {
        if graph.count(is_bare, params![*id, UNTYPED])? > 0 {
            *score *= BARE_NAME_WEIGHT;
        }
    }
    Ok(scores)
}

fn with_neighbours(graph: &Graph, mut scores: Scores) -> Result<Scores> {
    let sql = "SELECT near.id, iif(abs(near.position - hit.position) = 1, ?2, ?3)
        FROM entities hit CROSS JOIN entities near WHERE hit.id = ?1 AND near.id != ?1
        AND near.source = hit.source AND near.position BETWEEN hit.position - 2 AND hit.position + 2";
    for (id, score) in scores.clone() {
        let [next, further] = NEIGHBOUR_SHARES.map(|share| share * score);
        scores.extend(graph.rows(sql, params![id, next, further], |row| Ok((row.get(0)?, row.get(1)?)))?);
    }
    Ok(scores)
}

/// Moves an entity up to [`PLACE_OF_NEAREST`], with the score of that place.
fn promote(ranking: &mut Scores, nearest: i64) {
    if let Some(&(_, score)) = ranking.get(PLACE_OF_NEAREST - 1)
        && ranking[..PLACE_OF_NEAREST].iter().all(|(id, _)| *id != nearest)
    {
        ranking.retain(|(id, _)| *id != nearest);
        ranking.insert(PLACE_OF_NEAREST - 1, (nearest, score));
    }
}

/// Adds up the scores of each entity, and puts the highest first. Among equals, the newer entity comes first.
fn ranked(scores: Scores) -> Scores {
    let mut sums = BTreeMap::<i64, f64>::new();
    for (id, score) in scores {
        *sums.entry(id).or_default() += score;
    }
    let mut ranking: Scores = sums.into_iter().rev().collect();
    ranking.sort_by(|one, other| other.1.total_cmp(&one.1));

    ranking
}

fn relationships(graph: &Graph, entity_id: &str) -> Result<Vec<String>> {
    let newest = |condition: &str| {
        let sql = format!("SELECT properties FROM relationships WHERE {condition} ORDER BY id DESC LIMIT ?2");
        graph.texts(&sql, params![entity_id, MAX_RELATIONSHIPS])
    };
    Ok([newest("source_entity_id = ?1")?, newest("target_entity_id = ?1 AND source_entity_id != ?1")?].concat())
}
