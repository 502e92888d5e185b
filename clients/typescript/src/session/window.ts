// Numbers a session's requests, and keeps them until they are answered.

import type { Limits, ServerFrame } from "../generated/api.js";
import { Fifo } from "../waiting.js";

/** Upper bound for the numbers and the prefix before a frame's body. */
export const HEADER_BYTES = 40;
/** Maximum number of unanswered requests that are not writes. */
const MAX_READS = 64;

export interface Request {
    /** An encoded `ClientFrame` that has only its body. */
    body: Uint8Array;
    isWrite: boolean;
    resolve(reply: ServerFrame): void;
    reject(error: unknown): void;
}

export class Window {
    /** The highest number that was sent. */
    sequence = 0;
    /** The unanswered requests by number, in their order. */
    readonly sent = new Map<number, Request>();
    readonly waiting = new Fifo<Request>();
    /** The first unanswered write and all later ones, which the server counts even if it has answered them. */
    #writes = new Fifo<{ sequence: number; bytes: number }>();
    #writeBytes = 0;
    #reads = 0;

    get acknowledged(): number {
        return (this.#writes.peek()?.sequence ?? this.sequence + 1) - 1;
    }

    get hasUnansweredWrite(): boolean {
        return this.#writes.length > 0;
    }

    get isEmpty(): boolean {
        return this.sent.size + this.waiting.length === 0;
    }

    /** Gives the next waiting request the number `sequence` and returns it, if the limits allow it. */
    admit(limits: Limits): Request | undefined {
        const request = this.waiting.peek();
        if (!request) return undefined;
        if (request.isWrite) {
            const bytes = request.body.length + HEADER_BYTES;
            const isFull =
                this.#writes.length >= limits.maxUnacknowledgedFrames ||
                this.#writeBytes + bytes > limits.maxUnacknowledgedBytes;
            // A frame that is larger than the window travels alone.
            if (isFull && this.hasUnansweredWrite) return undefined;
            this.#writes.push({ sequence: this.sequence + 1, bytes });
            this.#writeBytes += bytes;
        } else {
            if (this.#reads >= MAX_READS) return undefined;
            this.#reads++;
        }
        this.sent.set(++this.sequence, request);
        return this.waiting.shift();
    }

    /** Removes and returns the request that a reply answers. */
    answer(sequence: number): Request | undefined {
        const request = this.sent.get(sequence);
        this.sent.delete(sequence);
        if (request && !request.isWrite) this.#reads--;
        for (let first; (first = this.#writes.peek()) && !this.sent.has(first.sequence); this.#writes.shift()) {
            this.#writeBytes -= first.bytes;
        }
        return request;
    }
}
