// What one attempt of a job has written to its streams, and which step wrote it.
//
// A retry starts a stream anew, but skips its finished steps. So a step keeps its appends, and the retry repeats them.
// A step that cannot keep them is not stored, and runs again.

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { Duration } from "@bufbuild/protobuf/wkt";

import { type AppendToStreamRequest, CommitRequestSchema } from "../generated/api.js";
import { present } from "../raw.js";
import type { StreamWriter } from "../stream/writer.js";
import { concat } from "../values.js";

/** The type of a step's value that has appends: a `CommitRequest` with them, and last an `updateJob` with the result. */
const STEP_WITH_APPENDS = "application/vnd.conclave.step+protobuf";
const MAX_STEP_BYTES = 256 << 10;

export interface Value {
    data: Uint8Array;
    contentType: string;
}

/** How to open a stream again. Without `restart`, the stream outlasts its attempt, and a step keeps no data of it. */
export interface Opening {
    contentType: string;
    restart: boolean;
    ttl?: Duration;
}

interface Step {
    /** By path. */
    appends: Map<string, { opening: Opening; parts: Uint8Array[] }>;
    /** The streams whose writers were open when the step began. */
    reachable: Set<string>;
    /** True if one of them got data from outside all steps, which may have come from a callback of this step. */
    isUnclear: boolean;
}

interface StepStorage {
    run<R>(steps: Step[], work: () => R): R;
    getStore(): Step[] | undefined;
}

/** Without it, as in a browser, an append counts for every step of its job that is running. */
let enclosingSteps: StepStorage | undefined;

export function trackStepsIn(storage: StepStorage): void {
    enclosingSteps ??= storage;
}

export class Output {
    readonly stepNames = new Set<string>();
    readonly openWriters = new Map<string, StreamWriter>();
    /** Streams that a writer has finished. Further writers continue them. */
    readonly written = new Set<string>();
    /** Streams whose writers have not returned. They must not become complete with the job. */
    readonly broken = new Set<string>();
    #running = new Set<Step>();

    get isInStep(): boolean {
        return this.#running.size > 0 && this.#runningSteps().length > 0;
    }

    /** Runs a step, and returns its result and the value to store, if it can be stored. */
    async runStep(work: () => Promise<Value>): Promise<[Value, Value | undefined]> {
        const step: Step = { appends: new Map(), reachable: new Set(this.openWriters.keys()), isUnclear: false };
        this.#running.add(step);
        try {
            const result = await (enclosingSteps?.run([...this.#runningSteps(), step], work) ?? work());
            for (const path of step.appends.keys()) await this.openWriters.get(path)?.flush();
            if (step.isUnclear) return [result, undefined];
            return [result, step.appends.size > 0 ? pack(step, result) : result];
        } finally {
            this.#running.delete(step);
        }
    }

    noteRestart(path: string): void {
        for (const step of this.#runningSteps()) step.appends.delete(path);
    }

    noteAppend(path: string, opening: Opening, data?: Uint8Array): void {
        const steps = this.#runningSteps();
        for (const { appends } of steps) {
            const append = appends.get(path) ?? { opening, parts: [] };
            if (data && opening.restart) append.parts.push(data);
            appends.set(path, append);
        }
        if (steps.length > 0 || !data?.length || !opening.restart) return;
        for (const step of this.#running) step.isUnclear ||= step.reachable.has(path);
    }

    #runningSteps(): Step[] {
        if (!enclosingSteps) return [...this.#running];
        return (enclosingSteps.getStore() ?? []).filter((step) => this.#running.has(step));
    }
}

/** Returns the appends and the result of a step. */
export function unpack(stored: Value): [AppendToStreamRequest[], Value] {
    if (stored.contentType !== STEP_WITH_APPENDS) return [[], stored];
    const writes = fromBinary(CommitRequestSchema, stored.data).writes.map(({ kind }) => kind);
    return [
        writes.flatMap((write) => (write.case === "appendToStream" ? [write.value] : [])),
        present(writes.flatMap((write) => (write.case === "updateJob" ? [write.value.result] : []))[0]),
    ];
}

function pack(step: Step, result: Value): Value | undefined {
    const appends = Array.from(step.appends, ([path, { opening, parts }]) => ({
        kind: { case: "appendToStream" as const, value: { ...opening, name: `streams/${path}`, data: concat(parts) } },
    }));
    const writes = [...appends, { kind: { case: "updateJob" as const, value: { result } } }];
    const data = toBinary(CommitRequestSchema, create(CommitRequestSchema, { writes }));
    return data.length > MAX_STEP_BYTES ? undefined : { data, contentType: STEP_WITH_APPENDS };
}
