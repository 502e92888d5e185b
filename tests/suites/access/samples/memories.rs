//! Sample requests of `MemoryService`.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1::*;

use super::{Sample, sample};

const NO_READING: &[&str] = &["tables", "sql", "memory=other"];
const NO_WRITING: &[&str] = &["tables", "sql", "memory.read=*"];

pub async fn samples(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let name = &format!("{room}/memories/facts");
    client.call(request!(CreateMemoryRequest { name: name })).await?;
    let spool = client.write_spool(request!(WriteSpoolRequest { parent: room, data: "<html>a" })).await?.spool;
    let source = request!(MemorySource { text: "a" });
    Ok(vec![
        sample(request!(CreateMemoryRequest { name: format!("{name}-2") })).refused_with(NO_WRITING),
        sample(request!(GetMemoryRequest { name: name })).refused_with(NO_READING),
        sample(request!(ListMemoriesRequest { parent: room })).refused_with(&["tables", "sql"]),
        sample(request!(DeleteMemoryRequest { name: name })).refused_with(NO_WRITING),
        sample(request!(UpsertMemoryRecordsRequest { name: name, records_json: "[]" })).refused_with(NO_WRITING),
        sample(request!(ListMemoryRecordsRequest { name: name })).refused_with(NO_READING),
        sample(request!(DeleteMemoryRecordsRequest { name: name })).refused_with(NO_WRITING),
        sample(request!(IngestMemoryRequest { name: name, sources: [source] })).refused_with(NO_WRITING),
        sample(request!(ExtractMemoryTextRequest { name: name, spool: spool })).refused_with(NO_WRITING),
        sample(request!(ListMemorySourcesRequest { name: name })).refused_with(NO_READING),
        sample(request!(DeleteMemorySourcesRequest { name: name, sources: ["a".to_owned()] })).refused_with(NO_WRITING),
        sample(request!(RecallMemoryRequest { name: name, query: "a" })).refused_with(NO_READING),
        sample(request!(QueryMemoryRequest { name: name, statement: "RETURN 1" })).refused_with(NO_READING),
        sample(request!(OptimizeMemoryRequest { name: name })).refused_with(NO_WRITING),
        sample(request!(ListMissingEmbeddingsRequest { name: name, model: "a" })).refused_with(NO_READING),
        sample(request!(PutMemoryEmbeddingsRequest { name: name, model: "a" })).refused_with(NO_WRITING),
    ])
}
