// A job, as its handler sees it.

import { durationMs } from "@bufbuild/protobuf/wkt";

import { Reject, messageOf } from "../errors.js";
import type { AppendToStreamRequest } from "../generated/api.js";
import { FieldInvalid, TooLarge } from "../generated/errors.js";
import type { Room } from "../room.js";
import { WRITER_FAILED } from "../stream/writer.js";
import type { Transaction } from "../transaction.js";
import { type Labels, date, decode, encode } from "../values.js";
import type { Lease } from "./leases.js";
import { Output, type Value, unpack } from "./output.js";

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
    /** Shows the sender a value of up to 4 KiB. It need not be awaited, and the last call counts. */
    progress(value: unknown): Promise<void>;
    /** Calls `work`, unless an earlier attempt has finished this step. Returns the stored form: a date becomes text. */
    step<R>(name: string, work: () => R | Promise<R>): Promise<R>;
}

/** A class, because an object literal with a getter is slow to create and to collect. */
export class LeasedJob<T> implements Job<T> {
    readonly item: bigint;
    readonly attempt: number;
    readonly headers: Labels;
    readonly sender: string;
    readonly sendTime: Date;
    /** Settles after the newest progress is stored. It never rejects. */
    reported?: Promise<void>;
    #lease: Lease;
    #output?: Output;
    #unreported?: { progress: Value; stored: Promise<void> };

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

    get output(): Output {
        return (this.#output ??= new Output());
    }

    get isInStep(): boolean {
        return this.#output?.isInStep ?? false;
    }

    progress(value: unknown): Promise<void> {
        const progress = jobValue(value);
        if (this.#unreported) return Object.assign(this.#unreported, { progress }).stored;
        const store = async () => {
            await this.reported;
            this.#unreported = undefined;
            await this.#lease.place.raw.updateJob({
                name: this.resource,
                attempt: this.attempt,
                progress: next.progress,
            });
        };
        const next: { progress: Value; stored: Promise<void> } = { progress, stored: store() };
        this.#unreported = next;
        this.reported = next.stored.catch(() => {});
        return next.stored;
    }

    async step<R>(step: string, work: () => R | Promise<R>): Promise<R> {
        const { stepNames } = this.output;
        if (stepNames.has(step))
            throw new FieldInvalid(`the job has two steps named "${step}": add a number to the name`);
        stepNames.add(step);
        try {
            const { result: stored } = await this.#lease.place.raw.getJobStep({ name: this.resource, step });
            const { data, contentType } = await (stored ? this.#repeat(...unpack(stored)) : this.#run(step, work));
            return decode(data, contentType) as R;
        } catch (error) {
            stepNames.delete(step);
            throw error;
        }
    }

    async #run(step: string, work: () => unknown): Promise<Value> {
        this.signal.throwIfAborted();
        const what = `the result of the step "${step}"`;
        const [result, stored] = await this.output.runStep(async () => {
            const returned = await work();
            // Some libraries end a stream without an error when its signal is aborted.
            this.signal.throwIfAborted();
            return resultValue(what, returned ?? null);
        });
        const request = { name: this.resource, attempt: this.attempt, step, result: stored };
        if (stored)
            await this.#lease.place.raw.updateJob(request).catch((error) => {
                throw error instanceof TooLarge ? unstorable(what, error) : error;
            });
        return result;
    }

    async #repeat(appends: AppendToStreamRequest[], result: Value): Promise<Value> {
        for (const { name, contentType, data, restart, ttl } of appends) {
            const path = name.slice("streams/".length);
            const options = { job: this, resume: !restart, ttlMs: ttl && durationMs(ttl) };
            const open = this.output.openWriters.get(path);
            await (open?.push(data) ?? this.room.stream(path, contentType).write((out) => out.push(data), options));
        }
        return result;
    }

    /** Adds the writes that follow those of the handler. */
    finish(tx: Transaction, result: unknown): void {
        for (const path of this.#output?.broken ?? []) tx.stream(path).close({ error: WRITER_FAILED, job: this });
        if (this.#lease.delivery.keepsResult && result !== undefined)
            tx.write({
                case: "updateJob",
                value: { name: this.resource, attempt: this.attempt, result: resultValue("the job's result", result) },
            });
    }
}

/** Fails the job at once, because further attempts would pay for the same failure. */
export function unstorable(what: string, cause: unknown): Reject {
    return new Reject(`${what} cannot be stored: ${messageOf(cause)}`, { cause });
}

function resultValue(what: string, value: unknown): Value {
    try {
        return jobValue(value);
    } catch (error) {
        throw unstorable(what, error);
    }
}

function jobValue(value: unknown): Value {
    const { body, contentType } = encode(value);
    return { data: body, contentType };
}
