// Runs a handler for each item of a queue.
//
//   delivered ──► waiting ──► running ──► returned: its writes and the ack, in one commit
//                    │           ├──────► threw: nack, or dead letter after `Reject`
//       stop: released           └──────► lease lost: nothing is written

import { Closed, Reject, ignoring, messageOf } from "../errors.js";
import { type Event, ItemState } from "../generated/api.js";
import { pages } from "../raw.js";
import type { RoomContext } from "../room.js";
import { inTrace } from "../trace.js";
import { Transaction } from "../transaction.js";
import { type Labels, type Schema, check, date, decode, duration, randomId, requireInteger } from "../values.js";
import { type Abortable, Condition, onAbort, sleep } from "../waiting.js";
import { type Lease, Leases } from "./leases.js";
import { MAX_BATCH_ITEMS } from "./send.js";

const MAX_WINDOW = 1000;
const MAX_REASON_BYTES = 256;
/** The pause after a first failure. It doubles up to the queue's `maxBackoff`, which is at most 12 hours. */
const FIRST_RETRY_MS = 1000;
const MAX_DOUBLINGS = 16;
/** With the handover, this fits the ten seconds after which Docker kills a process. */
const DRAIN_MS = 8000;
const HANDOVER_MS = 1500;

/** Stops a worker within a bounded time, because its process is about to end. */
export type Drain = () => Promise<void>;
/** Registers a drain until the returned function is called. */
export type OnShutdown = (drain: Drain) => () => void;

export interface Job<T> {
    readonly data: T;
    /** The same in each attempt. Use it as the idempotency key of effects outside the room. */
    readonly key: string;
    /** The item's position in its queue. */
    readonly item: bigint;
    /** 1 in the first attempt. */
    readonly attempt: number;
    readonly headers: Labels;
    readonly sender: string;
    readonly sendTime: Date;
    /** Aborted with `LeaseLost` when the job's result can no longer count. */
    readonly signal: AbortSignal;
}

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
    /** Name in statistics and dead letters, which must differ between workers. Default: a random one. */
    name?: string;
    /** Called for each failed attempt. Default: `console.error`. */
    onError?: (error: unknown, job: Pick<Job<unknown>, "key" | "item" | "attempt">) => void;
}

export class Worker<T> {
    #parent: string;
    #concurrency: number;
    #leases: Leases;
    #waiting: Lease[] = [];
    #running = 0;
    #isStopping = false;
    #isDraining = false;
    #failure?: unknown;
    #changed = new Condition();

    constructor(
        private readonly ctx: RoomContext,
        private readonly queue: string,
        private readonly schema: Schema<T> | undefined,
        private readonly handler: Handler<T>,
        private readonly options: WorkOptions,
    ) {
        this.#parent = `${ctx.parent}/queues/${queue}`;
        this.#concurrency = requireInteger("concurrency", options.concurrency ?? 1, 1, MAX_WINDOW);
        this.#leases = new Leases(ctx.session, this.#parent, options.leaseMs);
    }

