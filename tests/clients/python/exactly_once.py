"""Example Conclave worker whose effects happen exactly once, although a queue may deliver a job several times.

The worker acknowledges a job, stores the result and sends the next item in one commit. The commit fails if the worker
has lost the job's lease, so only one delivery of each job has an effect. Effects outside the room, such as an email,
are not part of the commit and can happen more than once.

    sh fetch.sh && sh build.sh
    export CONCLAVE_ADDRESS=… CONCLAVE_TOKEN=…      # as `cargo xtask dev` prints them
    .venv/bin/python exactly_once.py new-room
"""

import asyncio
import json
import os
import sys
from uuid import uuid4

import grpc
from google.protobuf.duration_pb2 import Duration

from conclave.v1.commit_pb2 import CommitWrite
from conclave.v1.queue_pb2 import Delivery, NewItem
from conclave.v1.queue_service_pb2 import AckDeliveriesRequest, ReceiveItemsRequest, SendItemsRequest
from conclave.v1.queue_service_pb2_grpc import QueueServiceStub
from conclave.v1.room_service_pb2 import CommitRequest, CreateRoomRequest
from conclave.v1.room_service_pb2_grpc import RoomServiceStub
from conclave.v1.state_service_pb2 import PutEntryRequest
from resume import Cluster, reason_of

JOBS = 10
# Time that one receive waits for a job. It must be shorter than the call timeout of `Cluster.ask`.
WAIT_SECONDS = 5


class Worker:
    """Squares the numbers in the queue `jobs`. Stores each square under `results/` and sends it to `squares`."""

    def __init__(self, cluster: Cluster, room: str, name: str, lease_seconds: int) -> None:
        self.cluster = cluster
        self.room = room
        self.name = name
        self.lease_seconds = lease_seconds

    async def receive(self) -> Delivery:
        """Waits for a job and leases it."""
        while True:
            request = ReceiveItemsRequest(
                parent=f"{self.room}/queues/jobs",
                consumer=self.name,
                lease=Duration(seconds=self.lease_seconds),
                wait=Duration(seconds=WAIT_SECONDS),
                request_id=str(uuid4()),
            )
            response = await self.cluster.ask(QueueServiceStub(self.cluster.channel).ReceiveItems, request)
            if response.deliveries:
                return response.deliveries[0]

    async def process(self, job: Delivery) -> bool:
        """Computes and commits the job's result. Returns False if the lease was lost and the result is discarded."""
        result = b"%d" % (int(job.body) ** 2)
        writes = [
            CommitWrite(ack_deliveries=AckDeliveriesRequest(parent="queues/jobs", deliveries=[job.id])),
            CommitWrite(put_entry=PutEntryRequest(name=f"state/results/{job.id.item}", value=result)),
            CommitWrite(send_items=SendItemsRequest(parent="queues/squares", items=[NewItem(body=result)])),
        ]
        # After a transient error or an unknown outcome, `ask` sends the same request with the same id again. If the
        # commit was already applied, the cluster returns the original response.
        request = CommitRequest(parent=self.room, writes=writes, request_id=str(uuid4()))
        try:
            await self.cluster.ask(RoomServiceStub(self.cluster.channel).Commit, request)
        except grpc.aio.AioRpcError as error:
            if reason_of(error) != "CONDITION_FAILED":
                raise
            # The commit changed nothing. Another delivery of the job produces the result.
            return False
        return True


async def create_room_with_jobs(cluster: Cluster, room: str) -> None:
    create = CreateRoomRequest(name=room, request_id=str(uuid4()))
    await cluster.ask(RoomServiceStub(cluster.channel).CreateRoom, create)
    items = [NewItem(body=b"%d" % number) for number in range(1, JOBS + 1)]
    send = SendItemsRequest(parent=f"{room}/queues/jobs", items=items, request_id=str(uuid4()))
    await cluster.ask(QueueServiceStub(cluster.channel).SendItems, send)


async def main(room: str) -> None:
    cluster = Cluster(os.environ["CONCLAVE_ADDRESS"], os.environ["CONCLAVE_TOKEN"])
    await create_room_with_jobs(cluster, room)
    # The slow worker receives the first job and stalls until its lease has expired.
    slow = Worker(cluster, room, "slow", lease_seconds=1)
    stalled_job = await slow.receive()
    # The fast worker processes all jobs. One of its receives returns the redelivery of the first job.
    fast = Worker(cluster, room, "fast", lease_seconds=30)
    committed = 0
    while committed < JOBS:
        if await fast.process(await fast.receive()):
            committed += 1
    # The slow worker continues, and the cluster refuses its commit.
    is_late_commit_applied = await slow.process(stalled_job)
    print(json.dumps({"committed": committed, "late_commit_applied": is_late_commit_applied}))


if __name__ == "__main__":
    asyncio.run(main(f"rooms/{sys.argv[1]}"))
