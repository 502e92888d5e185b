// A job, as its sender sees it.

import { Closed, JobCancelled, JobFailed } from "../errors.js";
import { type Job as ApiJob, JobState } from "../generated/api.js";
import { present } from "../raw.js";
import type { RoomContext } from "../room.js";
import { decode } from "../values.js";
import type { Abortable } from "../waiting.js";

export interface JobStatus<Result = unknown, Progress = unknown> {
    state: "waiting" | "running" | "complete" | "failed" | "cancelled";
    attempt: number;
    progress?: Progress;
    result?: Result;
    error: string;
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

    /** Waits for what the handler returns. Throws `JobFailed` or `JobCancelled`. */
    async result(options?: Abortable): Promise<Result> {
        for await (const { state, result, error } of this.watch(options)) {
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
        for await (const { body } of session.whileOpen((signal) => raw.watchJob(this.#request, { signal }), signal)) {
            for (const { kind } of body.case === "eventBatch" ? body.value.events : []) {
                if (kind.case === "job") yield this.#statusOf(kind.value);
            }
        }
    }

    /** Stops the job, which then commits nothing. Returns false if it had ended. */
    async cancel(): Promise<boolean> {
        return (await this.#ctx.raw.cancelJob(this.#request)).cancelled;
    }

    /** Cancels the job, or deletes its result. */
    async delete(): Promise<void> {
        await this.#ctx.raw.deleteJob(this.#request);
    }

    #statusOf({ state, attempt, progress, result, error }: ApiJob): JobStatus<Result, Progress> {
        return {
            state: JobState[state].toLowerCase() as JobStatus["state"],
            attempt,
            progress: progress && (decode(progress.data, progress.contentType) as Progress),
            result: result && (decode(result.data, result.contentType) as Result),
            error,
        };
    }
}
