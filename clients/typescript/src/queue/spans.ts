// Records attempts and steps with OpenTelemetry. Nothing happens unless the program has set it up.

import { ROOT_CONTEXT, type Span, SpanKind, SpanStatusCode, context, propagation, trace } from "@opentelemetry/api";

import { messageOf } from "../errors.js";
import type { Lease } from "./leases.js";

const TRACER = "conclave";

/** The span of one delivery, in the sender's trace and with its baggage. */
export class AttemptSpan {
    #span: Span;
    #context;

    constructor({ delivery, place, id }: Lease) {
        const sender = propagation.extract(ROOT_CONTEXT, delivery.headers);
        this.#span = trace.getTracer(TRACER).startSpan(`process ${place.queue}`, { kind: SpanKind.CONSUMER }, sender);
        this.#context = sender;
        if (!this.#span.isRecording()) return;
        this.#context = trace.setSpan(sender, this.#span);
        this.#span.setAttributes({
            "messaging.system": "conclave",
            "messaging.operation.type": "process",
            "messaging.destination.name": place.queue,
            "messaging.message.id": `${place.queue}-${id.item}`,
            "conclave.room": place.parent.slice("rooms/".length),
            "conclave.job.attempt": id.attempt,
        });
    }

    enter<R>(work: () => R): R {
        return context.with(this.#context, work);
    }

    notePark(): void {
        this.#span.setAttribute("conclave.job.parked", true);
    }

    noteError(error: unknown): void {
        noteError(this.#span, error);
    }

    end(): void {
        this.#span.end();
    }
}

/** Runs `work` in a child of the active span. */
export function inSpan(name: string, work: () => unknown): Promise<unknown> {
    return trace.getTracer(TRACER).startActiveSpan(name, async (span) => {
        try {
            return await work();
        } catch (error) {
            noteError(span, error);
            throw error;
        } finally {
            span.end();
        }
    });
}

function noteError(span: Span, error: unknown): void {
    span.recordException(error instanceof Error ? error : messageOf(error));
    span.setStatus({ code: SpanStatusCode.ERROR, message: messageOf(error) });
}
