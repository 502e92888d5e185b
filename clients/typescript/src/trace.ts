// Passes on OpenTelemetry's context. Nothing happens unless the program has set up OpenTelemetry.

import { context, propagation } from "@opentelemetry/api";

import type { Labels } from "./values.js";

/** Returns the headers of the active trace, and then `headers`. */
export function withTrace(headers?: Labels): Labels {
    const all: Labels = {};
    propagation.inject(context.active(), all);
    return { ...all, ...headers };
}
