// The stored form of a step: its value, and what it has appended to the job's streams.

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { Duration } from "@bufbuild/protobuf/wkt";

import { CommitRequestSchema } from "../generated/api.js";
import { present } from "../raw.js";
import type { Write } from "../transaction.js";
import { type Value, concat } from "../values.js";

/** A `CommitRequest` with the appends, a `closeStream` for each mark, and last an `updateJob` with the value. */
const STEP_WITH_APPENDS = "application/vnd.conclave.step+protobuf";
const MAX_STEP_BYTES = 256 << 10;
const PREFIX = "streams/";

/** How to open a stream again. Without `restart`, the stream outlasts its attempt, and a step keeps no data of it. */
export interface Opening {
    contentType: string;
    restart: boolean;
    ttl?: Duration;
}

/**
 * Reason why a step's appends to a stream are incomplete.
 *
 * - `too large`: they could not be kept.
 * - `unclear`: the stream also got data from outside all steps, which may have come from a callback of this step.
 * - `broken`: a writer threw.
 */
export type Mark = "too large" | "unclear" | "broken";

/** The appends and marks of a step, by the stream's path. */
export class Appends {
    readonly data = new Map<string, { opening: Opening; parts: Uint8Array[] }>();
    readonly marks = new Map<string, Set<Mark>>();

    mark(path: string, mark: Mark): void {
        this.marks.set(path, (this.marks.get(path) ?? new Set<Mark>()).add(mark));
    }
}

export function pack(appends: Appends, result: Value): Value {
    if (appends.data.size + appends.marks.size === 0) return result;
    const whole = toValue(appends, result);
    if (whole.data.length <= MAX_STEP_BYTES) return whole;
    for (const [path, { parts }] of appends.data) if (parts.splice(0).length > 0) appends.mark(path, "too large");
    return toValue(appends, result);
}

export function unpack(stored: Value): [Appends, Value] {
    const appends = new Appends();
    if (stored.contentType !== STEP_WITH_APPENDS) return [appends, stored];
    let result;
    for (const { kind } of fromBinary(CommitRequestSchema, stored.data).writes) {
        if (kind.case === "updateJob") result = kind.value.result;
        if (kind.case === "closeStream") appends.mark(kind.value.name.slice(PREFIX.length), kind.value.error as Mark);
        if (kind.case === "appendToStream") {
            const { name, contentType, restart, ttl, data } = kind.value;
            appends.data.set(name.slice(PREFIX.length), { opening: { contentType, restart, ttl }, parts: [data] });
        }
    }
    return [appends, present(result)];
}

function toValue({ data, marks }: Appends, result: Value): Value {
    const writes: Write[] = [];
    for (const [path, { opening, parts }] of data)
        writes.push({ case: "appendToStream", value: { ...opening, name: PREFIX + path, data: concat(parts) } });
    for (const [path, errors] of marks)
        for (const error of errors) writes.push({ case: "closeStream", value: { name: PREFIX + path, error } });
    writes.push({ case: "updateJob", value: { result } });
    const request = create(CommitRequestSchema, { writes: writes.map((kind) => ({ kind })) });
    return { data: toBinary(CommitRequestSchema, request), contentType: STEP_WITH_APPENDS };
}
