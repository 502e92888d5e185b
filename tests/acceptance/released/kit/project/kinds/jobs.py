"""Jobs in each state, with their results, progress, steps and streams. The unfinished ones form a pool."""

from collections.abc import Iterator

from ...api import message
from ...expect import differences
from ..client import ROOM, WAIT_SECONDS, Client, Json, decoded, encoded
from ..outside import Outside
from ..readings import Recorder

OTHER_ROOM = "rooms/annex"
# The queue of the unfinished jobs, in both rooms.
POOL = "reports"
KEEP_RESULT = f"{20 * 86400}s"


def value(text: str) -> Json:
    return {"data": encoded(text.encode()), "content_type": "application/json"}


def with_appends(result: str) -> Json:
    """Returns a step in the form that the libraries store if it has appended to a stream."""
    append = {"name": "streams/drafts/1", "data": b"draft", "content_type": "text/plain", "restart": True}
    update = {"result": {"data": result.encode(), "content_type": "application/json"}}
    commit = message("CommitRequest")(writes=[{"append_to_stream": append}, {"update_job": update}])
    return {"data": encoded(commit.SerializeToString()), "content_type": "application/vnd.conclave.step+protobuf"}


def steps() -> dict[str, Json]:
    return {
        "fetch": value('{"rows": 3}'),
        "fetch/größe 2": value("null"),
        "large": value(f'"{"page " * 20_000}"'),
        "draft": with_appends("7"),
    }


class Attempt:
    """One delivery of a job, as a worker without a library holds it."""

    def __init__(self, client: Client, room: str, queue: str, item: int, number: int) -> None:
        self.client = client
        self.room = room
        self.name = f"{room}/jobs/{queue}-{item}"
        self.fence = {"job": f"{queue}-{item}", "attempt": number}
        self.delivery = {"parent": f"{room}/queues/{queue}", "deliveries": [{"item": item, "attempt": number}]}
        self.stream = f"{room}/streams/output/{queue}-{item}"

    def update(self, **fields: object) -> None:
        self.client.rpc("JobService/UpdateJob", name=self.name, attempt=self.fence["attempt"], **fields)

    def append(self, text: str, **fields: object) -> None:
        fields |= {"name": self.stream, "content_type": "text/plain", "writer": self.fence}
        self.client.rpc("StreamService/AppendToStream", data=text.encode(), **fields)

    def nack(self, **fields: object) -> None:
        self.client.rpc("QueueService/NackDeliveries", **self.delivery, **fields)

    def finish(self, result: str) -> None:
        update = {"name": self.name, "attempt": self.fence["attempt"], "result": value(result)}
        writes = [{"update_job": update}, {"ack_deliveries": self.delivery}]
        self.client.rpc("RoomService/Commit", parent=self.room, writes=writes)


def submit(client: Client, room: str, queue: str) -> str:
    item = {"body": b"21", "content_type": "application/json", "keep_result": KEEP_RESULT}
    sent = client.rpc("QueueService/SendItems", parent=f"{room}/queues/{queue}", items=[item])
    return f"{room}/jobs/{queue}-{sent['first_item']}"


def begin(client: Client, room: str, queue: str) -> Attempt:
    """Submits a job, and does half of it."""
    submit(client, room, queue)
    (delivery,) = client.rpc("QueueService/ReceiveItems", parent=f"{room}/queues/{queue}", lease="1800s")["deliveries"]
    attempt = Attempt(client, room, queue, int(delivery["id"]["item"]), delivery["id"]["attempt"])
    for step, result in steps().items() if queue == POOL else [("fetch", value("1"))]:
        attempt.update(step=step, result=result, progress=value('"halfway"'))
    attempt.append("first half, ", restart=True)
    return attempt


def write(client: Recorder) -> Json:
    complete = begin(client, ROOM, "ended")
    complete.finish("42")
    failed = begin(client, ROOM, "ended")
    failed.nack(reject=True, reason="no paper")
    cancelled = begin(client, ROOM, "ended")
    client.rpc("JobService/CancelJob", name=cancelled.name)
    deleted = begin(client, ROOM, "ended")
    client.rpc("JobService/DeleteJob", name=deleted.name)
    for attempt in (complete, failed, cancelled):
        client.read("JobService/GetJob", name=attempt.name).transient().imported()
        client.read("StreamService/ReadStream", name=attempt.stream).imported()
    client.read("JobService/GetJob", "refusal", name=deleted.name).imported()
    client.read("JobService/ListJobs", parent=f"{ROOM}/queues/ended").transient().imported()
    client.read("JobService/GetJob", name=submit(client, ROOM, "untouched")).imported()

    # One worker has failed, and the other has died with its lease.
    waiting = begin(client, ROOM, POOL)
    waiting.nack(reason="out of ink", delay="0s")
    client.read("JobService/GetJob", name=waiting.name).imported()
    client.read("StreamService/ReadStream", name=waiting.stream).imported()
    client.rpc("RoomService/CreateRoom", name=OTHER_ROOM)
    running = begin(client, OTHER_ROOM, POOL)
    client.read("JobService/GetJob", name=running.name).transient()
    for step in (*steps(), "never run"):
        client.read("JobService/GetJobStep", name=waiting.name, step=step).imported()
        client.read("JobService/GetJobStep", name=running.name, step=step)
    for pool in (POOL, "ended.dead"):
        client.read("PoolService/GetPool", name=f"pools/{pool}").ignoring("oldest_age").transient()
    return {}


def use(client: Client, notes: Json, outside: Outside) -> Iterator[str]:
    """Finishes the half-done jobs as a later worker, which runs only the steps that it does not get back."""
    with client.cluster.api(client.key) as api:
        api.timeout = WAIT_SECONDS
        for taken in api.consume("PoolService/ConsumePool", "deliveries", 2, name=f"pools/{POOL}"):
            delivery = taken.delivery.id
            yield from finish(Attempt(client, f"rooms/{taken.room}", POOL, delivery.item, delivery.attempt))


def finish(attempt: Attempt) -> Iterator[str]:
    client = attempt.client
    yield from differences(2, attempt.fence["attempt"], path=f"attempt of {attempt.name}")
    for step, result in steps().items():
        if client.rpc("JobService/GetJobStep", name=attempt.name, step=step).get("result") != result:
            yield f"{attempt.name}: the step `{step}` does not come back as it was kept"
    stale = client.refusal("JobService/UpdateJob", name=attempt.name, attempt=1, progress=value("0"))
    yield from differences("CONDITION_FAILED", stale, path="a write of the first attempt")
    attempt.append("second half")
    attempt.finish('"done"')
    job = client.rpc("JobService/GetJob", name=attempt.name)["job"]
    yield from differences({"state": "JOB_STATE_COMPLETE", "result": value('"done"')}, job, path=attempt.name)
    read = client.rpc("StreamService/ReadStream", name=attempt.stream)
    found = [decoded(read["piece"]["data"]), read["stream"]["state"]]
    yield from differences(["first half, second half", "STREAM_STATE_COMPLETE"], found, path=attempt.stream)
