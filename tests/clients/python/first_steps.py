"""Example Conclave client: uses a room, a queue, messages and a document, and keeps working when a host fails.

    sh fetch.sh && sh build.sh
    export CONCLAVE_ADDRESS=… CONCLAVE_TOKEN=…      # as `cargo xtask dev` prints them
    .venv/bin/python first_steps.py my-room
"""

import asyncio
import json
import os
import sys
import uuid

import grpc
from pycrdt import Doc, Text

from conclave.v1.document_service_pb2 import DescribeDocumentRequest, OpenDocumentRequest, PushUpdateRequest
from conclave.v1.document_service_pb2_grpc import DocumentServiceStub
from conclave.v1.messaging_pb2 import MessageRetention, NewMessage
from conclave.v1.messaging_service_pb2 import FollowMessagesRequest, PostMessageRequest
from conclave.v1.messaging_service_pb2_grpc import MessagingServiceStub
from conclave.v1.queue_pb2 import NewItem
from conclave.v1.queue_service_pb2 import (
    AckDeliveriesRequest,
    AckDeliveriesResponse,
    ReceiveItemsRequest,
    SendItemsRequest,
)
from conclave.v1.queue_service_pb2_grpc import QueueServiceStub
from conclave.v1.room_service_pb2 import CreateRoomRequest, UpdateRoomRequest
from conclave.v1.room_service_pb2_grpc import RoomServiceStub
from resume import Cluster, HistoryGap, Session

# Number of items per batch, and the pause between batches.
BATCH, PACE_SECONDS = 10, 0.1
# Overall timeout, much longer than the pause that a host failure causes.
DONE_WITHIN_SECONDS = 120


def new_id():
    """A write with a request id is safe to retry: the cluster applies it only once."""
    return str(uuid.uuid4())


async def make_room(cluster, room):
    rooms = RoomServiceStub(cluster.channel)
    try:
        await cluster.ask(rooms.CreateRoom, CreateRoomRequest(name=room, request_id=new_id()))
    except grpc.aio.AioRpcError as error:
        # An earlier run may have created the room.
        if error.code() != grpc.StatusCode.ALREADY_EXISTS:
            raise


async def use_queue(cluster, room):
    """Sends an item, receives it under a lease, and acknowledges it so that it is not redelivered."""
    queues, queue = QueueServiceStub(cluster.channel), f"{room}/queues/greetings"
    item = NewItem(body=b"hello, queue")
    await cluster.ask(queues.SendItems, SendItemsRequest(parent=queue, items=[item], request_id=new_id()))
    received = await cluster.ask(queues.ReceiveItems, ReceiveItemsRequest(parent=queue, request_id=new_id()))
    delivery = received.deliveries[0]
    done = AckDeliveriesRequest(parent=queue, deliveries=[delivery.id], request_id=new_id())
    await cluster.ask(queues.AckDeliveries, done)
    return delivery.body.decode()


async def edit_document(cluster, room):
    """Opens a document, appends a line to its text, and reads the resulting text from the cluster."""
    documents, name = DocumentServiceStub(cluster.channel), f"{room}/documents/notes"
    document = Doc()
    text = document.get("text", type=Text)
    update = b""
    async for element in documents.OpenDocument(OpenDocumentRequest(name=name), metadata=cluster.metadata):
        if element.WhichOneof("body") == "live":
            # All existing content has arrived. Live edits by other clients would follow.
            break
        for event in element.event_batch.events:
            # Skip other events: cursor positions, or event kinds added after this client was written.
            if not event.HasField("document_update"):
                continue
            # A large update comes in parts.
            update += event.document_update.update
            if not event.document_update.more:
                document.apply_update(update)
                update = b""
    before = document.get_state()
    text += "hello, document\n"
    push = PushUpdateRequest(name=name, update=document.get_update(before), request_id=new_id())
    await cluster.ask(documents.PushUpdate, push)
    described = await cluster.ask(documents.DescribeDocument, DescribeDocumentRequest(name=name))
    return json.loads(described.json)["text"]


