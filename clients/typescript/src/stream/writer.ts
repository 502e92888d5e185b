// Writes a stream with one request in flight, and joins what is appended meanwhile.

import { Closed } from "../errors.js";
import type { AppendToStreamResponse } from "../generated/api.js";
import { FieldInvalid } from "../generated/errors.js";
import { toJson } from "../json.js";
import { BYTES_TYPE, concat, encode, utf8 } from "../values.js";
import { Fifo } from "../waiting.js";

export const TEXT_TYPE = "text/plain";
/** Readers get this in place of the exception, which may tell too much. */
export const WRITER_FAILED = "the writer has failed";
const MAX_APPEND_BYTES = 256 << 10;

/** A running job. */
export interface Attempt {
    readonly id: string;
    readonly attempt: number;
}

export function fenceOf(job?: Attempt): { job: string; attempt: number } | undefined {
    return job && { job: job.id, attempt: job.attempt };
}

export function isJson(contentType: string): boolean {
    return /^\s*(application\/|[^;]*\+)json\s*(;|$)/i.test(contentType);
}

export function streamData(value: unknown, contentType: string): Uint8Array {
    if (isJson(contentType)) return utf8(`${toJson(value)}\n`);
    if (typeof value === "string") {
        if (/\p{Cs}/u.test(value))
            throw new FieldInvalid("the text has half of a character; a writer joins two halves");
        return utf8(value);
    }
    const encoded = encode(value);
    if (encoded.contentType === BYTES_TYPE) return encoded.body;
    throw new FieldInvalid(`a stream of ${contentType} takes text or bytes; for other values, use application/json`);
}

export class StreamWriter {
    /** The stream's size in bytes, including what is not sent yet. */
    length: number;
    #send: (data: Uint8Array, end: bigint) => Promise<AppendToStreamResponse>;
    /** Returns false to drop the data. */
    #admit?: (data: Uint8Array) => boolean;
    #contentType: string;
    #end: bigint;
    #unsent = new Fifo<Uint8Array>();
    #unsentBytes = 0;
    /** The first half of a surrogate pair. */
    #half = "";
    /** Never rejects, so a program need not await each append. */
    #sending?: Promise<void>;
    #failure?: { error: unknown };

    /** @internal */
    constructor(
        opened: AppendToStreamResponse,
        contentType: string,
        send: (data: Uint8Array, end: bigint) => Promise<AppendToStreamResponse>,
        admit?: (data: Uint8Array) => boolean,
    ) {
        this.length = Number(opened.endOffset - opened.startOffset);
        this.#end = opened.endOffset;
        this.#contentType = contentType;
        this.#send = send;
        this.#admit = admit;
    }

    /** Returns before the value is durable, unless much is unsent. Throws the error of an earlier append. */
    append(value: unknown): Promise<void> {
        if (this.#failure) throw this.#failure.error;
        if (typeof value === "string" && !isJson(this.#contentType)) {
            const text = this.#half + value;
            this.#half = /[\ud800-\udbff]/.test(text.slice(-1)) ? text.slice(-1) : "";
            value = text.slice(0, text.length - this.#half.length);
        }
        return this.push(streamData(value, this.#contentType));
    }

    /** @internal */
    push(data: Uint8Array): Promise<void> {
        if (this.#admit?.(data) === false) return Promise.resolve();
        const step = isJson(this.#contentType) ? data.length : MAX_APPEND_BYTES;
        for (let start = 0; start < data.length; start += step) this.#unsent.push(data.subarray(start, start + step));
        this.#unsentBytes += data.length;
        this.length += data.length;
        this.#sending ??= Promise.resolve().then(() => this.#drain());
        return this.#unsentBytes > MAX_APPEND_BYTES ? this.#sending : Promise.resolve();
    }

    /** Waits until all appends are durable. */
    async flush(): Promise<void> {
        while (this.#sending) await this.#sending;
        if (this.#failure) throw this.#failure.error;
    }

    /** @internal */
    async finish(): Promise<void> {
        await this.flush();
        this.#failure = { error: new Closed("the writer is closed: append before its function returns") };
        if (this.#half) throw new FieldInvalid("the text ends with half of a character");
    }

    async #drain(): Promise<void> {
        try {
            for (let first; (first = this.#unsent.shift());) {
                const parts = [first];
                let bytes = first.length;
                for (
                    let next;
                    (next = this.#unsent.peek()) && bytes + next.length <= MAX_APPEND_BYTES;
                    this.#unsent.shift()
                ) {
                    parts.push(next);
                    bytes += next.length;
                }
                this.#unsentBytes -= bytes;
                this.#end = (await this.#send(concat(parts), this.#end)).endOffset;
            }
        } catch (error) {
            this.#failure = { error };
        }
        this.#sending = undefined;
    }
}
