"""An OpenID provider on loopback, at which ada@example.org is signed in."""

import base64
import hashlib
import json
import subprocess
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

PERSON = "ada@example.org"
KEY = subprocess.check_output(["openssl", "genpkey", "-algorithm", "ed25519"])


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def token():
    claims = {"iss": ISSUER, "aud": "site", "sub": PERSON, "exp": int(time.time()) + 600}
    text = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "EdDSA"}, claims))
    with tempfile.NamedTemporaryFile(buffering=0) as file:
        file.write(text.encode())
        command = ["openssl", "pkeyutl", "-sign", "-rawin", "-inkey", "/dev/stdin", "-in", file.name]
        return f"{text}.{encode(subprocess.check_output(command, input=KEY))}"


def settings():
    """The person's own token opens only a room that no test has."""
    public = subprocess.check_output(["openssl", "pkey", "-pubout", "-outform", "DER"], input=KEY)[-32:]
    jwks = json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": encode(public)}]})
    rule = {"scopes": ["rooms.read"], "room": "lobby"}
    site = {"issuer": ISSUER, "audience": "site", "client_id": "site"}
    return site | {"jwks": jwks, "participant_prefix": "-", "rules": [rule]}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer({"issuer": ISSUER, "authorization_endpoint": f"{ISSUER}/ask", "token_endpoint": f"{ISSUER}/token"})

    def do_POST(self):
        """The code of a sign-in is its challenge."""
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        is_proven = encode(hashlib.sha256(form["code_verifier"].encode()).digest()) == form["code"]
        self.answer({"id_token": token()} if is_proven else {})

    def answer(self, body):
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(body).encode())


SERVER = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
ISSUER = f"http://127.0.0.1:{SERVER.server_port}"
threading.Thread(target=SERVER.serve_forever, daemon=True).start()
