// A job's waits for a time, a signal or children. Each is a step whose value the cluster supplies.

import { isTransient } from "../connection.js";
import { JobCancelled, JobFailed, Reject } from "../errors.js";
import { JobStep_Kind as Kind, JobStep_State as State } from "../generated/api.js";
import { ConditionFailed, FieldInvalid, OutcomeUnknown } from "../generated/errors.js";
import { present } from "../raw.js";
import { type Schema, check, decode, duration } from "../values.js";
import { WaitTimedOut, hopeless, isRefusal } from "./errors.js";
import type { LeasedJob } from "./job.js";
import { type SendOptions, newItem } from "./send.js";
import { never } from "./steps.js";
import type { Tracked } from "./tracked.js";

export interface WaitOptions<T> {
    /** Time after which the wait throws `WaitTimedOut`, up to 366 days. Default: no limit. */
    timeoutMs?: number;
    /** The signal's name, if it differs from that of the wait, as in a loop. */
    signal?: string;
    /** Checks the signal's value. */
    schema?: Schema<T>;
}

export type SpawnOptions = Omit<SendOptions, "messageId">;

/** A job that another job has spawned. */
export interface Child<Result = unknown> {
    /** The child's job id, as for `room.job`. */
    readonly id: string;
    /** The name that was given to `spawn`. */
    readonly name: string;
    /** Waits for what the child's handler returns. Throws `JobFailed` or `JobCancelled`. */
    result(schema?: Schema<Result>): Promise<Result>;
}

export class Waits {
    /** `isAbandoned` returns true while the promise of this call has lost all its races. */
    constructor(
        private readonly job: LeasedJob<unknown>,
        private readonly isAbandoned: () => boolean = () => false,
    ) {}

    async sleep(name: string, ms: number): Promise<void> {
        await this.#begin(name, Kind.SLEEP, () => {
            const timeout = duration(typeof ms === "number" ? Math.max(ms, 0) : NaN);
            return () => this.job.replay.journal.beginWait(name, { timeout });
        });
        await this.job.replay.waits([name], this.isAbandoned);
    }

    async waitFor<T>(name: string, { timeoutMs, signal = name, schema }: WaitOptions<T>): Promise<T> {
        await this.#begin(name, Kind.SIGNAL, () => {
            if (typeof signal !== "string" || signal === "")
                throw new FieldInvalid("`signal` must be the name of a signal", { metadata: { field: "signal" } });
            const timeout = duration(timeoutMs === undefined ? undefined : Math.max(timeoutMs, 0));
            this.job.replay.signals.pending.set(name, { signal, timeout, isAbandoned: this.isAbandoned });
            return () => this.job.replay.beginSignalWait(name);
        });
        await this.job.replay.waits([name], this.isAbandoned);
        if (this.#entry(name).state === State.TIMED_OUT)
            throw hopeless(new WaitTimedOut(`the signal "${signal}" has not come in time`));
        return this.#checked(name, schema);
    }

    async spawn<Result>(name: string, queue: string, data: unknown, options: SpawnOptions): Promise<Child<Result>> {
        await this.#begin(name, Kind.CHILD, () => {
            const item = newItem(data, options);
            return () => this.job.replay.journal.spawn(name, queue, item);
        });
        const result = (schema?: Schema<Result>) =>
            trackWait(this.job, (waits) => waits.#resultOf(child, schema)).handled();
        const id = present(this.#entry(name).child);
        const child: Child<Result> = { id, name, result };
        return child;
    }

    async join(children: readonly Child<unknown>[]): Promise<unknown[]> {
        await this.#awaitChildren(children);
        return children.map(({ name }) => this.#failureOf(name) ?? this.#valueOf(name));
    }

    async #resultOf<Result>(child: Child<Result>, schema?: Schema<Result>): Promise<Result> {
        await this.#awaitChildren([child]);
        const failure = this.#failureOf(child.name);
        if (failure) throw failure;
        return this.#checked(child.name, schema);
    }

    /** `prepare` checks the arguments, and returns the write that creates the wait. */
    async #begin(name: string, kind: Kind, prepare: () => () => Promise<void>): Promise<void> {
        const { job } = this;
        if (this.#isFenced()) return never();
        job.steps.claim(name);
        try {
            const write = prepare();
            const entry = await job.steps.find(name, kind);
            // A stored wait also takes its place in the loop, so that each delivery sees the same order.
            await job.replay.begin(entry ? async () => {} : write);
        } catch (error) {
            job.steps.release(name);
            if (isRefusal(error)) throw hopeless(error);
            if (!(isTransient(error) || error instanceof OutcomeUnknown || error instanceof ConditionFailed))
                throw error;
            job.interrupt(job.abort(error));
            return never();
        }
    }

    async #awaitChildren(children: readonly Child<unknown>[]): Promise<void> {
        const { steps, replay } = this.job;
        if (this.#isFenced()) return never();
        if (!children.every((child) => child?.id && replay.journal.get(child.name)?.child === child.id))
            throw new Reject("`join` takes the children that this job's `spawn` has returned: await each `spawn`");
        steps.moveOn();
        const names = children.map(({ name }) => name);
        await replay.waits(names, this.isAbandoned);
    }

    /** True if this delivery must begin no further wait. */
    #isFenced(): boolean {
        const { job } = this;
        if (job.output.enclosingSteps().length > 0)
            throw new Reject("a step cannot sleep, wait, spawn or join: do that between the steps");
        if (job.signal.aborted) job.interrupt(job.signal.reason);
        return job.isOver || job.signal.aborted;
    }

    #failureOf(name: string): JobFailed | JobCancelled | undefined {
        const { state, child, value } = this.#entry(name);
        if (state === State.CANCELLED) return hopeless(new JobCancelled(`the job ${child} was cancelled`));
        if (state !== State.FAILED) return undefined;
        return hopeless(new JobFailed(`the job ${child} has failed: ${new TextDecoder().decode(value?.data)}`));
    }

    async #checked<T>(name: string, schema?: Schema<T>): Promise<T> {
        const value = this.#valueOf(name);
        if (!schema) return value as T;
        return check(schema, value).catch((error: unknown) => {
            throw hopeless(Object(error));
        });
    }

    #valueOf(name: string): unknown {
        const { value } = this.#entry(name);
        return value && decode(value.data, value.contentType);
    }

    #entry(name: string) {
        return present(this.job.replay.journal.get(name));
    }
}

export function trackWait<T>(job: LeasedJob<unknown>, wait: (waits: Waits) => Promise<T>): Tracked<T> {
    return job.replay.track((isAbandoned) => wait(new Waits(job, isAbandoned)));
}
