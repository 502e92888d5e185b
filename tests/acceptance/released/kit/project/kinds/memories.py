"""A memory with entities, relationships, an ingested source, a dataset of its own, and embeddings."""

import json
from collections.abc import Iterator

from ...expect import differences
from ..client import ROOM, Client, Json
from ..outside import Outside
from ..readings import Recorder

MEMORY = f"{ROOM}/memories/facts"
DETAILS = {"confidence": 0.75, "valid_at": "2020-01-02T03:04:05Z", "metadata": {"source": "letter"}}
WRITTEN = "2021-03-04T05:06:07Z"
QUERY = "MATCH (a)-[:KNOWS]->(b) RETURN a.name, b.name ORDER BY a.name"


def upsert(client: Client, dataset: str, record: Json) -> None:
    client.rpc("MemoryService/UpsertMemoryRecords", name=MEMORY, dataset=dataset, records_json=json.dumps([record]))


def relate(client: Client, source: str, target: str) -> None:
    ends = {"source_entity_id": source, "target_entity_id": target}
    upsert(client, "RELATIONSHIP", {**ends, "relationship_type": "KNOWS", "description": "by mail", **DETAILS})


def write(client: Recorder) -> Json:
    client.rpc("MemoryService/CreateMemory", name=MEMORY)
    for name, context in (("Ada", "writes programs"), ("Charles", "builds engines")):
        entity = {"entity_id": name.lower(), "name": name, "entity_type": "PERSON", "context": context}
        upsert(client, "Entity", {**entity, **DETAILS})
    relate(client, "ada", "charles")
    upsert(client, "Errand", {"id": "first", "done": True})
    source = {"source": "diary", "text": "It rained in London.", "metadata": {"page": "4"}, "valid_time": WRITTEN}
    client.rpc("MemoryService/IngestMemory", name=MEMORY, sources=[source])
    embeddings = client.rpc("MemoryService/ListMissingEmbeddings", name=MEMORY, model="tiny")["embeddings"]
    for embedding in embeddings:
        embedding["vector"] = [1, 0] if embedding["entity_id"] == "ada" else [0, 1]
    client.rpc("MemoryService/PutMemoryEmbeddings", name=MEMORY, model="tiny", embeddings=embeddings)

    client.read("MemoryService/GetMemory", name=MEMORY).imported()
    for dataset in ("Entity", "RELATIONSHIP", "Errand"):
        client.read("MemoryService/ListMemoryRecords", name=MEMORY, dataset=dataset).imported()
    client.read("MemoryService/QueryMemory", name=MEMORY, statement=QUERY).imported()
    for question in ({"query": "engine"}, {"query": "unheard", "vector": [1, 0], "model": "tiny"}):
        client.read("MemoryService/RecallMemory", name=MEMORY, limit=1, **question).ignoring("score").imported()
    client.read("MemoryService/ListMemorySources", name=MEMORY).imported()
    only = {"sources": ["diary"], "metadata": {"page": "4"}, "start_time": WRITTEN}
    client.read("MemoryService/RecallMemory", name=MEMORY, query="rained", filter=only).ignoring("score").imported()
    return {"source": "diary"}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    relate(client, "charles", "ada")
    found = client.rpc("MemoryService/QueryMemory", name=MEMORY, statement=QUERY)
    yield from differences(2, len(found["rows_json"]), path="relationships")
    if "source" in notes:
        # The source's passage goes, and so does the name that came only from it.
        forgotten = client.rpc("MemoryService/DeleteMemorySources", name=MEMORY, sources=[notes["source"]])
        yield from differences({"entity_count": "2"}, forgotten, path="forgotten")
