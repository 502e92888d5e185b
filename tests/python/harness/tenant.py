"""A cluster with every role, and projects in it that call the HTTP API."""

import base64
import json
import smtplib
import uuid
from typing import Any

from .cluster import Cluster
from .node import free_address
from .outside import Outside
from .relay import Relay
from .sockets import Socket
from .waiting import until


class Platform:
    def __init__(self, cluster: Cluster, *, has_relay: bool = False) -> None:
        self.outside = Outside()
        self.relay = Relay()
        self.smtp = free_address()
        settings = {"OUTGOING_ALLOW": "127.0.0.1", "ROUTE_DOMAINS": "*.localhost", "MAIL_DOMAINS": "rooms.test"}
        for provider in ("OPENAI", "ANTHROPIC"):
            settings |= {f"{provider}_URL": self.outside.url, f"{provider}_KEY": "dummy"}
        cluster.sh.variables |= {f"CONCLAVE_GATEWAY_{name}": value for name, value in settings.items()}
        if has_relay:
            cluster.sh.variables["CONCLAVE_GATEWAY_MAIL_RELAY"] = self.relay.url
        cluster.start()
        self.gateway = cluster.add_gateway(f"--smtp-listen {self.smtp}")
        cluster.sh.variables["CONCLAVE_ADDRESS"] = f"http://{self.gateway.address}"
        self.worker = cluster.add_worker()
        cluster.add_table_server()
        self.cluster = cluster
        self.sh = cluster.sh


class Tenant:
    """A project with a key and the room `lab`. Calling it makes a request that must succeed, such as `GET rooms/lab`."""

    def __init__(self, platform: Platform, name: str = "") -> None:
        self.platform = platform
        self.name = name or f"tenant-{uuid.uuid4().hex[:8]}"
        self.path = f"projects/{self.name}"
        self.rest = f"/meshagent/accounts/projects/{self.name}"
        platform.sh(f"conclave projects create {self.name}")
        self.key = platform.sh(f"conclave keys create --project {self.name} --format meshagent")
        self("POST rooms/lab")

    def __call__(self, request: str, body: object = None, credential: str = "") -> Any:
        status, answer = self.fetch(credential or self.key, request, body)
        assert status in (200, 201), f"{request}: {status} {answer!r}"
        return json.loads(answer)

    def fetch(self, credential: str, request: str, body: object = None, **headers: str) -> tuple[int, bytes]:
        method, path = request.split(" ")
        path = path if path.startswith("/") else f"/v1/{path}"
        return self.platform.gateway.fetch(path, credential, method, body, content_type="application/json", **headers)

    def status(self, credential: str, request: str, body: object = None, **headers: str) -> int:
        return self.fetch(credential, request, body, **headers)[0]

    def token(self, *scopes: str, name: str = "ada", room: str = "lab") -> str:
        return str(self(f"POST {self.path}/tokens", {"participant": name, "room": room, "scopes": scopes})["token"])

    def run(self, command: str) -> Any:
        return self.platform.sh.json(f"conclave {command}", CONCLAVE_TOKEN=self.key)

    def operate(self, command: str) -> Any:
        """Runs a command of the operator for this project."""
        return self.platform.sh.json(f"conclave {command} --project {self.name}")

    def limit(self, flags: str) -> None:
        """Sets a quota, and waits until every running gateway has it."""
        self.operate(f"quota set {flags}")
        key = self(f"POST {self.path}/apiKeys", {})["key"]
        running = [gateway for gateway in self.platform.cluster.gateways if gateway.process.poll() is None]
        until("the quota", lambda: all(gateway.fetch(f"/v1/{self.path}/usage", key)[0] == 200 for gateway in running))

    def take(self, queue: str = "jobs") -> list[Any]:
        """Empties a queue, and returns its items with their bodies as bytes."""
        items = self(f"POST rooms/lab/queues/{queue}:receive", {"take": True, "maxItems": 128})["deliveries"]
        return [item | {"body": base64.b64decode(item["body"])} for item in items]

    def mailbox(self, name: str = "help", **settings: object) -> str:
        address = f"{name}.{self.name}@rooms.test"
        self("POST rooms/lab/mailboxes", {"address": address, "queue": "jobs", "public": True, **settings})
        return address

    def mail(self, sender: str, to: list[str], content: bytes, password: str = "") -> None:
        with smtplib.SMTP(self.platform.smtp, local_hostname="client.test") as client:
            if password:
                client.login("user", password)
            client.sendmail(sender, to, content, ["SMTPUTF8"])

    def meshagent_token(self, **api: object) -> str:
        grants = {"name": "agent", "room_name": "lab", "api": api}
        return str(self(f"POST {self.rest}/participant-tokens", grants)["token"])

    def join(self, token: str) -> Socket:
        return Socket(self.platform.gateway.address, f"/meshagent/rooms/lab?v=0.56.0&token={token}")

    def deploy(self, parent: str = "rooms/lab", room: str = "lab", **grant: object) -> str:
        """Deploys the external service `courier` with a published port, and returns the token that it gets."""
        outside, path = self.platform.outside, f"/{uuid.uuid4()}"
        endpoint = {"path": path, "meshagent": {"identity": "courier", **grant}}
        port = {"num": 80, "published": True, "endpoints": [endpoint]}
        spec = json.dumps({"metadata": {"name": "courier"}, "external": {"url": outside.url}, "ports": [port]})
        gateway_url = f"http://{self.platform.gateway.address}"
        self(f"POST {parent}/services", {"source": {"text": spec}, "gatewayUrl": gateway_url, "replace": True})
        self(f"POST rooms/{room}/services/courier:wake", {})
        return str(json.loads(until("the call", lambda: outside.bodies.get(path))[-1])["data"]["token"])
