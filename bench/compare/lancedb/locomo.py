"""Prints LoCoMo's conversations and questions as JSON. Its licence forbids shipping it, so each run fetches it."""

import hashlib
import io
import json
import os
import re
import sys
import urllib.request
import zipfile
from pathlib import Path

COMMIT = "e76cdff4a04fce19090596d49862fe87a5c15aaa"
URL = f"https://raw.githubusercontent.com/snap-research/locomo/{COMMIT}/data/locomo10.zip"
SHA256 = "5c342973da4b45c12583c9fc7594d6410880f5aba2c491a0db09db262c906fb5"
# The conversations do not answer the questions of this category.
ADVERSARIAL = 5


def fetch():
    if path := os.environ.get("CONCLAVE_LOCOMO"):
        return Path(path).read_bytes()
    try:
        with urllib.request.urlopen(URL, timeout=60) as response:
            return response.read()
    except OSError as error:
        sys.exit(f"cannot fetch {URL}: {error}; name a copy in CONCLAVE_LOCOMO")


def convert(conversation):
    turns = [
        {"id": turn["dia_id"], "session": key, "text": f"{turn['speaker']}: {turn['text']}"}
        for key, session in conversation.items()
        if re.fullmatch(r"session_\d+", key)
        for turn in session
    ]
    known = {turn["id"] for turn in turns}
    questions = []
    for question in conversation["qa"]:
        evidence = known.intersection(re.findall(r"D\d+:\d+", " ".join(question.get("evidence", []))))
        if evidence and question["category"] != ADVERSARIAL:
            questions.append({"text": question["question"], "evidence": sorted(evidence)})
    return {"turns": turns, "questions": questions}


def main():
    data = fetch()
    if hashlib.sha256(data).hexdigest() != SHA256:
        sys.exit(f"the archive differs from {URL}")
    with zipfile.ZipFile(io.BytesIO(data)) as archive:
        names = sorted(name for name in archive.namelist() if name.endswith(".json"))
        json.dump([convert(json.loads(archive.read(name))) for name in names], sys.stdout)


if __name__ == "__main__":
    main()
