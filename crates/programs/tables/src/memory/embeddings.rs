//! Stores one vector for each entity with the name of its model, and compares a query with all of them.

use conclave_proto::v1;
use rusqlite::params;

use super::graph::{Graph, searchable};
use super::recall::Scores;
use super::{check_key, open};
use crate::{Error, Result, Store};

/// A batch of the largest vectors and texts fits into one request.
const BATCH: i64 = 64;
const MAX_DIMENSIONS: usize = 8_192;
const MAX_TEXT_BYTES: usize = 2_000;

pub fn list_missing(
    store: &mut Store,
    request: v1::ListMissingEmbeddingsRequest,
) -> Result<v1::ListMissingEmbeddingsResponse> {
    check_key("model", &request.model)?;
    let graph = open(store, &request.name)?;
    // Two ranges use the index, and `!=` would not.
    let sql = "SELECT entity_id FROM entities WHERE id IN (
        SELECT id FROM embeddings WHERE model < ?1 UNION ALL SELECT id FROM embeddings WHERE model > ?1 LIMIT ?2)";
    let mut embeddings = Vec::new();
    for entity_id in graph.texts(sql, params![request.model, BATCH])? {
        embeddings.push(v1::MemoryEmbedding { text: text_of(&graph, &entity_id)?, entity_id, vector: Vec::new() });
    }
    Ok(v1::ListMissingEmbeddingsResponse { embeddings })
}

pub fn put(store: &mut Store, request: v1::PutMemoryEmbeddingsRequest) -> Result<v1::PutMemoryEmbeddingsResponse> {
    check_key("model", &request.model)?;
    let graph = open(store, &request.name)?;
    let mut embedded_count = 0;
    for embedding in &request.embeddings {
        let bytes: Vec<u8> = normalized(&embedding.vector)?.into_iter().flat_map(f32::to_le_bytes).collect();
        if text_of(&graph, &embedding.entity_id)? == embedding.text {
            let id = graph.row_id(&embedding.entity_id)?;
            let sql = "UPDATE embeddings SET model = ?1, vector = ?2 WHERE id = ?3";
            embedded_count += graph.execute(sql, params![request.model, bytes, id])?;
        }
    }
    Ok(v1::PutMemoryEmbeddingsResponse { embedded_count })
}

/// Returns the positive cosines between `vector` and the stored vectors of the same model and length.
pub fn similarities(graph: &Graph, model: &str, vector: &[f32]) -> Result<Scores> {
    check_key("model", model)?;
    let vector = normalized(vector)?;
    let sql = "SELECT id, vector FROM embeddings WHERE model = ?1 AND length(vector) = 4 * ?2";
    let mut scores: Scores = graph.rows(sql, params![model, vector.len() as i64], |row| {
        let (stored, _) = row.get_ref(1)?.as_blob().unwrap_or_default().as_chunks::<4>();
        let cosine: f32 = stored.iter().zip(&vector).map(|(bytes, number)| f32::from_le_bytes(*bytes) * number).sum();
        Ok((row.get(0)?, f64::from(cosine)))
    })?;
    scores.retain(|(_, cosine)| *cosine > 0.0);
    Ok(scores)
}

fn text_of(graph: &Graph, entity_id: &str) -> Result<String> {
    let text = searchable(&graph.entity(entity_id)?);
    Ok(text[..text.floor_char_boundary(MAX_TEXT_BYTES)].to_owned())
}

fn normalized(vector: &[f32]) -> Result<Vec<f32>> {
    let length = vector.iter().map(|number| number * number).sum::<f32>().sqrt();
    if !(1..=MAX_DIMENSIONS).contains(&vector.len()) || !length.is_finite() {
        return Err(Error::invalid("vector", format!("must have 1 to {MAX_DIMENSIONS} finite numbers")));
    }
    Ok(vector.iter().map(|number| if length > 0.0 { number / length } else { 0.0 }).collect())
}
