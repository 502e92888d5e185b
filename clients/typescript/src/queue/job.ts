// A job, as its handler sees it.

import type { Room } from "../room.js";
import { WRITER_FAILED } from "../stream/writer.js";
import type { Transaction } from "../transaction.js";
import { type Labels, date, decode, encode } from "../values.js";
import type { Lease } from "./leases.js";

export interface Job<T> {
    readonly data: T;
    /** Unique in the room, and equal to the id of the sender's handle. */
    readonly id: string;
    readonly room: Room;
    /** The same in each attempt. Use it as the idempotency key of effects outside the room. */
    readonly key: string;
    /** The item's position in its queue. */
    readonly item: bigint;
    /** 1 in the first attempt. */
    readonly attempt: number;
    readonly headers: Labels;
    readonly sender: string;
    readonly sendTime: Date;
    /** Aborted with `LeaseLost`, `JobCancelled` or `JobTimedOut` when the job's result can no longer count. */
    readonly signal: AbortSignal;
    /** Shows the sender a value of up to 4 KiB. */
    progress(value: unknown): Promise<void>;
    /** Calls `work`, unless the job has a result for this name. Returns the stored form, so a date becomes text. */
    step<R>(name: string, work: () => R | Promise<R>): Promise<R>;
}

/** A class, because an object literal with a getter is slow to create and to collect. */
export class LeasedJob<T> implements Job<T> {
    readonly item: bigint;
    readonly attempt: number;
    readonly headers: Labels;
    readonly sender: string;
    readonly sendTime: Date;
    /** Streams whose writers have not returned. They must not become complete with the job. */
    unfinishedStreams?: Set<string>;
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

    get id(): string {
        return `${this.#lease.place.queue}-${this.item}`;
    }

    get room(): Room {
        return this.#lease.place.room();
    }

    get resource(): string {
        return `${this.#lease.place.parent}/jobs/${this.id}`;
    }

    async progress(value: unknown): Promise<void> {
        await this.#lease.place.raw.updateJob({
            name: this.resource,
            attempt: this.attempt,
            progress: jobValue(value),
        });
    }

    async step<R>(step: string, work: () => R | Promise<R>): Promise<R> {
        const { raw } = this.#lease.place;
        let result: ReturnType<typeof jobValue> | undefined = (await raw.getJobStep({ name: this.resource, step }))
            .result;
        if (!result) {
            this.signal.throwIfAborted();
            result = jobValue((await work()) ?? null);
            await raw.updateJob({ name: this.resource, attempt: this.attempt, step, result });
        }
        return decode(result.data, result.contentType) as R;
    }

    /** Adds the writes that follow those of the handler. */
    finish(tx: Transaction, result: unknown): void {
        for (const path of this.unfinishedStreams ?? []) tx.stream(path).close({ error: WRITER_FAILED, job: this });
        if (this.#lease.delivery.keepsResult && result !== undefined)
            tx.write({
                case: "updateJob",
                value: { name: this.resource, attempt: this.attempt, result: jobValue(result) },
            });
    }
}

function jobValue(value: unknown): { data: Uint8Array; contentType: string } {
    const { body, contentType } = encode(value);
    return { data: body, contentType };
}
