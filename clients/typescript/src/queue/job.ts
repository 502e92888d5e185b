// A job, as its handler sees it.

import { JobCancelled, type JobFailed } from "../errors.js";
import { type Job as ApiJob, DeadLetter_Reason, FailedDelivery_Kind, JobState } from "../generated/api.js";
import type { Raw } from "../raw.js";
import type { Room } from "../room.js";
import { WRITER_FAILED } from "../stream/writer.js";
import type { Transaction } from "../transaction.js";
import { type Labels, type Value, date, jobValue } from "../values.js";
import type { Abortable } from "../waiting.js";
import type { DeadlockGuard } from "./deadlock.js";
import { JobParked, Retry, unstorable } from "./errors.js";
import { type JobHandle, jobsOf, wordOf } from "./handle.js";
import type { Lease } from "./leases.js";
import { Output } from "./output.js";
import { Replay } from "./replay.js";
import { inScope } from "./scope.js";
import { type StepOptions, Steps, never } from "./steps.js";
import { type Child, type SpawnOptions, type WaitOptions, Waits, trackWait } from "./waits.js";

export interface Job<T> {
    readonly data: T;
    /** Unique in the room, and equal to the id of the sender's handle. */
    readonly id: string;
    readonly room: Room;
    /** The same in each attempt, and in each copy of the room. Use it as the idempotency key of effects elsewhere. */
    readonly key: string;
    /** The item's position in its queue. */
    readonly item: bigint;
    /** The delivery's number, from 1. It also rises after each wait. */
    readonly attempt: number;
    /** Number of attempts that count towards `maxAttempts`, including this one. */
    readonly tries: number;
    readonly headers: Labels;
    readonly sender: string;
    readonly sendTime: Date;
    /** The origin of the item, if it is a dead letter. */
    readonly deadLetter?: DeadLetter;
    /** Aborted when this run no longer counts, as with `LeaseLost`, `JobCancelled`, `JobTimedOut` or `JobParked`. */
    readonly signal: AbortSignal;
    /** Shows the sender a value of up to 4 KiB. It need not be awaited, and the last call counts. */
    progress(value: unknown): Promise<void>;
    /** Calls `work`, unless an earlier attempt has finished this step. Returns the stored form: a date becomes text. */
    step<R>(name: string, work: () => R | Promise<R>, options?: StepOptions): Promise<R>;
    /** Waits up to 366 days without a worker. The handler then runs again from its top, as after each wait. */
    sleep(name: string, ms: number): Promise<void>;
    /** Waits for `handle.signal`, which may also come earlier, and returns its value. */
    waitFor<Value = unknown>(name: string, options?: WaitOptions<Value>): Promise<Value>;
    /** Sends a job to a queue of this room, once. Cancelling this job cancels the child. */
    spawn<Result = unknown>(name: string, queue: string, data: unknown, options?: SpawnOptions): Promise<Child<Result>>;
    /** Waits for the end of all children, and returns the result or the error of each. */
    join<Result>(children: readonly Child<Result>[]): Promise<(Result | JobFailed | JobCancelled)[]>;
}

export interface DeadLetter {
    /** The queue and the id that the job had. */
    queue: string;
    jobId: string;
    reason: "too_many_attempts" | "rejected";
    time: Date;
    attempts: number;
    /** The last eight failures, oldest first. */
    failures: { attempt: number; kind: "lease_ended" | "nacked" | "rejected"; reason: string; time: Date }[];
}

/** What a job needs from its worker. */
export interface Slots {
    deadlocks: DeadlockGuard;
    /** True if the program has named the worker. A namesake may then have held the same delivery. */
    isNamed: boolean;
}

