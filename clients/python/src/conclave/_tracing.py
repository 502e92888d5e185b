"""Passes on W3C trace context and baggage, and records spans.

It uses OpenTelemetry if the program has imported that. Otherwise it passes on the context of the running job.
"""

import sys
from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext
from contextvars import ContextVar

lazy from opentelemetry import context, trace
lazy from opentelemetry.baggage.propagation import W3CBaggagePropagator
lazy from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from conclave import v1

#: The limit of a header's value. Larger baggage is left out.
MAX_BAGGAGE_BYTES = 4 << 10

_OF_JOB: ContextVar[dict[str, str]] = ContextVar("conclave_trace")
_BAGGAGE_OF_JOB: ContextVar[str] = ContextVar("conclave_baggage", default="")
_NO_SPAN = nullcontext()


def metadata() -> dict[str, str]:
    """Returns the current trace context for a call."""
    result = dict(_OF_JOB.get({}))
    if _is_present():
        TraceContextTextMapPropagator().inject(result)
    return result


def headers(own: Mapping[str, str] | None = None) -> dict[str, str]:
    """Returns the current trace context and baggage for an item or a message, together with the caller's headers."""
    result = metadata()
    if _is_present():
        W3CBaggagePropagator().inject(result)
    elif baggage := _BAGGAGE_OF_JOB.get():
        result["baggage"] = baggage
    if len(result.get("baggage", "")) > MAX_BAGGAGE_BYTES:
        del result["baggage"]
    result.update(own or {})
    return result


def adopt(item_headers: Mapping[str, str]) -> None:
    """Continues an item's trace for the rest of the current task."""
    if not item_headers:
        return
    if "traceparent" in item_headers:
        found = {name: item_headers.get(name, "") for name in ["traceparent", "tracestate"]}
        # gRPC refuses a call whose metadata has other characters.
        _OF_JOB.set({name: text for name, text in found.items() if text and text.isascii() and text.isprintable()})
        if _is_present():
            context.attach(TraceContextTextMapPropagator().extract(_OF_JOB.get()))
    if "baggage" in item_headers:
        _BAGGAGE_OF_JOB.set(item_headers["baggage"])
        if _is_present():
            context.attach(W3CBaggagePropagator().extract({"baggage": item_headers["baggage"]}))


def attempt_span(queue_path: str, delivery: v1.Delivery) -> AbstractContextManager[object]:
    if not _is_present():
        return _NO_SPAN
    _, room, _, queue = queue_path.split("/", 3)
    attributes: dict[str, str | int] = {
        "messaging.system": "conclave",
        "messaging.operation.type": "process",
        "messaging.destination.name": queue,
        "messaging.message.id": f"{queue}-{delivery.id.item}",
        "conclave.room": room,
        "conclave.job.attempt": delivery.id.attempt,
    }
    tracer = trace.get_tracer("conclave")
    return tracer.start_as_current_span(f"process {queue}", kind=trace.SpanKind.CONSUMER, attributes=attributes)


def span(name: str) -> AbstractContextManager[object]:
    """Returns a span that records the exception of its block. A cancellation is none."""
    return trace.get_tracer("conclave").start_as_current_span(name) if _is_present() else _NO_SPAN


def fail(error: Exception) -> None:
    """Records an exception in the current span."""
    if _is_present():
        current = trace.get_current_span()
        current.record_exception(error)
        current.set_status(trace.StatusCode.ERROR, f"{type(error).__name__}: {error}")


def _is_present() -> bool:
    return "opentelemetry.trace" in sys.modules
