// Runs a handler for each item of a queue or a pool.
//
//   delivered ──► waiting ──► running ──► returned: its writes and the ack, in one commit
//                    │           ├──────► threw: nack, or dead letter after `Reject`
//       stop: released           └──────► lease lost: nothing is written

import { Closed, JobCancelled, JobTimedOut, Reject, ignoring, messageOf } from "../errors.js";
import { type Delivery, JobState } from "../generated/api.js";
import { FieldInvalid, TooLarge } from "../generated/errors.js";
import { inTrace } from "../trace.js";
import { Transaction } from "../transaction.js";
import { type Schema, check, decode, duration, randomId, requireInteger } from "../values.js";
import { type Abortable, Condition, onAbort, sleep } from "../waiting.js";
import { type Job, LeasedJob, unstorable } from "./job.js";
import { type Lease, Leases } from "./leases.js";
import type { Place, Source } from "./source.js";
import { readWebhook, webhookFile } from "./webhooks.js";

const MAX_WINDOW = 1000;
const MAX_REASON_BYTES = 256;
/** The pause after a first failure. It doubles up to the queue's `maxBackoff`, which is at most 12 hours. */
const FIRST_RETRY_MS = 1000;
const MAX_DOUBLINGS = 16;
/** With the handover, this fits the ten seconds after which Docker kills a process. */
const DRAIN_MS = 8000;
const HANDOVER_MS = 1500;
/** Time after which a job with a handle is watched for its cancellation. Shorter jobs are spared that call. */
const WATCH_AFTER_MS = 200;
const MAX_TIMER_MS = 2 ** 31 - 1;

/** Stops a worker within a bounded time, because its process is about to end. */
export type Drain = () => Promise<void>;
/** Registers a drain until the returned function is called. */
export type OnShutdown = (drain: Drain) => () => void;

export type Handler<T> = (job: Job<T>, tx: Transaction) => unknown;

export interface WorkOptions extends Abortable {
    /** Stops the worker: `work` finishes the running jobs, releases the others, and returns. */
    signal?: AbortSignal;
    /** Number of jobs that run at once: 1 (the default) to 1,000. */
    concurrency?: number;
    /** Number of further items to hold ready, which other workers then cannot get; default 0. */
    prefetch?: number;
    /** Time after which the jobs of a dead worker go to others: 1 s to 12 h. Default: the queue's setting. */
    leaseMs?: number;
    /** Time that running jobs get after SIGTERM, by default 8 s. If it is given, it applies to every stop. */
    drainMs?: number;
    /** Time after which an attempt fails and its signal is aborted, whether or not the handler returns. */
    timeoutMs?: number;
    /** Name in statistics and dead letters, which must differ between workers. Default: a random one. */
    name?: string;
    /** Called for each failed attempt. Default: `console.error`. */
    onError?: (error: unknown, job: Pick<Job<unknown>, "key" | "item" | "attempt">) => void;
}

export class Worker<T> {
    #concurrency: number;
    #leases: Leases;
    #waiting: Lease[] = [];
    #running = 0;
    #isStopping = false;
    #isDraining = false;
    #failure?: unknown;
    #changed = new Condition();

    constructor(
        private readonly source: Source,
        private readonly schema: Schema<T> | undefined,
        private readonly handler: Handler<T>,
        private readonly options: WorkOptions,
    ) {
        requireInteger("timeoutMs", options.timeoutMs ?? 1, 1, MAX_TIMER_MS);
        this.#concurrency = requireInteger("concurrency", options.concurrency ?? 1, 1, MAX_WINDOW);
        this.#leases = new Leases(options.leaseMs);
    }

