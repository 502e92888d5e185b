// Passes on OpenTelemetry's context. Nothing happens unless the program has set up OpenTelemetry.

import { ROOT_CONTEXT, context, propagation } from "@opentelemetry/api";

import type { Labels } from "./values.js";

/** Returns the headers of the active trace, and then `headers`. */
export function withTrace(headers?: Labels): Labels {
    const all: Labels = {};
    propagation.inject(context.active(), all);
    return { ...all, ...headers };
}

/** Runs `work` in the trace that the headers name. */
export function inTrace<T>(headers: Labels, work: () => T): T {
    return context.with(propagation.extract(ROOT_CONTEXT, headers), work);
}
