// A job, as its sender sees it.

import { Closed, JobCancelled, JobFailed } from "../errors.js";
import {
    type Job as ApiJob,
    type JobStep as ApiStep,
    JobState,
    JobStep_Kind,
    JobStep_State,
    type WatchJobResponse,
} from "../generated/api.js";
import { pages, present } from "../raw.js";
import type { RoomContext } from "../room.js";
import { type Value, date, decode, duration, jobValue } from "../values.js";
import type { Abortable } from "../waiting.js";
import { unpack } from "./packing.js";
import { currentScope } from "./scope.js";

export interface JobStatus<Result = unknown, Progress = unknown> {
    state: "waiting" | "running" | "parked" | "complete" | "failed" | "cancelled";
    attempt: number;
    progress?: Progress;
    result?: Result;
    error: string;
    /** The waits for which the job is parked. The end of any one wakes it. */
    waits: JobStep[];
}

/** A step or a wait of a job. */
export interface JobStep {
    name: string;
    kind: "work" | "sleep" | "signal" | "child";
    state: "open" | "complete" | "failed" | "cancelled" | "timed_out";
    /** Position in the order of the ends, from 1; 0 for an open wait. */
    number: number;
    /** The result, the signal's value, or a description of the failure. */
    value?: unknown;
    /** Time at which an open wait began, or at which the step ended. */
    time: Date;
    deadline?: Date;
    /** The signal's name, and the participant that gave it. */
    signal: string;
    signaller: string;
    /** The child's job id. */
    child: string;
    /** The id of the wait's job. Only `room.waits` sets it. */
    job: string;
}

export class JobHandle<Result = unknown, Progress = unknown> {
    /** Unique in the room. `room.job(id)` returns a handle again. */
    readonly id: string;
    #ctx: RoomContext;
    #request: { name: string };

    /** @internal */
    constructor(ctx: RoomContext, id: string) {
        this.id = id;
        this.#ctx = ctx;
        this.#request = { name: `${ctx.parent}/jobs/${id}` };
    }

    /** Waits for what the handler returns. Throws `JobFailed` or `JobCancelled`. In a handler, use `job.spawn`. */
    async result(options?: Abortable): Promise<Result> {
        const statuses = currentScope()?.job.watchOther(this, this.#ctx.parent, options) ?? this.watch(options);
        for await (const { state, result, error } of statuses) {
            if (state === "complete") return result as Result;
            if (state === "cancelled") throw new JobCancelled(`the job ${this.id} was cancelled`);
            if (state === "failed") throw new JobFailed(`the job ${this.id} has failed: ${error}`);
        }
        throw new Closed(`${this.#ctx.parent} was closed before the end of ${this.id}`);
    }

    async status(): Promise<JobStatus<Result, Progress>> {
        return this.#statusOf(present((await this.#ctx.raw.getJob(this.#request)).job));
    }

    /** Yields the status and its changes, until the job has ended. */
    async *watch({ signal }: Abortable = {}): AsyncGenerator<JobStatus<Result, Progress>, void> {
        const { raw, session } = this.#ctx;
        const responses = session.whileOpen((signal) => raw.watchJob(this.#request, { signal }), signal);
        for await (const job of jobsOf(responses)) yield this.#statusOf(job);
    }

    /** Ends the job's `waitFor` with a value, now or when the job reaches it. Throws `JobEnded`. */
    async signal(signal: string, value?: unknown): Promise<void> {
        await this.#ctx.raw.signalJob(this.#signalRequest(signal, value));
    }

    /** Returns the link to a page whose button gives the signal once. It works for `ttlMs`, by default a week. */
    async signalUrl(signal: string, value?: unknown, { ttlMs }: { ttlMs?: number } = {}): Promise<string> {
        const { raw, session } = this.#ctx;
        const { path } = await raw.signSignalUrl({ ...this.#signalRequest(signal, value), ttl: duration(ttlMs) });
        return session.connection.address.href + path.replace(/^\//, "");
    }

    /** Returns the ended steps in their order, and then the open waits. */
    async steps(): Promise<JobStep[]> {
        const steps = [];
        for await (const page of pages(this.#ctx.raw.listJobSteps, { parent: this.#request.name }))
            steps.push(...page.steps.map(stepOf));
        return steps.sort(
            (one, other) => +(one.state === "open") - +(other.state === "open") || one.number - other.number,
        );
    }

    /** Stops the job and its children, which then commit nothing. Returns false if it had ended. */
    async cancel(): Promise<boolean> {
        return (await this.#ctx.raw.cancelJob(this.#request)).cancelled;
    }

    /** Cancels the job, or deletes its result. */
    async delete(): Promise<void> {
        await this.#ctx.raw.deleteJob(this.#request);
    }

    #signalRequest(signal: string, value: unknown) {
        return { ...this.#request, signal, value: value === undefined ? undefined : jobValue(value) };
    }

    #statusOf({ state, attempt, progress, result, error, waits }: ApiJob): JobStatus<Result, Progress> {
        return {
            state: wordOf(JobState, state),
            attempt,
            progress: valueOf(progress) as Progress,
            result: valueOf(result) as Result,
            error,
            waits: waits.map(stepOf),
        };
    }
}

/** @internal */
export async function* jobsOf(responses: AsyncIterable<WatchJobResponse>): AsyncGenerator<ApiJob, void> {
    for await (const { body } of responses)
        for (const { kind } of body.case === "eventBatch" ? body.value.events : [])
            if (kind.case === "job") yield kind.value;
}

/** @internal */
export function stepOf(step: ApiStep): JobStep {
    const { name, number, value, expireTime, signal, signaller, child, job } = step;
    return {
        name,
        kind: wordOf(JobStep_Kind, step.kind),
        state: wordOf(JobStep_State, step.state),
        number,
        value: valueOf(value && step.kind === JobStep_Kind.WORK ? unpack(value)[1] : value),
        time: date(step.time),
        deadline: expireTime && date(expireTime),
        signal,
        signaller,
        child,
        job,
    };
}

/** @internal Returns the name of an enum's value in lower case. */
export function wordOf<Word extends string>(names: Record<number, string>, value: number): Word {
    return (names[value] ?? "unspecified").toLowerCase() as Word;
}

function valueOf(value?: Value): unknown {
    return value && decode(value.data, value.contentType);
}
