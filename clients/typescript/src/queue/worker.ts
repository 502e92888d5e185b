// Runs a handler for each item of a queue or a pool, in a limited number of slots.
//
//   delivered ──► waiting ──► running, which `attempt.ts` settles
//                    └──────► stop: released

import { Closed, ignoring } from "../errors.js";
import type { Delivery } from "../generated/api.js";
import type { Transaction } from "../transaction.js";
import { type Schema, duration, randomId, requireInteger } from "../values.js";
import { type Abortable, Condition, onAbort, sleep } from "../waiting.js";
import { type Work, attempt } from "./attempt.js";
import { DeadlockGuard } from "./deadlock.js";
import type { Job } from "./job.js";
import { type Lease, Leases } from "./leases.js";
import type { Place, Source } from "./source.js";

const MAX_WINDOW = 1000;
/** With the handover, this fits the ten seconds after which Docker kills a process. */
const DRAIN_MS = 8000;
const HANDOVER_MS = 1500;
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
    /** Time after which an attempt fails and its signal is aborted. It starts anew after each wait. */
    timeoutMs?: number;
    /** Name in statistics and dead letters, which must differ between workers. Default: a random one. */
    name?: string;
    /** Called for each failed attempt. Default: `console.error`. */
    onError?: (error: unknown, job: Pick<Job<unknown>, "key" | "item" | "attempt">) => void;
}

export class Worker<T> {
    #concurrency: number;
    #leases: Leases;
    #shared: Work<T>;
    #waiting: Lease[] = [];
    #running = 0;
    #isStopping = false;
    #isDraining = false;
    #failure?: unknown;
    #changed = new Condition();

    constructor(
        private readonly source: Source,
        schema: Schema<T> | undefined,
        handler: Handler<T>,
        private readonly options: WorkOptions,
    ) {
        requireInteger("timeoutMs", options.timeoutMs ?? 1, 1, MAX_TIMER_MS);
        this.#concurrency = requireInteger("concurrency", options.concurrency ?? 1, 1, MAX_WINDOW);
        this.#leases = new Leases(options.leaseMs);
        const deadlocks = new DeadlockGuard(this.#concurrency);
        this.#shared = {
            handler,
            schema,
            options,
            leases: this.#leases,
            deadlocks,
            isNamed: options.name !== undefined,
        };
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
            await this.#release(lease);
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
        await Promise.all(this.#waiting.splice(0).map((lease) => this.#release(lease)));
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
        for (const lease of this.#waiting) if (lease.lost) void this.#release(lease);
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
            void (lease.lost ? this.#release(lease) : attempt(this.#shared, lease)).finally(() => {
                this.#running--;
                if (this.#isStopping) this.#changed.notify();
                else this.#startJobs();
            });
        }
    }

    #release(lease: Lease): Promise<void> {
        return this.#leases.nack(lease, { release: true });
    }
}