/** A class, because an object literal with a getter is slow to create and to collect. Its parts are made on demand. */
export class LeasedJob<T> implements Job<T> {
    readonly key: string;
    readonly item: bigint;
    readonly attempt: number;
    readonly headers: Labels;
    readonly sender: string;
    readonly sendTime: Date;
    /** The handler has returned, thrown or been left. It begins nothing more, except inside a running step. */
    isOver = false;
    /** The worker settles the delivery, so nothing more is stored. */
    isEnded = false;
    isParked = false;
    /** Number of this job's calls in flight, and of the operations that code outside steps may be awaiting. */
    calls = 0;
    awaitedCalls = 0;
    /** Makes the worker stop waiting for the handler. */
    interrupt: (error: unknown) => void = ignore;
    #lease: Lease;
    #slots: Slots;
    #output?: Output;
    #replay?: Replay;
    #steps?: Steps;
    /** Exists while the job asks to park. It never settles if the job has parked. */
    #parking?: Promise<void>;
    /** Settles after the newest progress is stored. It never rejects. */
    #reported?: Promise<void>;
    /** Number of reports of progress that are in flight or wait for that. */
    #reports = 0;
    #unreported?: { progress: Value; stored: Promise<void> };

    constructor(
        lease: Lease,
        slots: Slots,
        readonly data: T,
    ) {
        this.key = lease.jobKey;
        this.item = lease.id.item;
        this.attempt = lease.id.attempt;
        this.headers = lease.delivery.headers;
        this.sender = lease.delivery.sender;
        this.sendTime = date(lease.delivery.sendTime);
        this.#lease = lease;
        this.#slots = slots;
    }

    get signal(): AbortSignal {
        return this.#lease.signal;
    }

    get id(): string {
        return `${this.#lease.place.queue}-${this.item}`;
    }

    get tries(): number {
        return this.#lease.tries;
    }

    get room(): Room {
        return this.#lease.place.room();
    }

