//! Repeats on Conclave what `measure.py` has done on LanceDB, with the same rows and queries.

use std::fs::File;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use conclave_bench::ratio::median;
use conclave_bench::report::{Row, Target};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_proto::v1::table_index::Kind;
use conclave_workload::patience::eventually;
use serde_json::{Value, json};

use super::{ROOM, items, start_cluster, start_server, text};

const TABLE: &str = "rooms/bench/tables/items";
const CONFIG: &str = "100,000 rows, 384 numbers";
const INSERTS: u32 = 1_000;
/// Each system is timed at the first of these efforts that reaches the wanted recall.
const EFFORTS: [u32; 6] = [32, 64, 128, 256, 512, 1_024];
const WANTED_RECALL: f64 = 0.95;

#[derive(Clone, Copy)]
enum Search {
    Filter,
    Text,
    Vector { effort: u32 },
}

pub async fn compare(theirs: &Value, folder: &Path) -> Result<Vec<Row>> {
    let (bench, client) = Box::pin(start_cluster()).await?;
    let server = start_server(&bench).await?;
    let queries = items(&theirs["queries"]);
    let first = queries.first().context("there are no queries")?;
    let mut rows = beside(theirs, "insert", "one row of 200 B", insert(&client).await?, 1.0)?;
    let import_seconds = theirs["import"].as_f64().context("LanceDB has no time for the import")?;
    rows.push(of_lancedb(Row::new("import and index", CONFIG, import_seconds, "s"), theirs));
    rows.extend(Box::pin(load(&client, folder)).await?);
    for (work, kind) in [("filter", Search::Filter), ("text", Search::Text)] {
        rows.extend(beside(theirs, work, CONFIG, search(&client, queries, kind).await?.0, 2.0)?);
    }
    rows.extend(Box::pin(compare_vectors(&client, theirs)).await?);

    drop(server);
    let _successor = start_server(&bench).await?;
    // A list loads no table. It only waits until the new server has taken the room over.
    let list = v1::ListTablesRequest { parent: ROOM.into(), ..Default::default() };
    eventually("the takeover", || async { Ok(client.call(list.clone()).await?) }).await?;
    for (work, kind) in
        [("open on another process", Search::Filter), ("first vector search", Search::Vector { effort: 0 })]
    {
        let started = Instant::now();
        client.call(request(first, kind)?).await?;
        rows.push(Row::new(work, CONFIG, started.elapsed().as_secs_f64(), "s"));
    }
    Ok(rows)
}

async fn insert(client: &Client) -> Result<f64> {
    let name = format!("{ROOM}/tables/log");
    let row = |id: u32| {
        Some(v1::TableData {
            data: json!({"id": id, "text": "x".repeat(200)}).to_string().into(),
            ..Default::default()
        })
    };
    client.call(v1::CreateTableRequest { name: name.clone(), rows: row(0), ..Default::default() }).await?;
    let mut times_ms = Vec::new();
    for id in 0..INSERTS {
        let started = Instant::now();
        client.call(v1::InsertTableRowsRequest { name: name.clone(), rows: row(id), ..Default::default() }).await?;
        times_ms.push(started.elapsed().as_secs_f64() * 1e3);
    }
    Ok(median(times_ms))
}

async fn load(client: &Client, folder: &Path) -> Result<[Row; 2]> {
    let started = Instant::now();
    let mut file = File::open(folder.join("rows.parquet"))?;
    let spool = client.write_spool_from(ROOM, &mut file).await?;
    let rows = Some(v1::TableData { format: "parquet".into(), spool, ..Default::default() });
    client.call(v1::CreateTableRequest { name: TABLE.into(), rows, ..Default::default() }).await?;
    for (column, kind) in [("category", Kind::Scalar), ("text", Kind::Text), ("vector", Kind::Vector)] {
        let index = Some(v1::TableIndex { column: column.into(), kind: kind.into(), ..Default::default() });
        client.call(v1::CreateTableIndexRequest { name: TABLE.into(), index, ..Default::default() }).await?;
    }
    let loading = Row::new("import and index", CONFIG, started.elapsed().as_secs_f64(), "s");
    let table = client.call(v1::GetTableRequest { name: TABLE.into(), ..Default::default() }).await?.table;
    Ok([loading, Row::new("size", CONFIG, (table.unwrap_or_default().size_bytes >> 20) as f64, "MiB")])
}

async fn compare_vectors(client: &Client, theirs: &Value) -> Result<Vec<Row>> {
    let recall_row = |recall: f64, effort: &Value| {
        Row::new("vector: recall@10", CONFIG, 100.0 * recall, "%").detail(format!("effort {effort}"))
    };
    let mut rows = Vec::new();
    for effort in EFFORTS {
        let (p50_ms, recall) = search(client, items(&theirs["queries"]), Search::Vector { effort }).await?;
        rows = beside(theirs, "vector", CONFIG, p50_ms, 2.0)?;
        rows.push(recall_row(recall, &json!(effort)).target(Target::AtLeast(100.0 * WANTED_RECALL)));
        if recall >= WANTED_RECALL {
            break;
        }
    }
    let recall = theirs["recall"].as_f64().context("LanceDB has no recall")?;
    rows.push(of_lancedb(recall_row(recall, &theirs["effort"]), theirs));
    Ok(rows)
}

/// Returns the median time in milliseconds and the recall of the second of two passes.
async fn search(client: &Client, queries: &[Value], kind: Search) -> Result<(f64, f64)> {
    for query in queries {
        client.call(request(query, kind)?).await?;
    }
    let (mut times_ms, mut found) = (Vec::new(), 0_u32);
    for query in queries {
        let (request, started) = (request(query, kind)?, Instant::now());
        let rows = client.call(request).await?.rows.unwrap_or_default();
        times_ms.push(started.elapsed().as_secs_f64() * 1e3);
        ensure!(rows.row_count == 10, "a search returned {} rows", rows.row_count);
        for row in serde_json::Deserializer::from_slice(&rows.data).into_iter::<Value>() {
            found += u32::from(items(&query["nearest"]).contains(&row?["id"]));
        }
    }
    Ok((median(times_ms), f64::from(found) / 10.0 / queries.len() as f64))
}

fn request(query: &Value, kind: Search) -> Result<v1::SearchTableRequest> {
    let columns = vec!["id".to_owned(), "text".to_owned()];
    let base = v1::SearchTableRequest { name: TABLE.into(), columns, limit: Some(10), ..Default::default() };
    Ok(match kind {
        Search::Filter => v1::SearchTableRequest { filter: text(&query["filter"]), ..base },
        Search::Text => v1::SearchTableRequest { text: text(&query["text"]), ..base },
        Search::Vector { effort } => {
            v1::SearchTableRequest { vector: serde_json::from_value(query["vector"].clone())?, effort, ..base }
        }
    })
}

/// Returns the times of both systems, and their ratio.
fn beside(theirs: &Value, work: &str, config: &str, ours_ms: f64, max_ratio: f64) -> Result<Vec<Row>> {
    let theirs_ms = theirs[work].as_f64().with_context(|| format!("LanceDB has no time for {work}"))?;
    let time = |p50_ms: f64| Row::new(&format!("{work}: p50"), config, p50_ms, "ms");
    let ratio = Row::new(&format!("{work}: p50, ours to theirs"), config, ours_ms / theirs_ms, "x");
    Ok(vec![time(ours_ms), of_lancedb(time(theirs_ms), theirs), ratio.target(Target::AtMost(max_ratio))])
}

fn of_lancedb(row: Row, theirs: &Value) -> Row {
    row.of("lancedb", &text(&theirs["version"]), "default")
}
