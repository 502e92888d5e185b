"""The asynchronous client of Conclave. Start with `connect`; `conclave.blocking` has the same API without `await`."""

from conclave import errors, v1
from conclave._listings import room_id
from conclave._names import room_name
from conclave._values import Payload
from conclave.client import Client, connect
from conclave.database import Database, SqlResult, Statement
from conclave.errors import (
    ConclaveError,
    ConditionFailed,
    HistoryGap,
    JobCancelled,
    JobFailed,
    LockLost,
    OutcomeUnknown,
    Reject,
    Retry,
    SignedOut,
    StreamFailed,
    WaitTimedOut,
)
from conclave.handles import JobHandle, JobStatus, JobStep
from conclave.jobs import Child, DeadLetter, Job
from conclave.lock import Lock
from conclave.memory import Memory, Recalled
from conclave.messages import Message
from conclave.pool import Pool
from conclave.queues import Queue
from conclave.room import Room
from conclave.state import Entry
from conclave.streams import Piece, Stream
from conclave.tokens import sign_token
from conclave.transaction import Transaction
from conclave.trash import Deletion, TrashEntry

__all__ = [
    "Child",
    "Client",
    "ConclaveError",
    "ConditionFailed",
    "Database",
    "DeadLetter",
    "Deletion",
    "Entry",
    "HistoryGap",
    "Job",
    "JobCancelled",
    "JobFailed",
    "JobHandle",
    "JobStatus",
    "JobStep",
    "Lock",
    "LockLost",
    "Memory",
    "Message",
    "OutcomeUnknown",
    "Payload",
    "Piece",
    "Pool",
    "Queue",
    "Recalled",
    "Reject",
    "Retry",
    "Room",
    "SignedOut",
    "SqlResult",
    "Statement",
    "Stream",
    "StreamFailed",
    "Transaction",
    "TrashEntry",
    "WaitTimedOut",
    "connect",
    "errors",
    "room_id",
    "room_name",
    "sign_token",
    "v1",
]
