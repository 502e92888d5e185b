// Sends items, and joins those that a program sends without a pause into one request.

import { timestampFromDate } from "@bufbuild/protobuf/wkt";

import { QueueFull } from "../generated/errors.js";
import type { Session } from "../session.js";
import { withTrace } from "../trace.js";
import { type Labels, duration, encode } from "../values.js";
import { coalesced } from "../waiting.js";

export const MAX_BATCH_ITEMS = 128;
/** Larger items gain little from a batch. */
const MAX_BATCHED_ITEM_BYTES = 4096;

export interface SendOptions {
    /** 0 (the default) to 9 (delivered first). */
    priority?: number;
    delayMs?: number;
    /** Earliest time of delivery. */
    at?: Date;
    ttlMs?: number;
    /** Items of one group are delivered one at a time, in order. */
    group?: string;
    /** A second item with this id is skipped, within the queue's deduplication window. */
    messageId?: string;
    headers?: Labels;
    /** Time for which the result is kept after the job's end. `submit` has a default of one day. */
    keepResultMs?: number;
}

export function newItem(
    data: unknown,
    { priority, delayMs, at, ttlMs, group, messageId, headers, keepResultMs }: SendOptions = {},
) {
    const { body, contentType } = encode(data);
    const delay = duration(delayMs);
    const deliverTime = at && timestampFromDate(at);
    const timeToLive = duration(ttlMs);
    const keepResult = duration(keepResultMs);
    headers = withTrace(headers);
    return { body, contentType, delay, deliverTime, timeToLive, priority, group, messageId, headers, keepResult };
}

/** Returns the options that the items of a batch must share, so that the server refuses them for all or none. */
function sharedOptions({ priority, delayMs, at, ttlMs, group, keepResultMs }: SendOptions): string {
    return [priority, delayMs, at?.getTime(), ttlMs, group, keepResultMs].join();
}

interface Waiting {
    item: ReturnType<typeof newItem>;
    resolve(position: bigint): void;
    reject(error: unknown): void;
}

export class Sender {
    #queue = "";
    #shared = "";
    #batch: Waiting[] = [];
    #flushSoon = coalesced(() => this.#flush());

    constructor(private readonly session: Session) {
        session.flushBatch = () => this.#flush();
    }

    send(queue: string, data: unknown, options?: SendOptions): Promise<bigint> {
        return new Promise((resolve, reject) => {
            const waiting = { item: newItem(data, options), resolve, reject };
            // A batch fails as a whole, so an item that the server might refuse travels alone.
            if (options?.messageId || options?.headers || waiting.item.body.length > MAX_BATCHED_ITEM_BYTES)
                return this.#request(queue, [waiting]);
            const shared = options ? sharedOptions(options) : "";
            if (queue !== this.#queue || shared !== this.#shared || this.#batch.length === MAX_BATCH_ITEMS)
                this.#flush();
            this.#queue = queue;
            this.#shared = shared;
            this.#batch.push(waiting);
            this.#flushSoon();
        });
    }

    #flush(): void {
        if (this.#batch.length > 0) this.#request(this.#queue, this.#batch.splice(0));
    }

    #request(parent: string, batch: Waiting[]): void {
        this.session.request("sendItems", { parent, items: batch.map(({ item }) => item) }).then(
            ({ firstItem }) => batch.forEach(({ resolve }, index) => resolve(firstItem + BigInt(index))),
            (error) => {
                const mayFitAlone = error instanceof QueueFull && batch.length > 1;
                batch.forEach((waiting) => (mayFitAlone ? this.#request(parent, [waiting]) : waiting.reject(error)));
            },
        );
    }
}
