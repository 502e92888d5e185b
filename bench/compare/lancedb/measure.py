"""Writes the benchmark's rows to FOLDER/rows.parquet, measures LanceDB, and prints the queries and the results."""

import json
import statistics
import sys
import time
from pathlib import Path

import lancedb
import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from lancedb.index import FTS, BTree, HnswSq

ROWS, DIMENSIONS, QUERIES, INSERTS = 100_000, 384, 200, 1_000
# Real embeddings lie near a space of few dimensions. Among uniform vectors, no index finds the neighbours.
HIDDEN_DIMENSIONS = 24
WORDS, WORDS_IN_ROW, CATEGORIES = 20_000, 30, 1_000
EFFORTS = [32, 64, 128, 256, 512, 1_024]
WANTED_RECALL = 0.95


def generate():
    random = np.random.default_rng(1)
    vectors = random.normal(size=(ROWS + QUERIES, HIDDEN_DIMENSIONS))
    vectors = vectors @ random.normal(size=(HIDDEN_DIMENSIONS, DIMENSIONS))
    vectors += random.normal(size=vectors.shape)
    vectors = (vectors / np.linalg.norm(vectors, axis=1, keepdims=True)).astype("float32")
    weights = 1 / np.arange(1, WORDS + 1)
    words = random.choice(WORDS, size=(ROWS, WORDS_IN_ROW), p=weights / weights.sum())
    rows = {
        "id": np.arange(ROWS),
        "category": random.integers(CATEGORIES, size=ROWS),
        "text": [" ".join(f"w{word}" for word in row) for row in words],
        "vector": pa.FixedSizeListArray.from_arrays(pa.array(vectors[:ROWS].ravel()), DIMENSIONS),
    }
    queries = [
        {
            "filter": f"category = {random.integers(CATEGORIES)}",
            "text": " ".join(f"w{word}" for word in random.integers(100, 2_000, size=2)),
            "vector": vector.tolist(),
            "nearest": np.argsort(vectors[:ROWS] @ vector)[-10:].tolist(),
        }
        for vector in vectors[ROWS:]
    ]
    return pa.table(rows), queries


def search(queries, build):
    """Returns the median time and the recall of the second of two passes."""
    for _ in range(2):
        times, found = [], 0
        for query in queries:
            start = time.perf_counter()
            rows = build(query).select(["id", "text"]).limit(10).to_arrow()
            times.append((time.perf_counter() - start) * 1_000)
            assert len(rows) == 10
            found += len(set(rows["id"].to_pylist()) & set(query["nearest"]))
    return statistics.median(times), found / 10 / len(queries)


def search_vectors(table, queries):
    """Returns the results at the lowest effort that reaches the wanted recall."""

    def build(query):
        found = table.search(query["vector"]).ef(effort)
        return found.refine_factor(2) if is_refined else found

    for effort in EFFORTS:
        # The index rounds the vectors, so effort alone may never reach the recall.
        for is_refined in (False, True):
            p50, recall = search(queries, build)
            result = {"vector": p50, "recall": recall, "effort": f"{effort}, refined" if is_refined else effort}
            if recall >= WANTED_RECALL:
                return result
    return result


def insert(database):
    table = database.create_table("log", [{"id": 0, "text": ""}])
    times = []
    for number in range(INSERTS):
        start = time.perf_counter()
        table.add([{"id": number, "text": "x" * 200}])
        times.append((time.perf_counter() - start) * 1_000)
    return statistics.median(times)


def main(folder):
    rows, queries = generate()
    pq.write_table(rows, folder / "rows.parquet", row_group_size=10_000)
    database = lancedb.connect(folder / "lance")
    result = {"version": lancedb.__version__, "queries": queries, "insert": insert(database)}
    start = time.perf_counter()
    table = database.create_table("items", rows)
    table.create_index("category", config=BTree())
    table.create_index("text", config=FTS())
    table.create_index("vector", config=HnswSq(distance_type="l2", num_partitions=1))
    result["import"] = time.perf_counter() - start
    result["filter"], _ = search(queries, lambda query: table.search().where(query["filter"]))
    result["text"], _ = search(queries, lambda query: table.search(query["text"], query_type="fts"))
    result.update(search_vectors(table, queries))
    json.dump(result, sys.stdout)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
