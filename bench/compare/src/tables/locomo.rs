//! Measures the share of a question's evidence that is among the first ten results, without a model.

use std::time::Instant;

use anyhow::Result;
use conclave_bench::ratio::median;
use conclave_bench::report::{Row, Target};
use conclave_proto::v1;
use serde_json::Value;

use super::{ROOM, items, start_cluster, start_server, text};

pub async fn measure(conversations: &Value) -> Result<Vec<Row>> {
    let (bench, client) = Box::pin(start_cluster()).await?;
    let _server = start_server(&bench).await?;
    let (mut shares, mut times_ms) = (0.0, Vec::new());
    for (number, conversation) in items(conversations).iter().enumerate() {
        let name = format!("{ROOM}/memories/{number}");
        client.call(v1::CreateMemoryRequest { name: name.clone(), ..Default::default() }).await?;
        let sources = items(&conversation["turns"]).iter().map(source).collect();
        client.call(v1::IngestMemoryRequest { name: name.clone(), sources, ..Default::default() }).await?;
        for question in items(&conversation["questions"]) {
            let request = v1::RecallMemoryRequest {
                name: name.clone(),
                query: text(&question["text"]),
                limit: 10,
                ..Default::default()
            };
            let started = Instant::now();
            let matches = client.call(request).await?.matches;
            times_ms.push(started.elapsed().as_secs_f64() * 1e3);
            let mut turns = Vec::new();
            for found in matches {
                turns.push(serde_json::from_str::<Value>(&found.entity_json)?["metadata"]["turn"].clone());
            }
            let evidence = items(&question["evidence"]);
            shares += evidence.iter().filter(|turn| turns.contains(*turn)).count() as f64 / evidence.len() as f64;
        }
    }
    let config = format!("LoCoMo, {} questions", times_ms.len());
    let recall = Row::new("memory: evidence recall@10", &config, 100.0 * shares / times_ms.len() as f64, "%");
    Ok(vec![recall.target(Target::AtLeast(68.0)), Row::new("memory: p50", &config, median(times_ms), "ms")])
}

fn source(turn: &Value) -> v1::MemorySource {
    let metadata = [("turn".to_owned(), text(&turn["id"]))].into();
    v1::MemorySource { source: text(&turn["session"]), text: text(&turn["text"]), metadata, ..Default::default() }
}
