// One end of a call: numbered frames, parts of items, and credit in both directions (docs/design/calls.md).

import { type MessageInitShape, create } from "@bufbuild/protobuf";

import {
    type CallEndSchema,
    type CallFrame,
    CallFrameSchema,
    type CallItem,
    CallItemSchema,
    type CallEnd,
    type CallOpen,
} from "../generated/api.js";
import { CallCancelled, FieldInvalid, TooLarge } from "../generated/errors.js";
import { type Encoded, concat, decode, utf8 } from "../values.js";
import { Condition } from "../waiting.js";

const FRAME_COST = 256;
const PART_BYTES = 256 << 10;
const WINDOW_BYTES = 512 << 10;
const MAX_ITEM_BYTES = 16 << 20;

export type End = MessageInitShape<typeof CallEndSchema>;

export function cost(item: CallItem | undefined): number {
    return item ? FRAME_COST + utf8(item.contentType).length + item.metadata.length + item.data.length : 0;
}

export class Pipe {
    #stopped = new AbortController();
    readonly signal = this.#stopped.signal;
    /** The end of the incoming direction. */
    receivedEnd?: CallEnd;
    #changed = new Condition();
    /** `arrived`, `consumed` and `reported` are total costs. */
    #in = { unread: [] as CallFrame[], sequence: 0n, arrived: 0, consumed: 0, reported: 0, isEnded: false };
    /** `offset` is the cost of all earlier frames, and `next` the index of the next frame to send. */
    #out = {
        unconfirmed: [] as { frame: CallFrame; offset: number }[],
        next: 0,
        sequence: 0n,
        written: 0,
        consumed: 0,
        isEnded: false,
    };

    constructor(
        private readonly role: "tool" | "caller",
        readonly peer: bigint,
        readonly id: bigint,
        private readonly send: (frame: CallFrame) => void,
    ) {}

    /** Takes a frame of the other end. Throws if the call cannot go on. */
    receive(frame: CallFrame): void {
        this.#confirm(frame);
        const input = this.#in;
        if (frame.sequence === input.sequence + 1n && !input.isEnded) {
            if (frame.end?.failure && this.role === "tool")
                throw new CallCancelled("the caller has cancelled the call");
            if (frame.item && input.arrived >= input.consumed + WINDOW_BYTES)
                throw new FieldInvalid("an item came without credit");
            input.sequence++;
            this.receivedEnd = frame.end;
            input.arrived += cost(frame.item);
            input.isEnded = frame.end !== undefined;
            if (frame.item && (this.role === "caller" || !this.#out.isEnded)) input.unread.push(frame);
        } else if (frame.sequence > 0n && frame.sequence <= input.sequence) {
            this.report();
        }
        this.#changed.notify();
    }

    /** Yields the incoming values. Reading grants credit. */
    async *inputs(): AsyncGenerator<unknown, void> {
        const input = this.#in;
        let parts: CallItem[] = [];
        for (let size = 0; ;) {
            await this.#changed.until(() => input.unread.length > 0 || input.isEnded, this.signal);
            const frame = input.unread.shift();
            if (!frame?.item) break;
            input.consumed += cost(frame.item);
            if (!input.isEnded && input.consumed - input.reported >= WINDOW_BYTES / 4) this.report();
            if (parts.length === 0 || frame.item.data.length > 0) parts.push(frame.item);
            checkSize((size += frame.item.data.length));
            if (frame.continued) continue;
            const type = parts[0]?.contentType;
            yield size === 0 && !type ? undefined : decode(concat(parts.map((part) => part.data)), type);
            parts = [];
            size = 0;
        }
        if (parts.length > 0) throw new FieldInvalid("the input ended inside an item");
    }

    /** Waits until the caller has read enough for another item. */
    writable(): Promise<void> {
        return this.#changed.until(() => this.#out.written < this.#out.consumed + WINDOW_BYTES, this.signal);
    }

    write({ body, contentType }: Encoded, end?: End, open?: CallOpen): void {
        checkSize(body.length);
        for (let at = 0; at === 0 || at < body.length; at += PART_BYTES) {
            const item = create(CallItemSchema, {
                contentType: at === 0 ? contentType : "",
                data: body.subarray(at, at + PART_BYTES),
            });
            const continued = at + PART_BYTES < body.length;
            this.#push({ item, continued, open: at === 0 ? open : undefined, end: continued ? undefined : end });
        }
    }

    /** Ends the output, unless it has ended. */
    end(end: End): void {
        this.#push({ end });
    }

    /** Aborts the signal of an unfinished tool. The output takes no more frames after `end`. */
    stop(reason: unknown, end?: End): void {
        if (this.#out.isEnded && this.#in.isEnded) return;
        if (end) this.end(end);
        this.#out.isEnded = true;
        this.#stopped.abort(reason);
    }

    /** Fails the reader once it has read what has arrived. */
    fail(reason: unknown): void {
        this.#changed.fail(reason);
    }

    resend(): void {
        this.#out.next = 0;
        this.#sendAllowed();
        this.report();
    }

    /** Sends a frame with the present confirmation and credit. */
    report(frame: CallFrame = create(CallFrameSchema)): void {
        const { sequence: received, consumed } = this.#in;
        this.#in.reported = consumed;
        this.send({
            ...frame,
            peer: this.peer,
            call: this.id,
            toCaller: this.role === "tool",
            received,
            consumed: BigInt(consumed),
        });
    }

    #push(fields: { open?: CallOpen; item?: CallItem; continued?: boolean; end?: End }): void {
        const output = this.#out;
        if (output.isEnded) return;
        output.isEnded = fields.end !== undefined;
        output.unconfirmed.push({
            frame: create(CallFrameSchema, { ...fields, sequence: ++output.sequence }),
            offset: output.written,
        });
        output.written += cost(fields.item);
        this.#sendAllowed();
    }

    #confirm({ received, consumed }: CallFrame): void {
        const output = this.#out;
        while (output.unconfirmed[0] && output.unconfirmed[0].frame.sequence <= received) {
            output.unconfirmed.shift();
            output.next = Math.max(0, output.next - 1);
        }
        // Unconfirmed frames earn no credit, so their number stays bounded.
        const confirmedCost = output.unconfirmed[0]?.offset ?? output.written;
        output.consumed = Math.max(output.consumed, Math.min(Number(consumed), confirmedCost));
        this.#sendAllowed();
    }

    #sendAllowed(): void {
        const output = this.#out;
        for (let part; (part = output.unconfirmed[output.next]); output.next++) {
            if (part.frame.item && part.offset >= output.consumed + WINDOW_BYTES) return;
            this.report(part.frame);
        }
    }
}

function checkSize(bytes: number): void {
    if (bytes > MAX_ITEM_BYTES)
        throw new TooLarge("an item of a call may have 16 MiB: stream it, or store it as a file");
}
