"""The API of `conclave` without `await`. Any thread may use a client.

A background thread runs the asynchronous client, so leases and locks are renewed while the program blocks.
"""

from conclave.blocking.client import Client, Room, connect
from conclave.blocking.jobs import Child, Job, JobHandle, Stream
from conclave.blocking.parts import Lock
from conclave.blocking.queues import Pool, Queue
from conclave.blocking.sql import Database, Memory

__all__ = [
    "Child",
    "Client",
    "Database",
    "Job",
    "JobHandle",
    "Lock",
    "Memory",
    "Pool",
    "Queue",
    "Room",
    "Stream",
    "connect",
]
