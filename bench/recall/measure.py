"""Measures a memory's recall@10 by words, by vectors and by both. See "Tables" in ../README.md.

Usage: measure.py FOLDER, with CONCLAVE_ADDRESS and CONCLAVE_TOKEN of a cluster that has no embedding model.
The folder has one JSON file for each conversation of LoCoMo or REALTALK.
"""

import functools
import importlib
import json
import os
import re
import statistics
import sys
import urllib.request
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

MODEL = "Xenova/all-MiniLM-L6-v2"
MAX_TOKENS = 256
#: The conversations do not answer the questions of this category.
ADVERSARIAL = 5
ROOM = f"recall-{uuid.uuid4().hex}"


@functools.cache
def load_model() -> tuple[Any, Any]:
    hub, runtime, tokenizers = map(importlib.import_module, ["huggingface_hub", "onnxruntime", "tokenizers"])
    options = runtime.SessionOptions()
    options.intra_op_num_threads = 1
    tokenizer = tokenizers.Tokenizer.from_file(hub.hf_hub_download(MODEL, "tokenizer.json")).compile()
    return tokenizer, runtime.InferenceSession(hub.hf_hub_download(MODEL, "onnx/model.onnx"), options)


def embed(text: str) -> list[float]:
    tokenizer, session = load_model()
    # The tokenizer pads with 0.
    ids = [int(token) for token in tokenizer.encode(text).ids if token][:MAX_TOKENS]
    inputs = {"input_ids": [ids], "attention_mask": [[1] * len(ids)], "token_type_ids": [[0] * len(ids)]}
    return [float(number) for number in session.run(None, inputs)[0][0].mean(axis=0)]


def call(path: str, method: str = "POST", **body: object) -> Any:
    url = f"http://{os.environ['CONCLAVE_ADDRESS'].removeprefix('http://')}/v1/rooms/{ROOM}{path}"
    headers = {"Authorization": f"Bearer {os.environ['CONCLAVE_TOKEN']}", "Content-Type": "application/json"}
    request = urllib.request.Request(url, json.dumps(body).encode() if body else None, headers, method=method)
    with urllib.request.urlopen(request, timeout=600) as response:
        return json.load(response)


def turns(conversation: Any) -> Iterator[dict[str, Any]]:
    for key, session in conversation.items():
        for turn in session if re.fullmatch(r"session_\d+", key) else []:
            text = f"{turn['speaker']}: {turn.get('text', turn.get('clean_text'))}"
            yield {"source": key, "text": text, "metadata": {"turn": turn["dia_id"]}}


def questions(conversation: Any) -> Iterator[tuple[str, set[str]]]:
    known = {turn["metadata"]["turn"] for turn in turns(conversation)}
    for question in conversation["qa"]:
        evidence = known.intersection(re.findall(r"D\d+:\d+", " ".join(question.get("evidence", []))))
        if evidence and question["category"] != ADVERSARIAL:
            yield question["question"], evidence


def remember(conversation: Any) -> None:
    call("/memories/m", "PUT", replace=True)
    call("/memories/m:ingest", sources=list(turns(conversation)))
    while missing := call("/memories/m:listMissingEmbeddings", model=MODEL).get("embeddings"):
        embeddings = [entity | {"vector": embed(entity["text"])} for entity in missing]
        call("/memories/m:putEmbeddings", model=MODEL, embeddings=embeddings)


def main() -> None:
    shares: dict[str, list[float]] = {}
    call("")
    for path in sorted(Path(sys.argv[1]).glob("*.json")):
        print(path.name, file=sys.stderr)
        conversation = json.loads(path.read_bytes())
        remember(conversation)
        for question, evidence in questions(conversation):
            vector = embed(question)
            for way, query, near in [("words", question, []), ("vectors", "", vector), ("both", question, vector)]:
                found = call("/memories/m:recall", query=query, vector=near, model=MODEL, limit=10)["matches"]
                ids = {json.loads(match["entityJson"]).get("metadata", {}).get("turn") for match in found}
                shares.setdefault(way, []).append(len(evidence & ids) / len(evidence))
    call("", "DELETE")
    for way, values in shares.items():
        print(f"{way}: {statistics.mean(values):.3f} over {len(values)} questions")


if __name__ == "__main__":
    main()
