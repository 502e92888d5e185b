"""Turns gRPC statuses into exceptions."""

from collections.abc import Mapping

from google.rpc import code_pb2
from google.rpc.error_details_pb2 import ErrorInfo, RetryInfo
from google.rpc.status_pb2 import Status

from conclave import errors, v1

_CLASSES = {kind.reason: kind for kind in errors.ConclaveError.__subclasses__()}
UNKNOWN: int = code_pb2.UNKNOWN
_TRANSIENT_CODES = {code_pb2.UNAVAILABLE, code_pb2.DEADLINE_EXCEEDED, code_pb2.CANCELLED, code_pb2.INTERNAL, UNKNOWN}
_TRANSIENT_REASONS = {"OVERLOADED", "RATE_LIMITED", "NOT_APPLIED", "STALE_EPOCH"}
TOKEN_REMEDY = "Set `token` or CONCLAVE_TOKEN to a new token from `conclave token create`."


def class_of(reason: str) -> type[errors.ConclaveError]:
    return _CLASSES.get(reason, errors.ConclaveError)


def from_status(status: Status) -> errors.ConclaveError:
    info, retry = ErrorInfo(), RetryInfo()
    for detail in status.details:
        detail.Unpack(info)
        detail.Unpack(retry)
    kind = class_of(info.reason) if info.domain == "conclave" else errors.Unreachable
    error = kind(status.message, **info.metadata)
    error.reason = info.reason
    error._code = status.code
    error.retry_after = retry.retry_delay.ToMilliseconds() / 1000
    error.is_transient = status.code in _TRANSIENT_CODES or info.reason in _TRANSIENT_REASONS
    if info.reason.startswith("TOKEN_"):
        error.remedy = TOKEN_REMEDY
    return error


def from_trailers(code: int, message: str, trailers: Mapping[str, bytes], address: str) -> errors.ConclaveError:
    if not (details := trailers.get("grpc-status-details-bin")):
        return from_status(Status(code=code, message=f"no gateway answers at {address}: {message}"))
    error = from_status(Status.FromString(details))
    error._resume_token = trailers.get("conclave-resume-token-bin", b"")
    return error


def lost(message: str) -> errors.ConclaveError:
    """Returns the error for a stream that has ended or stalled without a status."""
    error = errors.Unreachable(message)
    error.is_transient = True
    return error


def from_gap(gap: v1.Gap) -> errors.HistoryGap:
    message = f"the room no longer has the events between revisions {gap.from_revision} and {gap.to_revision}"
    return errors.HistoryGap(f"{message}; to skip them, pass after={gap.to_revision}", gap.to_revision)


def shorten(text: str, max_bytes: int) -> str:
    return text.encode(errors="replace")[:max_bytes].decode(errors="ignore")


def check_size(field: str, actual: int, limit: int) -> None:
    if actual > limit:
        message = f"{field} has {actual} bytes, and the limit is {limit}"
        raise errors.TooLarge(message, field=field, limit=str(limit), actual=str(actual))
