// One queue of a room.

import { ignoring } from "./errors.js";
import {
    type Job as ApiJob,
    type Queue as ApiQueue,
    ItemState,
    type QueueItem,
    QueueSettings_State as QueueState,
} from "./generated/api.js";
import { QueueNotFound, QueueExists } from "./generated/errors.js";
import { JobHandle } from "./queue/handle.js";
import type { SendOptions } from "./queue/send.js";
import { queueSource } from "./queue/source.js";
import { type Handler, type WorkOptions, Worker } from "./queue/worker.js";
import { MAX_PAGE_SIZE, pages, present } from "./raw.js";
import type { RoomContext } from "./room.js";
import { type Schema, decode, duration } from "./values.js";

/** Number of items that `sendMany` has in flight. */
const SEND_WINDOW = 2048;
const KEEP_RESULT_MS = 86_400_000;
const STATES = {
    ready: ItemState.READY,
    leased: ItemState.LEASED,
    delayed: ItemState.DELAYED,
    grouped: ItemState.GROUPED,
};

/** The common settings of a queue. Those that are left out stay as they are. */
export interface QueueOptions {
    paused?: boolean;
    leaseMs?: number;
    maxAttempts?: number;
    backoffMs?: number;
    maxBackoffMs?: number;
    maxItems?: number;
    maxInFlight?: number;
    deadLetterQueue?: string;
}

export type Item<T> = QueueItem & { data: T };

export class Queue<T> {
    readonly name: string;
    #ctx: RoomContext;
    #path: string;
    #schema?: Schema<T>;

    /** @internal */
    constructor(ctx: RoomContext, name: string, schema?: Schema<T>) {
        this.name = name;
        this.#ctx = ctx;
        this.#path = `${ctx.parent}/queues/${name}`;
        this.#schema = schema;
    }

    /** Sends an item, and returns its position once it is durable. */
    send(data: T, options?: SendOptions): Promise<bigint> {
        return this.#ctx.sender.send(this.#path, data, options);
    }

    /** Sends an item, and returns a handle for its result. A duplicate gets the handle of the earlier item. */
    async submit<Result = unknown, Progress = unknown>(
        data: T,
        options?: SendOptions,
    ): Promise<JobHandle<Result, Progress>> {
        const item = await this.send(data, { ...options, keepResultMs: options?.keepResultMs ?? KEEP_RESULT_MS });
        return new JobHandle(this.#ctx, `${this.name}-${item}`);
    }

    /** Sends any number of items in order. After an error, some may have been sent. */
    async sendMany(all: Iterable<T>, options?: Omit<SendOptions, "messageId">): Promise<void> {
        const chunk: T[] = [];
        const sendChunk = () => Promise.all(chunk.splice(0).map((data) => this.send(data, options)));
        for (const data of all) {
            if (chunk.push(data) === SEND_WINDOW) await sendChunk();
        }
        await sendChunk();
    }

    /**
     * Runs `handler` for each item, until the signal is aborted or the room is closed.
     * Returning commits the transaction with the ack. Throwing nacks the item, and `Reject` dead-letters it.
     */
    async work(handler: Handler<T>, options: WorkOptions = {}): Promise<void> {
        await new Worker(queueSource(this.#ctx, this.name), this.#schema, handler, options).run();
    }

    /** Creates the queue, or changes its settings. */
    async configure({ paused, leaseMs, backoffMs, maxBackoffMs, maxItems, ...same }: QueueOptions): Promise<ApiQueue> {
        const settings = {
            ...same,
            state: paused === undefined ? undefined : paused ? QueueState.PAUSED : QueueState.ACTIVE,
            lease: duration(leaseMs),
            backoff: duration(backoffMs),
            maxBackoff: duration(maxBackoffMs),
            maxItems: maxItems === undefined ? undefined : BigInt(maxItems),
        };
        const request = { name: this.#path, settings };
        const created = await this.#ctx.session.request("createQueue", request).catch(ignoring(QueueExists));
        return present((created ?? (await this.#ctx.session.request("updateQueue", request))).queue);
    }

    /** Returns the counts and settings, or `undefined` if the queue does not exist. */
    async describe(): Promise<ApiQueue | undefined> {
        return (await this.#ctx.session.request("getQueue", { name: this.#path }).catch(ignoring(QueueNotFound)))
            ?.queue;
    }

    /** Lists the items in one state, without receiving or checking them. */
    async *items(state: keyof typeof STATES = "ready"): AsyncGenerator<Item<T>, void> {
        const request = { parent: this.#path, state: STATES[state], pageSize: MAX_PAGE_SIZE };
        for await (const page of pages(this.#ctx.raw.listItems, request)) {
            for (const item of page.items) {
                const { body, contentType } = present(item.content);
                yield { ...item, data: decode(body, contentType) as T };
            }
        }
    }

    /** Lists the submitted jobs, until their results expire. */
    async *jobs(): AsyncGenerator<ApiJob, void> {
        const request = { parent: this.#path, pageSize: MAX_PAGE_SIZE };
        for await (const page of pages(this.#ctx.raw.listJobs, request)) yield* page.jobs;
    }

    /** Discards the items that are not leased, and returns their number. */
    async purge(): Promise<number> {
        for (let count = 0; ;) {
            const step = await this.#ctx.session.request("purgeItems", { parent: this.#path });
            count += Number(step.purgedCount);
            if (step.remainingCount === 0n || step.purgedCount === 0n) return count;
        }
    }

    /** Deletes the queue, which must be empty. */
    async delete(): Promise<void> {
        await this.#ctx.session.request("deleteQueue", { name: this.#path });
    }
}
