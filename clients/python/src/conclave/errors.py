"""Exceptions: one for each reason of the API, such as `RoomNotFound`, and those that the library adds."""

from conclave._error import ConclaveError as ConclaveError  # noqa: PLC0414
from conclave._generated.reasons import *


class Unreachable(ConclaveError):
    """No gateway answered."""

    remedy = "Check `address` or CONCLAVE_ADDRESS, and that the gateway runs; for https://, also CONCLAVE_TLS_CA."


class TokenUnavailable(ConclaveError):
    """The function `token` has failed, or has not returned in time. The library calls it again."""

    is_transient = True


class SignedOut(ConclaveError):
    """Raised by the function `token` to say that there is no further token. Ends the workers and watches."""

    def __init__(self, message: str = "the user has signed out") -> None:
        super().__init__(message)


class Closed(ConclaveError):
    """The client, room or document was closed."""


class LockLost(ConclaveError):
    """The lock has expired, and another client may hold it."""

    remedy = "Acquire the lock again, and read again what it protects."


class HistoryGap(ConclaveError):
    """Events were lost before the reader got them."""

    def __init__(self, message: str, resume_after: int = 0) -> None:
        super().__init__(message)
        #: The value of `after` that continues behind the gap.
        self.resume_after = resume_after


class JobFailed(ConclaveError):
    """The job became a dead letter, expired, or was removed from its queue."""


class JobCancelled(ConclaveError):
    """The job was cancelled, which also ends its streams."""


class WaitTimedOut(ConclaveError):
    """No signal came within the `timeout` of `Job.wait_for`."""


class StepFailed(ConclaveError):
    """Stands in for a step's stored failure whose class cannot be made again. `metadata["type"]` names that class."""

    remedy = "The failure stays stored: catch StepFailed too, or raise an exception of your own in the step."


class Deadlock(ConclaveError):
    """All handlers of a worker await `JobHandle.result` of jobs that need that worker."""

    remedy = "Start those jobs with job.spawn, whose waits free the slot."


class StreamFailed(ConclaveError):
    """The stream was closed with an error, or its job has failed."""


class WrongType(ConclaveError, ValueError):
    """A value does not fit the type that the program asked for."""


class ContentDamaged(ConclaveError):
    """Stored content is incomplete, or does not match its hash."""


class Reject(Exception):
    """Raised by a handler to dead-letter its job at once."""


class Retry(Exception):
    """Raised by a handler to fail this attempt, and to start the next one after `delay` seconds.

    With `spare`, the attempt does not count towards `max_attempts`, up to 100 times for a job.
    """

    spare = False

    def __init__(self, reason: str, delay: float, *, spare: bool = False) -> None:
        super().__init__(reason)
        self.delay = delay
        self.spare = spare
