"""Tests `conclave room memory`, with a scripted model provider."""

import json
import os
import threading
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import urlsplit

from commands import Refused, column, command, room, run, token

FINDINGS = {
    "description": "a red lighthouse",
    "entities": [{"name": "Ada", "type": "PERSON"}, {"name": None}],
    "facts": [{"source": "Ada", "type": "lives in", "target": "Oslo"}],
}


class Provider(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/v1/embeddings":
            vectors = [[1, 0] if text in ("kitten", "cat") else [0, 1] for text in request["input"]]
            answer = {"data": [{"index": index, "embedding": vector} for index, vector in enumerate(vectors)][::-1]}
        else:
            self.server.prompts.append(request)
            answer = {"choices": [{"message": {"content": f"```json\n{json.dumps(FINDINGS)}\n```"}}]}
        self.send_response(self.server.status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())


class Memories(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        address = urlsplit(os.environ["PROVIDER"])
        cls.provider = HTTPServer((address.hostname, address.port), Provider)
        threading.Thread(target=cls.provider.serve_forever, daemon=True).start()

    def setUp(self):
        self.provider.status, self.provider.prompts = 200, []
        room("memory create lab m --replace")

    def test_records_are_imported_exported_and_forgotten(self):
        room("memory import lab m -", '{"entity_id": "a", "name": "Ada"}\n{"entity_id": "b", "name": "Bob"}')
        room("memory import lab m - --dataset RELATIONSHIP", '[{"source_entity_id": "a", "target_entity_id": "b"}]')
        self.assertEqual(column("records", "memory get lab m"), [2, 1])
        room("memory create lab copy")
        self.assertEqual(room("memory import lab copy -", run(command("memory export lab m")))["records"], 3)
        self.assertEqual(column("records", "memory get lab copy"), [2, 1])
        room("memory delete lab copy")
        self.assertEqual(room("memory forget lab m --relationship a '' b")["relationships"], 1)
        room("memory forget lab m --entity a")
        self.assertEqual(room("memory export lab m")["name"], "Bob")
        self.assertEqual(column("name", "memory list lab"), ["m"])
        room("memory delete lab m")
        with self.assertRaisesRegex(Refused, "does not exist"):
            room("memory ingest lab m --text x --extract")
        self.assertEqual(self.provider.prompts, [])

    def test_model_describes_an_image_and_adds_facts(self):
        Path("a.png").write_bytes(b"\x89PNG\r\n\x1a\n")
        for flags in ("", "--extract --model costly"):
            with self.assertRaisesRegex(Refused, "openai_memory_models"):
                room(f"memory ingest lab m --image a.png {flags}")
        room("memory ingest lab m --image a.png --extract")
        [prompt] = self.provider.prompts
        self.assertEqual(prompt["model"], "small")
        self.assertIn("data:image/png;base64,iVBOR", json.dumps(prompt))
        self.assertEqual(room("memory recall lab m lighthouse")[0]["context"], "a red lighthouse")
        homes = column("c.name", "memory query lab m 'MATCH (:PERSON)-[:LIVES_IN]->(c) RETURN c.name'")
        self.assertEqual(homes, ["Oslo"])

    def test_memory_works_while_the_provider_fails_and_then_catches_up(self):
        self.provider.status = 503
        room("memory ingest lab m --file -", "kitten\n\ntractor")
        self.assertEqual(column("name", "memory recall lab m kitten --limit 1"), ["kitten"])
        with self.assertRaisesRegex(Refused, "503"):
            room("memory ingest lab m --text lost --extract")
        self.provider.status = 200
        self.assertEqual(room("memory optimize lab m")["embedded"], 2)
        self.assertEqual(column("name", "memory recall lab m cat"), ["kitten"])

    def test_files_and_tables_need_the_permission_to_read_them(self):
        Path("a.txt").write_text("tides follow the moon", encoding="utf-16")
        run(command("files put lab a.txt notes/a.txt"))
        room("table import lab ships - --format csv", "ship\nfram\nmaud\n")
        narrow = token("--room", "lab", "--scope", "memory")
        for flags, count, word in [("--room-file notes", 1, "tides"), ("--table ships", 2, "maud")]:
            with self.assertRaisesRegex(Refused, "SCOPE_MISSING"):
                room(f"memory ingest lab m {flags}", credential=narrow)
            self.assertEqual(room(f"memory ingest lab m {flags}")["sources"], count)
            self.assertIn(word, room(f"memory recall lab m {word}")[0]["context"])
