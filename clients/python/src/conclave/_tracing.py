"""Passes on W3C trace context: OpenTelemetry's if the program has imported it, or else that of the running job."""

import sys
from collections.abc import Mapping
from contextvars import ContextVar

_OF_JOB: ContextVar[dict[str, str]] = ContextVar("conclave_trace")


def headers(own: Mapping[str, str] | None = None) -> dict[str, str]:
    """Returns the current trace context as headers, together with the caller's own."""
    result = dict(_OF_JOB.get({}))
    if "opentelemetry.trace" in sys.modules:
        from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

        TraceContextTextMapPropagator().inject(result)
    result.update(own or {})
    return result


def adopt(item_headers: Mapping[str, str]) -> None:
    """Continues an item's trace for the rest of the current task."""
    if "traceparent" not in item_headers:
        return
    found = {name: item_headers.get(name, "") for name in ["traceparent", "tracestate"]}
    # gRPC refuses a call whose metadata has other characters.
    _OF_JOB.set({name: text for name, text in found.items() if text and text.isascii() and text.isprintable()})
    if "opentelemetry.trace" in sys.modules:
        from opentelemetry.context import attach
        from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

        attach(TraceContextTextMapPropagator().extract(_OF_JOB.get()))