    get deadLetter(): DeadLetter | undefined {
        if (!this.#lease.delivery.deadLetter) return undefined;
        const { queue, item, reason, time, attempts, failures } = this.#lease.delivery.deadLetter;
        return {
            queue,
            jobId: `${queue}-${item}`,
            reason: wordOf(DeadLetter_Reason, reason),
            time: date(time),
            attempts,
            failures: failures.map(({ attempt, kind, reason, time }) => ({
                attempt,
                kind: wordOf(FailedDelivery_Kind, kind),
                reason,
                time: date(time),
            })),
        };
    }

    get raw(): Raw {
        return this.#lease.place.raw;
    }

    get roomUid(): string {
        return this.#lease.place.session.roomUid;
    }

    get parent(): string {
        return this.#lease.place.parent;
    }

    get resource(): string {
        return `${this.parent}/jobs/${this.id}`;
    }

    get mayHaveSteps(): boolean {
        return this.attempt > 1 || this.#slots.isNamed;
    }

    get output(): Output {
        return (this.#output ??= new Output(this));
    }

    get replay(): Replay {
        return (this.#replay ??= new Replay(this));
    }

    get steps(): Steps {
        return (this.#steps ??= new Steps(this));
    }

    get isInStep(): boolean {
        return this.#output !== undefined && this.#output.authors().length > 0;
    }

    progress(value: unknown): Promise<void> {
        const progress = jobValue(value);
        if (this.isParked) return Promise.resolve();
        if (this.#unreported) return Object.assign(this.#unreported, { progress }).stored;
        const store = async () => {
            await this.#reported;
            this.#unreported = undefined;
            const request = { name: this.resource, attempt: this.attempt, progress: next.progress };
            await this.call(() => this.raw.updateJob(request)).finally(() => this.#reports--);
        };
        // A handler that overlaps its reports does not await them, and must not hold its own results back for ever.
        const stored = this.#reports++ > 0 ? store() : this.awaited(store());
        const next: { progress: Value; stored: Promise<void> } = { progress, stored };
        this.#unreported = next;
        this.#reported = next.stored.catch(ignore);
        return next.stored;
    }

    step<R>(name: string, work: () => R | Promise<R>, options: StepOptions = {}): Promise<R> {
        return this.replay.track(() => this.steps.run(name, work, options)) as Promise<R>;
    }

    sleep(name: string, ms: number): Promise<void> {
        return trackWait(this, (waits) => waits.sleep(name, ms));
    }

    waitFor<Value>(name: string, options: WaitOptions<Value> = {}): Promise<Value> {
        return trackWait(this, (waits) => waits.waitFor(name, options)).handled();
    }

    spawn<Result>(name: string, queue: string, data: unknown, options: SpawnOptions = {}): Promise<Child<Result>> {
        return new Waits(this).spawn(name, queue, data, options);
    }

    join<Result>(children: readonly Child<Result>[]): Promise<Result[]> {
        return trackWait(this, (waits) => waits.join(children as readonly Child[])) as Promise<Result[]>;
    }

    /** Settles as the handler does, or at an interruption. */
    run(handler: () => unknown): Promise<unknown> {
        return new Promise((resolve, reject) => {
            this.interrupt = reject;
            Promise.resolve(inScope({ job: this }, handler)).then(resolve, reject);
        });
    }

    /** Ends this attempt with an error that the handler cannot undo by catching it. Returns the first such error. */
    abort(error: unknown): unknown {
        return this.#lease.lose(error as Error);
    }

    /** Makes a call for this job, which cannot park meanwhile. Once it has parked, the call is never made. */
    async call<R>(request: () => Promise<R>): Promise<R> {
        while (this.#parking) await this.#parking;
        this.calls++;
        try {
            return await inScope(undefined, request);
        } finally {
            this.calls--;
            this.#replay?.wake();
        }
    }

    /** Holds results back during an operation outside steps, whose caller may then ask for an earlier one. */
    awaited<R>(operation: Promise<R>): Promise<R> {
        if (this.isInStep) return operation;
        this.awaitedCalls++;
        return operation.finally(() => {
            this.awaitedCalls--;
            this.#replay?.wake();
        });
    }

    /** `request` returns true if the cluster has parked the job. */
    async park(request: () => Promise<boolean>): Promise<void> {
        this.output.checkRepeats();
        await this.output.flush();
        let resume: () => void = ignore;
        this.#parking = new Promise((resolve) => (resume = resolve));
        try {
            this.isParked = await request();
        } finally {
            this.#parking = this.isParked ? never() : undefined;
            if (!this.isParked) resume();
        }
        if (!this.isParked) return;
        this.isOver = true;
        this.interrupt(this.abort(new JobParked(`the job ${this.id} waits without a worker`)));
    }

    /** Follows the job's record. If that fails, the next renewal notices a cancellation. */
    watch(signal: AbortSignal, listener?: (job: ApiJob) => void): void {
        const watch = async () => {
            for await (const job of jobsOf(this.raw.watchJob({ name: this.resource }, { signal }))) {
                if (job.state === JobState.CANCELLED) this.abort(new JobCancelled(`the job ${this.id} was cancelled`));
                listener?.(job);
            }
        };
        watch().catch(ignore);
    }

    /** Watches another job for `handle.result`, which keeps this job's slot. */
    watchOther<Result, Progress>(handle: JobHandle<Result, Progress>, parent: string, options?: Abortable) {
        const { queue, isPooled } = this.#lease.place;
        const isOwnQueue = handle.id.replace(/-\d+$/, "") === queue && (isPooled || parent === this.parent);
        return isOwnQueue ? this.#slots.deadlocks.watch(this.#lease, handle, options) : handle.watch(options);
    }

    /** Finishes the job's writes after its handler has returned. A short job has none, and gets no promise. */
    settle(): Promise<void> | undefined {
        this.isOver = this.isEnded = true;
        if (!this.#replay) return this.#reported;
        return this.#replay.stop().then(() => (this.isParked ? undefined : this.#reported));
    }

    /** Like `settle`, after the handler has thrown. Returns a remark for the attempt's reason, if any. */
    async settleFailure(error: unknown): Promise<string> {
        this.isOver = true;
        const remark = this.isParked ? "" : await this.#steps?.fail(error);
        this.isEnded = true;
        await this.#replay?.stop();
        return remark ?? "";
    }

    /** Adds the writes that follow those of the handler. */
    finish(tx: Transaction, result: unknown): void {
        if (this.#output?.hasMissedWait)
            throw new Retry({ delayMs: 0, spare: true, reason: "the handler has changed, so its streams start anew" });
        this.#output?.checkRepeats();
        for (const path of this.#output?.incomplete ?? []) tx.stream(path).close({ error: WRITER_FAILED, job: this });
        if (!this.#lease.delivery.keepsResult || result === undefined) return;
        let value;
        try {
            value = jobValue(result);
        } catch (error) {
            throw unstorable("the job's result", error);
        }
        tx.write({ case: "updateJob", value: { name: this.resource, attempt: this.attempt, result: value } });
    }
}

function ignore(): void {}
