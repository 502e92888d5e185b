"""A client of one project whose requests and answers are JSON, so that `expected.json` can hold them."""

import base64
import json
from collections.abc import Callable
from typing import Any

from google.protobuf import json_format

from ..api import Refused
from ..cluster import Cluster, eventually
from ..mesh import Mesh
from .meshagent_socket import connected

Json = dict[str, Any]

PROJECT = "atelier"
PARENT = f"projects/{PROJECT}"
# Most data is in this room.
ROOM = "rooms/lab"
WAIT_SECONDS = 90


class Client:
    """Acts with an API key of the project, unless a request names another credential."""

    def __init__(self, cluster: Cluster, key: str) -> None:
        self.cluster = cluster
        self.key = key

    def rpc(self, method: str, credential: str | None = None, **fields: Any) -> Json:
        """Calls a gRPC method. The answer includes the fields that have their default values."""
        with self.cluster.api(credential or self.key) as api:
            api.timeout = WAIT_SECONDS
            _, request_type, _ = api.path(method)
            request = json_format.Parse(json.dumps(fields, default=encoded), request_type())
            answer = api.call(method, **{field.name: value for field, value in request.ListFields()})
        return json_format.MessageToDict(
            answer, preserving_proto_field_name=True, always_print_fields_with_no_presence=True
        )

    def refusal(self, method: str, **fields: Any) -> str:
        """Returns the reason for which the cluster refuses a call that must fail."""
        try:
            self.rpc(method, **fields)
        except Refused as refused:
            return refused.reason
        raise ValueError(f"{method} was allowed")

    def http(
        self, line: str, body: Any = None, credential: str | None = None, headers: Json | None = None, status: int = 0
    ) -> Any:
        """Sends a request such as `GET /path`, and returns the body of the answer.

        The answer must have `status`, or else be a success. An empty credential sends none.
        """
        method, path = line.split()
        sender = Mesh(self.cluster.address, self.key if credential is None else credential)
        answer = sender.request(method, path, body, headers)
        if answer.status not in ([status] if status else range(200, 300)):
            raise ValueError(f"{line:.80}: status {answer.status}: {answer.body!r:.200}")
        return answer.body

    def tool(self, tool: str, credential: str, **arguments: Any) -> Json:
        """Calls a MeshAgent tool, such as `sync.describe`, in the main room."""
        with connected(self.cluster.address, ROOM, credential) as socket:
            return socket.invoke(tool, arguments)

    def items(self, queue: str, room: str = ROOM) -> list[Json]:
        """Returns the content of a queue's ready items, with their bodies as text."""
        items = self.rpc("QueueService/ListItems", parent=f"{room}/queues/{queue}")["items"]
        return [{**item["content"], "body": decoded(item["content"]["body"])} for item in items]

    def command(self, *arguments: Any) -> str:
        """Runs a client command, which must succeed, and returns its output."""
        done = self.cluster.client(self.key, *arguments)
        if done.returncode != 0:
            raise ValueError(f"conclave {arguments[0]} {arguments[1]}: {done.stderr.strip()}")
        return done.stdout

    def create_token(self, participant: str, **fields: Any) -> Json:
        return self.rpc("ProjectService/CreateToken", parent=PARENT, participant=participant, ttl="86400s", **fields)

    def create_project(self, project: str) -> "Client":
        """Returns a client of the new project. This client needs an operator key."""
        self.rpc("ProjectService/CreateProject", name=f"projects/{project}")
        key = self.rpc("ProjectService/CreateApiKey", parent=f"projects/{project}")["key"]
        return Client(self.cluster, self.cluster.accepted(key))


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def decoded(text: str) -> str:
    return base64.b64decode(text).decode()


def wait_for(subject: str, attempt: Callable[[], Any]) -> Any:
    """Returns the first true result of `attempt`."""
    if found := eventually(attempt, WAIT_SECONDS):
        return found
    raise TimeoutError(f"waited {WAIT_SECONDS} s for {subject}")