    async run(): Promise<void> {
        const working = this.#work();
        const dependent = {
            close: () => {
                this.#stop();
                return working;
            },
        };
        const observer = { ended: () => this.#leases.loseAll() };
        const stopListening = onAbort(this.options.signal, () => this.#stop());
        this.ctx.dependents.add(dependent);
        this.ctx.session.observers.add(observer);
        const unregister = this.ctx.onShutdown?.(() => this.#drain(working));
        await working.finally(() => {
            unregister?.();
            stopListening();
            this.ctx.dependents.delete(dependent);
            this.ctx.session.observers.delete(observer);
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
        const { session } = this.ctx;
        const { prefetch = 0, leaseMs, name: consumer = `worker-${randomId(6)}` } = this.options;
        const window = this.#concurrency + requireInteger("prefetch", prefetch, 0, MAX_WINDOW - this.#concurrency);
        const unsubscribe = session.subscribe({
            request: () => ({ resource: this.#parent, window, lease: duration(leaseMs), consumer }),
            events: (events) => this.#accept(events),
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
        else if (session.status === "connected") await this.#releaseUndelivered(consumer).catch(() => {});
    }

    /** Releases the items that were on their way when the subscription ended. If this fails, their leases expire. */
    async #releaseUndelivered(consumer: string): Promise<void> {
        const { session } = this.ctx;
        const parent = this.#parent;
        const list = (page: { pageToken?: string }) =>
            session.request("listItems", { parent, state: ItemState.LEASED, pageSize: MAX_BATCH_ITEMS, ...page });
        for await (const { items } of pages(list, {})) {
            const own = items.filter((item) => item.consumer === consumer);
            const deliveries = own.map(({ item, attempts }) => ({ item, attempt: attempts }));
            if (own.length > 0) await session.request("nackDeliveries", { parent, deliveries, release: true });
        }
    }

    #stop(): void {
        this.#isStopping = true;
        this.#changed.notify();
    }

    #accept(events: Event[]): void {
        for (const lease of this.#waiting) if (lease.lost) void this.#nack(lease, { release: true });
        this.#waiting = this.#waiting.filter((lease) => !lease.lost);
        for (const { kind } of events) {
            const lease = kind.case === "delivery" && this.#leases.hold(kind.value);
            if (lease) this.#waiting.push(lease);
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
        const key = `${this.ctx.session.roomUid}/${this.queue}/${item}`;
        const tx = new Transaction(this.ctx);
        try {
            const value = decode(body, contentType);
            const data = this.schema ? await check(this.schema, value).catch(rejectMisfit) : (value as T);
            const job = new LeasedJob(lease, key, data);
            await inTrace(headers, () => this.handler(job, tx));
            // The handler may have returned early because of its signal.
            if (lease.lost) throw lease.lost;
            if (tx.seal())
                await tx.commit({ case: "ackDeliveries", value: { parent: this.#parent, deliveries: [lease.id] } });
            else await this.#leases.ack(lease);
            this.#leases.drop(lease);
        } catch (error) {
            tx.seal();
            await this.#nack(lease, { reject: error instanceof Reject, reason: messageOf(error, MAX_REASON_BYTES) });
            if (this.options.onError) this.options.onError(error, { key, item, attempt });
            else console.error(`attempt ${attempt} at item ${item} of ${this.#parent} failed:`, error);
        }
    }

    /** A nack may fail without harm, because the lease then expires. */
    async #nack(lease: Lease, how: { release?: boolean; reject?: boolean; reason?: string }): Promise<void> {
        this.#leases.drop(lease);
        const pauseMs = FIRST_RETRY_MS * 2 ** Math.min(lease.id.attempt - 1, MAX_DOUBLINGS);
        const defaultDelay = duration(pauseMs * (0.75 + Math.random() / 2));
        const request = { parent: this.#parent, deliveries: [lease.id], defaultDelay, ...how };
        await this.ctx.session.request("nackDeliveries", request).catch(() => {});
    }
}

/** A class, because an object literal with a getter is slow to create and to collect. */
class LeasedJob<T> implements Job<T> {
    readonly item: bigint;
    readonly attempt: number;
    readonly headers: Labels;
    readonly sender: string;
    readonly sendTime: Date;
    #lease: Lease;

    constructor(
        lease: Lease,
        readonly key: string,
        readonly data: T,
    ) {
        this.item = lease.id.item;
        this.attempt = lease.id.attempt;
        this.headers = lease.delivery.headers;
        this.sender = lease.delivery.sender;
        this.sendTime = date(lease.delivery.sendTime);
        this.#lease = lease;
    }

    get signal(): AbortSignal {
        return this.#lease.signal;
    }
}

function rejectMisfit(cause: unknown): never {
    throw new Reject(`the item does not fit its type: ${messageOf(cause)}`, { cause });
}
