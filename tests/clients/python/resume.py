"""Recovers from the loss of a connection, a host or a gateway: a hand-written implementation of docs/resume.md.

`Cluster.ask` retries a call, and `Cluster.follow` resumes an event stream. A `Session` does both for many concurrent
requests and keeps their order.
"""

import asyncio
import os
import random
import time
from pathlib import Path

import grpc
from google.rpc.error_details_pb2 import ErrorInfo
from google.rpc.status_pb2 import Status

from conclave.v1.session_pb2 import Hello, Ping, Subscribe
from conclave.v1.session_service_pb2 import ClientFrame
from conclave.v1.session_service_pb2_grpc import SessionServiceStub

# Status codes of transient failures. Any other code means the request was rejected, and retrying does not help.
LOST = {
    grpc.StatusCode.UNAVAILABLE,
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.CANCELLED,
    grpc.StatusCode.INTERNAL,
    grpc.StatusCode.UNKNOWN,
}
# Timeouts in seconds. The gateway itself spends up to ten seconds looking for a new leader.
ANSWERED_WITHIN = 12
GIVE_UP_AFTER = int(os.environ.get("CONCLAVE_RETRY_SECONDS", "30"))
PING_AFTER = 15
SILENT_FOR = 45


def reason_of(error: grpc.aio.AioRpcError) -> str:
    """Returns the error's reason as docs/errors.md lists it, or "" if the error does not come from Conclave."""
    for key, value in error.trailing_metadata() or ():
        if key == "grpc-status-details-bin" and isinstance(value, bytes):
            for detail in Status.FromString(value).details:
                info = ErrorInfo()
                if detail.Unpack(info) and info.domain == "conclave":
                    return info.reason
    return ""


def read_pem(variable: str) -> bytes | None:
    """Reads the file that an environment variable names. Returns None if the variable is not set."""
    path = os.environ.get(variable)
    return Path(path).read_bytes() if path else None


class HistoryGap(Exception):
    """The room has deleted events before the reader got them. To skip them, follow again after `resume_after`."""

    def __init__(self, gap):
        super().__init__(f"events between revisions {gap.from_revision} and {gap.to_revision} are lost")
        self.resume_after = gap.to_revision


class Patience:
    """Backoff state for the retries since the cluster last responded."""

    def __init__(self):
        self.restart()

    def restart(self):
        self.pause = 0.05
        self.until = time.monotonic() + GIVE_UP_AFTER

    async def wait(self, error):
        """Waits before the next attempt. Raises the error if it is not transient or the retry deadline has passed."""
        is_lost = isinstance(error, OSError) or error.code() in LOST
        if not is_lost or time.monotonic() > self.until:
            raise error
        # Add jitter, because other clients were disconnected at the same time.
        await asyncio.sleep(self.pause * random.uniform(0.5, 1.5))
        self.pause = min(self.pause * 2, 1)


class Cluster:
    """A connection to a gateway, with a token."""

    def __init__(self, address, token):
        options = [
            # gRPC reconnects automatically, but by default waits up to two minutes between attempts and allows each
            # attempt twenty seconds.
            ("grpc.initial_reconnect_backoff_ms", 100),
            ("grpc.max_reconnect_backoff_ms", 1_000),
            ("grpc.min_reconnect_backoff_ms", 5_000),
            # If a gateway's machine fails, its connections stay open. Keepalive pings detect that, even when idle.
            ("grpc.keepalive_time_ms", 10_000),
            ("grpc.keepalive_timeout_ms", 5_000),
            ("grpc.http2.max_pings_without_data", 0),
        ]
        if address.startswith("https://"):
            # Without a CA file, gRPC trusts the public CAs. Only some gateways ask for a client certificate.
            credentials = grpc.ssl_channel_credentials(
                read_pem("CONCLAVE_TLS_CA"), read_pem("CONCLAVE_TLS_KEY"), read_pem("CONCLAVE_TLS_CERT")
            )
            self.channel = grpc.aio.secure_channel(address.removeprefix("https://"), credentials, options)
        else:
            self.channel = grpc.aio.insecure_channel(address.removeprefix("http://"), options)
        self.metadata = [("authorization", f"Bearer {token}")]

    async def ask(self, method, request):
        """Retries a call until it is answered. The cluster deduplicates retried writes by their `request_id`."""
        patience = Patience()
        while True:
            try:
                return await method(request, metadata=self.metadata, timeout=ANSWERED_WITHIN)
            except grpc.aio.AioRpcError as error:
                await patience.wait(error)

    async def follow(self, method, request):
        """Yields the events after `request.after_revision`, each once and in order, or raises `HistoryGap`."""
        patience = Patience()
        while True:
            try:
                async for element in method(request, metadata=self.metadata):
                    patience.restart()
                    if element.HasField("gap"):
                        raise HistoryGap(element.gap)
                    for event in element.event_batch.events:
                        yield event
                    request.after_revision = max(request.after_revision, element.revision)
            except grpc.aio.AioRpcError as error:
                await patience.wait(error)


