"""The asynchronous client of Conclave. Start with `connect`; `conclave.blocking` has the same API without `await`."""

from conclave import errors, v1
from conclave._names import room_name
from conclave._values import Payload
from conclave.client import Client, connect
from conclave.database import Database, SqlResult, Statement
from conclave.errors import (
    ConclaveError,
    ConditionFailed,
    HistoryGap,
    LockLost,
    OutcomeUnknown,
    Reject,
    Retry,
    SignedOut,
)
from conclave.lock import Lock
from conclave.memory import Memory, Recalled
from conclave.messages import Message
from conclave.queues import Queue
from conclave.room import Room
from conclave.state import Entry
from conclave.tokens import sign_token
from conclave.transaction import Transaction
from conclave.worker import Job

__all__ = [
    "Client",
    "ConclaveError",
    "ConditionFailed",
    "Database",
    "Entry",
    "HistoryGap",
    "Job",
    "Lock",
    "LockLost",
    "Memory",
    "Message",
    "OutcomeUnknown",
    "Payload",
    "Queue",
    "Recalled",
    "Reject",
    "Retry",
    "Room",
    "SignedOut",
    "SqlResult",
    "Statement",
    "Transaction",
    "connect",
    "errors",
    "room_name",
    "sign_token",
    "v1",
]