async def pass_gap(cluster, room):
    """Reads a log that has dropped its first message. The reader learns of the gap, and continues after it."""
    await make_room(cluster, room)
    messages = MessagingServiceStub(cluster.channel)
    limit = UpdateRoomRequest(name=room, message_retention=MessageRetention(max_messages=1), request_id=new_id())
    begun = await cluster.ask(RoomServiceStub(cluster.channel).UpdateRoom, limit)
    for kind in ["dropped", "kept"]:
        post = PostMessageRequest(parent=room, message=NewMessage(type=kind), request_id=new_id())
        await cluster.ask(messages.PostMessage, post)

    async def first_after(revision):
        request = FollowMessagesRequest(parent=room, after_revision=revision)
        return (await anext(cluster.follow(messages.FollowMessages, request))).message.type

    try:
        # The room drops the message a moment after the next one has arrived.
        while await first_after(begun.revision) == "dropped":
            await asyncio.sleep(PACE_SECONDS)
    except HistoryGap as gap:
        return await first_after(gap.resume_after)
    raise RuntimeError("a message was skipped without notice")


class Work:
    """Sends numbered items through a queue over a session and posts messages. A failure only pauses the work."""

    def __init__(self, cluster, room, count):
        self.cluster, self.room, self.count = cluster, room, count
        self.queue = f"{room}/queues/work"
        self.session = Session(cluster, room)
        self.messages = MessagingServiceStub(cluster.channel)
        # Numbers of the items acknowledged as sent and as received, and of the messages posted and read back.
        self.sent, self.received, self.posted, self.followed = [], [], [], []

    async def send(self):
        for first in range(0, self.count, BATCH):
            numbers = range(first, min(first + BATCH, self.count))
            items = [SendItemsRequest(parent=self.queue, items=[NewItem(body=b"%d" % number)]) for number in numbers]
            await asyncio.gather(*[self.session.send(send_items=item) for item in items])
            self.sent.extend(numbers)
            await self.post(first)
            await asyncio.sleep(PACE_SECONDS)

    async def post(self, number):
        message = NewMessage(type="progress", body=b"%d" % number)
        request = PostMessageRequest(parent=self.room, message=message, request_id=new_id())
        await self.cluster.ask(self.messages.PostMessage, request)
        self.posted.append(number)

    async def consume(self):
        async for event in self.session.follow(self.queue):
            if not event.HasField("delivery"):
                continue
            delivery = event.delivery
            done = AckDeliveriesRequest(parent=self.queue, deliveries=[delivery.id])
            answer = await self.session.send(ack_deliveries=done)
            # After a failure an item may be delivered again. Only one acknowledgement per item succeeds.
            if answer.results[0] == AckDeliveriesResponse.RESULT_ACKED:
                self.received.append(int(delivery.body))
            if len(self.received) == self.count:
                return

    async def follow(self, after_revision):
        request = FollowMessagesRequest(parent=self.room, after_revision=after_revision)
        async for event in self.cluster.follow(self.messages.FollowMessages, request):
            if event.message.type != "progress":
                continue
            self.followed.append(int(event.message.body))
            if len(self.followed) == len(range(0, self.count, BATCH)):
                return

    async def run(self):
        hello = PostMessageRequest(parent=self.room, message=NewMessage(type="progress"), request_id=new_id())
        begun = await self.cluster.ask(self.messages.PostMessage, hello)
        work = asyncio.gather(self.send(), self.consume(), self.follow(begun.revision))
        ended, _ = await asyncio.wait(
            {work, self.session.running}, timeout=DONE_WITHIN_SECONDS, return_when=asyncio.FIRST_COMPLETED
        )
        for task in ended:
            # Raises the task's exception, if any.
            task.result()


async def main(room, count):
    cluster = Cluster(os.environ["CONCLAVE_ADDRESS"], os.environ["CONCLAVE_TOKEN"])
    await make_room(cluster, room)
    told = {"item": await use_queue(cluster, room), "document": await edit_document(cluster, room)}
    told["resumed"] = await pass_gap(cluster, f"{room}-gap")
    work = Work(cluster, room, count)
    await work.run()
    told |= {"sent": work.sent, "received": work.received, "posted": work.posted, "followed": work.followed}
    print(json.dumps(told | {"streams": work.session.streams}))


if __name__ == "__main__":
    asyncio.run(main(f"rooms/{sys.argv[1]}", int(sys.argv[2]) if len(sys.argv) > 2 else 100))