class Session:
    """Sends durable frames in order and subscribes to resources, reconnecting when a stream fails."""

    def __init__(self, cluster, room):
        self.cluster = cluster
        self.room = room
        self.resume_token = b""
        # Last sequence number assigned to a frame, and last sequence number written to a stream.
        self.sequence = self.sent = 0
        # Frames that have no reply yet, each with its waiting caller, by sequence number.
        self.unanswered = {}
        # Subscriptions by number: the resource, the revision to resume from, and the queue of received events.
        self.subscriptions = {}
        # Outgoing frames of the current stream; None while disconnected.
        self.outgoing = None
        self.streams = 0
        # Completes only with an error: the session was rejected or could not be resumed.
        self.running = asyncio.create_task(self.run())

    def send(self, **body):
        """Sends a durable frame and returns a future for its reply."""
        self.sequence += 1
        frame = ClientFrame(sequence=self.sequence, **body)
        reply = asyncio.get_running_loop().create_future()
        self.unanswered[self.sequence] = (frame, reply)
        self.put(frame)
        return reply

    async def follow(self, resource):
        """Subscribes to a resource and returns its events."""
        number, events = len(self.subscriptions) + 1, asyncio.Queue()
        subscribe = Subscribe(resource=resource)
        self.subscriptions[number] = (subscribe, events)
        self.put(ClientFrame(subscription=number, subscribe=subscribe))
        while True:
            yield await events.get()

    def put(self, frame):
        if self.outgoing is None:
            return
        self.sent = max(self.sent, frame.sequence)
        # Acknowledge all replies before the first unanswered frame, so that the cluster can discard them.
        frame.acknowledged = min(self.unanswered, default=self.sequence + 1) - 1
        self.outgoing.put_nowait(frame)

    async def run(self):
        patience = Patience()
        while True:
            outgoing = asyncio.Queue()
            stream = SessionServiceStub(self.cluster.channel).Connect(frames(outgoing), metadata=self.cluster.metadata)
            try:
                outgoing.put_nowait(ClientFrame(hello=self.hello()))
                # Wait for the new resume token first: any further frame on this stream invalidates the old token.
                self.take(await read(stream, ANSWERED_WITHIN))
                self.outgoing = outgoing
                self.streams += 1
                self.repeat()
                while True:
                    self.take(await read(stream, SILENT_FOR))
                    patience.restart()
            except (grpc.aio.AioRpcError, OSError) as error:
                self.outgoing = None
                stream.cancel()
                await patience.wait(error)

    def hello(self):
        unanswered = any(sequence <= self.sent for sequence in self.unanswered)
        return Hello(
            room=self.room, resume_token=self.resume_token, sent_sequence=self.sent, unanswered=unanswered
        )

    def repeat(self):
        """Resends the subscriptions and unanswered frames on a new stream."""
        for number, (subscribe, _) in self.subscriptions.items():
            self.put(ClientFrame(subscription=number, subscribe=subscribe))
        for frame, _ in self.unanswered.values():
            self.put(frame)

    def take(self, frame):
        body = frame.WhichOneof("body")
        if body == "welcome":
            self.resume_token = frame.welcome.resume_token
        elif frame.reply_to:
            _, reply = self.unanswered.pop(frame.reply_to)
            if body == "status":
                reply.set_exception(RuntimeError(frame.status.message))
            else:
                reply.set_result(getattr(frame, body))
        elif body == "status":
            raise RuntimeError(f"subscription {frame.subscription} has ended: {frame.status.message}")
        elif body == "gap":
            raise HistoryGap(frame.gap)
        elif frame.subscription:
            subscribe, events = self.subscriptions[frame.subscription]
            for event in frame.event_batch.events:
                events.put_nowait(event)
            subscribe.after_revision = max(subscribe.after_revision, frame.revision)


async def read(stream, seconds):
    frame = await asyncio.wait_for(stream.read(), seconds)
    if frame is grpc.aio.EOF:
        raise ConnectionError("the stream has ended")
    return frame


async def frames(outgoing):
    """Yields outgoing frames, or a ping when idle. The reply to the ping shows that the server is still alive."""
    while True:
        try:
            yield await asyncio.wait_for(outgoing.get(), PING_AFTER)
        except TimeoutError:
            yield ClientFrame(ping=Ping())
