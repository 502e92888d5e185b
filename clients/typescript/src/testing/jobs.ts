// The cluster's rules for jobs, in memory and on a clock that a test moves.

import { create } from "@bufbuild/protobuf";
import { type Duration, durationMs, timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";

import type * as api from "../generated/api.js";
import {
    JobSchema,
    JobState,
    JobStepSchema,
    JobStep_Kind as Kind,
    JobStep_State as State,
    JobValueSchema,
} from "../generated/api.js";
import { ConditionFailed, JobEnded, JobNotFound, TooLarge } from "../generated/errors.js";
import { utf8 } from "../values.js";
import { Condition } from "../waiting.js";

const MAX_VALUE_BYTES = 256 << 10;
const MAX_SPARED = 100;
const DEFAULT_SETTINGS = { maxAttempts: 10, maxBackoffMs: 60_000 };

type Signal = Pick<api.SignalJobRequest, "signal" | "value">;

export class MemoryJob {
    readonly record: api.Job;
    readonly steps = new Map<string, api.JobStep>();
    readonly signals: Signal[] = [];
    uncountedAttempts = 0;
    spared = 0;
    parkedAfterStep?: number;
    /** The attempt that the last wake has started. */
    wokenAttempt?: number;
    /** The consumer that holds the job, or held it last. */
    consumer = "";

    constructor(
        readonly queue: string,
        readonly item: bigint,
        readonly content: api.NewItem,
        readonly sendMs: number,
        public readyMs: number,
    ) {
        this.record = create(JobSchema, { id: `${queue}-${item}`, state: JobState.WAITING });
    }

    get hasEnded(): boolean {
        return [JobState.COMPLETE, JobState.FAILED, JobState.CANCELLED].includes(this.record.state);
    }

    isHeldBy(attempt: number): boolean {
        return this.record.state === JobState.RUNNING && this.record.attempt === attempt;
    }

    get openWaits(): api.JobStep[] {
        return [...this.steps.values()].filter((step) => step.state === State.OPEN);
    }
}

export class MemoryJobs {
    readonly all = new Map<string, MemoryJob>();
    readonly changed = new Condition();
    now = Date.now();
    #queues = new Map<string, { lastItem: bigint } & typeof DEFAULT_SETTINGS>();

    constructor(private readonly onEnd: (job: MemoryJob) => void) {}

    /** The next time at which a wait or a delay ends. */
    get nextMs(): number {
        const times = [...this.all.values()].flatMap((job) => [
            job.record.state === JobState.WAITING && job.readyMs > this.now ? job.readyMs : Infinity,
            ...job.openWaits.map(deadlineOf),
        ]);
        return times.reduce((one, other) => Math.min(one, other), Infinity);
    }

    moveTo(now: number): void {
        this.now = now;
        for (const job of this.all.values())
            for (const wait of job.openWaits.filter((one) => deadlineOf(one) <= now))
                this.#endStep(job, wait, wait.kind === Kind.SLEEP ? State.COMPLETE : State.TIMED_OUT);
    }

    queue(name: string) {
        const queue = this.#queues.get(name) ?? { lastItem: 0n, ...DEFAULT_SETTINGS };
        this.#queues.set(name, queue);
        return queue;
    }

    /** Takes a job's id, or a resource name that ends with it. */
    find(name: string): MemoryJob {
        const job = this.all.get(lastPart(name));
        if (!job) throw new JobNotFound(`${name} does not exist`);
        return job;
    }

    held({ name, attempt }: { name: string; attempt: number }): MemoryJob {
        const job = this.find(name);
        if (job.isHeldBy(attempt)) return job;
        throw new ConditionFailed(`attempt ${attempt} does not hold ${name}`);
    }

    send(queue: string, item: api.NewItem): MemoryJob {
        const readyMs = item.deliverTime ? timestampMs(item.deliverTime) : this.now + msOf(item.delay);
        const job = new MemoryJob(queue, ++this.queue(queue).lastItem, item, this.now, readyMs);
        this.all.set(job.record.id, job);
        return job;
    }

    check(request: api.UpdateJobRequest): MemoryJob {
        if (request.result && request.result.data.length > MAX_VALUE_BYTES)
            throw new TooLarge(`result: the limit is ${MAX_VALUE_BYTES} bytes`);
        return this.held(request);
    }

    update(request: api.UpdateJobRequest): number {
        const { step: name, result, progress, failed, nested, forget } = request;
        const job = this.check(request);
        if (progress) job.record.progress = progress;
        const known = job.steps.get(name);
        if (forget && known?.kind === Kind.SIGNAL) return this.#withdraw(job, known);
        if (forget) job.steps.delete(name);
        if (result && !name) job.record.result = result;
        if (!result || !name) return 0;
        const step = this.#add(job, { name, kind: Kind.WORK, nested });
        this.#endStep(job, step, failed ? State.FAILED : State.COMPLETE, result);
        return step.number;
    }

    beginWait(request: api.BeginJobWaitRequest): number {
        const { step: name, signal, timeout } = request;
        const job = this.held(request);
        // A withdrawn wait that begins anew is the newest.
        job.steps.delete(name);
        const expireTime = timeout && timestampFromMs(this.now + msOf(timeout));
        const wait = this.#add(job, { name, kind: signal ? Kind.SIGNAL : Kind.SLEEP, signal, expireTime });
        const early = job.signals.findIndex((given) => given.signal === signal);
        if (early >= 0) this.#endStep(job, wait, State.COMPLETE, job.signals.splice(early, 1)[0]?.value);
        this.moveTo(this.now);
        return wait.number;
    }

    spawn(request: api.SpawnJobRequest, item: api.NewItem): string {
        const job = this.held(request);
        const { record } = this.send(request.queue, item);
        record.parent = job.record.id;
        return this.#add(job, { name: request.step, kind: Kind.CHILD, child: record.id }).child;
    }

    park(request: api.ParkJobRequest): boolean {
        const job = this.held(request);
        const waits = job.openWaits.filter(({ name }) => request.steps.includes(name));
        if (waits.length < request.steps.length) return false;
        Object.assign(job.record, { state: JobState.PARKED, waits });
        job.parkedAfterStep = job.record.lastStep;
        job.uncountedAttempts++;
        return true;
    }

    signal(request: api.SignalJobRequest): void {
        const job = this.find(request.name);
        if (job.hasEnded) throw new JobEnded(`${request.name} has ended, and takes no signal`);
        if (!this.#give(job, request)) job.signals.push(request);
    }

    nack(job: MemoryJob, { release, reject, spare, reason, delay, defaultDelay }: api.NackDeliveriesRequest): void {
        const { maxAttempts, maxBackoffMs } = this.queue(job.queue);
        if (release || (spare && job.spared++ < MAX_SPARED)) job.uncountedAttempts++;
        const isLast = maxAttempts > 0 && job.record.attempt - job.uncountedAttempts >= maxAttempts;
        if (reject || isLast) return this.end(job, JobState.FAILED, reason);
        job.record.state = JobState.WAITING;
        job.readyMs = this.now + (release ? 0 : delay ? msOf(delay) : Math.min(msOf(defaultDelay), maxBackoffMs));
    }

    end(job: MemoryJob, state: JobState, error = ""): void {
        const { record, openWaits } = job;
        Object.assign(record, { state, error, waits: [] });
        for (const { name, child } of openWaits) {
            job.steps.delete(name);
            if (child && state === JobState.CANCELLED) this.end(this.find(child), state);
        }
        this.onEnd(job);
        record.attempt = 0;
        const parent = this.all.get(record.parent);
        const wait = parent?.openWaits.find(({ child }) => child === record.id);
        if (!parent || !wait) return;
        if (state === JobState.COMPLETE) this.#endStep(parent, wait, State.COMPLETE, record.result);
        else if (state === JobState.CANCELLED) this.#endStep(parent, wait, State.CANCELLED);
        else
            this.#endStep(
                parent,
                wait,
                State.FAILED,
                create(JobValueSchema, { data: utf8(error), contentType: "text/plain" }),
            );
    }

    /** Ends the newest open wait for a signal. Returns false if there is none. */
    #give(job: MemoryJob, { signal, value }: Signal): boolean {
        const wait = job.openWaits.findLast((one) => one.signal === signal);
        if (wait) this.#endStep(job, wait, State.COMPLETE, value);
        return wait !== undefined;
    }

    #withdraw(job: MemoryJob, wait: api.JobStep): number {
        const { state, signal, value } = wait;
        if (state !== State.OPEN && state !== State.COMPLETE) return 0;
        this.#endStep(job, wait, State.CANCELLED);
        if (state === State.COMPLETE && !this.#give(job, { signal, value })) job.signals.unshift({ signal, value });
        return wait.number;
    }

    #add(job: MemoryJob, fields: Partial<Omit<api.JobStep, "$typeName">> & { name: string }): api.JobStep {
        const step = create(JobStepSchema, { ...fields, state: State.OPEN, time: timestampFromMs(this.now) });
        job.steps.set(step.name, step);
        return step;
    }

    #endStep(job: MemoryJob, step: api.JobStep, state: State, value?: api.JobValue): void {
        Object.assign(step, { state, value, number: ++job.record.lastStep, time: timestampFromMs(this.now) });
        if (!job.record.waits.includes(step)) return;
        Object.assign(job.record, { state: JobState.WAITING, waits: [] });
        job.wokenAttempt = job.record.attempt + 1;
    }
}

export function lastPart(name: string): string {
    return name.slice(name.lastIndexOf("/") + 1);
}

export function msOf(time?: Duration): number {
    return time ? durationMs(time) : 0;
}

function deadlineOf({ expireTime }: api.JobStep): number {
    return expireTime ? timestampMs(expireTime) : Infinity;
}