    async run(): Promise<void> {
        const working = this.#work();
        const dependent = {
            close: () => {
                this.#stop();
                return working;
            },
        };
        const stopObserving = this.source.onClose(() => this.#leases.loseAll());
        const stopListening = onAbort(this.options.signal, () => this.#stop());
        this.source.dependents.add(dependent);
        const unregister = this.source.onShutdown?.(() => this.#drain(working));
        await working.finally(() => {
            unregister?.();
            stopListening();
            this.source.dependents.delete(dependent);
            stopObserving();
        });
        // The program must not go on as if its work were done.
        if (this.#isDraining) await new Promise(() => {});
    }

    async #drain(working: Promise<void>): Promise<void> {
        this.#isDraining = true;
        this.#stop();
        await Promise.race([working, sleep(this.options.drainMs ?? DRAIN_MS)]);
        await Promise.race([Promise.all([working, this.#handOver()]), sleep(HANDOVER_MS)]);
    }

    async #handOver(): Promise<void> {
        const release = async (lease: Lease) => {
            await this.#nack(lease, { release: true });
            lease.lose();
        };
        await Promise.all(this.#leases.held().map(release));
    }

    async #work(): Promise<void> {
        const { prefetch = 0, leaseMs, name: consumer = `worker-${randomId(6)}` } = this.options;
        const window = this.#concurrency + requireInteger("prefetch", prefetch, 0, MAX_WINDOW - this.#concurrency);
        const unsubscribe = this.source.consume({
            request: { window, lease: duration(leaseMs), consumer },
            accept: (deliveries) => this.#accept(deliveries),
            ended: (error) => {
                this.#failure = error;
                this.#stop();
            },
        });
        await this.#changed.until(() => this.#isStopping);
        unsubscribe();
        await Promise.all(this.#waiting.splice(0).map((lease) => this.#nack(lease, { release: true })));
        const isIdle = () => this.#running === 0;
        if (this.options.drainMs === undefined) await this.#changed.until(isIdle);
        else await this.#changed.atMost(this.options.drainMs, isIdle).then(() => this.#handOver());
        if (this.#failure) ignoring(Closed)(this.#failure);
        // Items may have been on their way. If this fails, their leases expire.
        else await this.source.release(consumer).catch(() => {});
    }

    #stop(): void {
        this.#isStopping = true;
        this.#changed.notify();
    }

    #accept(deliveries: [Place, Delivery][]): void {
        for (const lease of this.#waiting) if (lease.lost) void this.#nack(lease, { release: true });
        this.#waiting = this.#waiting.filter((lease) => !lease.lost);
        for (const [place, delivery] of deliveries) {
            const lease = this.#leases.hold(place, delivery);
            if (lease) this.#waiting.push(lease);
            else place.leave?.();
        }
        this.#startJobs();
    }

    #startJobs(): void {
        for (let lease; !this.#isStopping && this.#running < this.#concurrency && (lease = this.#waiting.shift());) {
            this.#running++;
            void this.#attempt(lease).finally(() => {
                this.#running--;
                if (this.#isStopping) this.#changed.notify();
                else this.#startJobs();
            });
        }
    }

    async #attempt(lease: Lease): Promise<void> {
        if (lease.lost) return this.#nack(lease, { release: true });
        const { item, attempt } = lease.id;
        const { headers, body, contentType } = lease.delivery;
        const { place } = lease;
        const key = `${place.session.roomUid}/${place.queue}/${item}`;
        const tx = new Transaction(place);
        try {
            const sent = decode(body, contentType);
            const file = webhookFile(lease.delivery, sent);
            const value = file ? await readWebhook(place, file) : sent;
            const data = this.schema ? await check(this.schema, value).catch(rejectMisfit) : (value as T);
            const job = (tx.job = new LeasedJob(lease, key, data));
            const run = () => inTrace(headers, () => this.handler(job, tx));
            const isSupervised = lease.delivery.keepsResult || this.options.timeoutMs;
            const result = await (isSupervised ? this.#supervise(job, lease, run) : run());
            if (job.reported) await job.reported;
            // The handler may have returned early because of its signal.
            if (lease.lost) throw lease.lost;
            job.finish(tx, result);
            if (file) tx.files.delete(file.path);
            const ack = { parent: place.path, deliveries: [lease.id] };
            if (tx.seal()) await tx.commit({ case: "ackDeliveries", value: ack }).catch(rejectCertain);
            else await this.#leases.ack(lease);
            this.#leases.drop(lease);
        } catch (error) {
            tx.seal();
            await this.#nack(lease, { reject: error instanceof Reject, reason: messageOf(error, MAX_REASON_BYTES) });
            if ((lease.lost as unknown) instanceof JobCancelled) return;
            if (this.options.onError) this.options.onError(error, { key, item, attempt });
            else console.error(`attempt ${attempt} at item ${item} of ${place.path} failed:`, error);
        }
    }

    /** Aborts the job's signal when it is cancelled or out of time. */
    async #supervise(job: LeasedJob<T>, lease: Lease, run: () => unknown): Promise<unknown> {
        const { timeoutMs } = this.options;
        const ended = new AbortController();
        // If the watch fails, the next renewal notices a cancellation.
        if (lease.delivery.keepsResult) watchForCancellation(job, lease, ended.signal).catch(() => {});
        const expire = async (ms: number) => {
            await sleep(ms, ended.signal);
            throw lease.lose(new JobTimedOut(`the handler has taken more than ${ms} ms`));
        };
        try {
            return await Promise.race([run(), ...(timeoutMs ? [expire(timeoutMs)] : [])]);
        } finally {
            ended.abort();
        }
    }

    /** A nack may fail without harm, because the lease then expires. */
    async #nack(lease: Lease, how: { release?: boolean; reject?: boolean; reason?: string }): Promise<void> {
        this.#leases.drop(lease);
        const pauseMs = FIRST_RETRY_MS * 2 ** Math.min(lease.id.attempt - 1, MAX_DOUBLINGS);
        const defaultDelay = duration(pauseMs * (0.75 + Math.random() / 2));
        const request = { parent: lease.place.path, deliveries: [lease.id], defaultDelay, ...how };
        await lease.place.session.request("nackDeliveries", request).catch(() => {});
    }
}

async function watchForCancellation(job: LeasedJob<unknown>, lease: Lease, signal: AbortSignal): Promise<void> {
    await sleep(WATCH_AFTER_MS, signal);
    for await (const { body } of lease.place.raw.watchJob({ name: job.resource }, { signal })) {
        const kind = body.case === "eventBatch" ? body.value.events[0]?.kind : undefined;
        if (kind?.case === "job" && kind.value.state === JobState.CANCELLED)
            lease.lose(new JobCancelled(`the job ${job.id} was cancelled`));
    }
}

function rejectCertain(error: unknown): never {
    throw error instanceof TooLarge || error instanceof FieldInvalid ? unstorable("the job's writes", error) : error;
}

function rejectMisfit(cause: unknown): never {
    throw new Reject(`the item does not fit its type: ${messageOf(cause)}`, { cause });
}
