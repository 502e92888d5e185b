"""Tests the spans of jobs. These tests need no cluster."""

from opentelemetry import baggage, context, trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from conclave.testing import FakeRoom


async def test_each_attempt_and_new_step_has_a_span_and_children_get_the_trace_and_baggage(monkeypatch):
    exporter, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(trace, "get_tracer", provider.get_tracer)

    async def parent(job, tx):
        await job.step("pay", lambda: 1 / (job.attempt - 1))
        return await (await job.spawn("child", "children", None)).result()

    async def child(job, tx):
        await job.sleep("pause", 1)
        return baggage.get_baggage("tenant")

    room = FakeRoom()
    room.handle("parents", parent)
    room.handle("children", child)
    context.attach(baggage.set_baggage("tenant", "Acme & Sons"))
    with provider.get_tracer("test").start_as_current_span("request") as request:
        handle = await room.queue("parents").submit(None)
    await room.advance(60)

    assert await handle.result() == "Acme & Sons"
    spans = sorted(exporter.get_finished_spans(), key=lambda span: span.start_time)
    names = {span.context.span_id: span.name for span in spans}
    assert {span.context.trace_id for span in spans} == {request.context.trace_id}
    assert [(span.name, names[span.parent.span_id], span.status.is_ok) for span in spans[1:]] == [
        ("process parents", "request", False),
        ("step pay", "process parents", False),
        ("process parents", "request", True),
        ("step pay", "process parents", True),
        ("process children", "process parents", True),
        ("process children", "process parents", True),
        ("process parents", "request", True),
    ]
    assert spans[1].events[0].attributes["exception.type"] == "ZeroDivisionError"
