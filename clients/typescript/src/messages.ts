// A room's messages: durable ones in its log, and ephemeral ones for those who listen.

import { HistoryGap } from "./errors.js";
import type * as api from "./generated/api.js";
import { pages, present } from "./raw.js";
import type { RoomContext } from "./room.js";
import { withTrace } from "./trace.js";
import { type Labels, date, decode, encode, requireInteger } from "./values.js";
import { type Abortable, Condition, Fifo } from "./waiting.js";

/** Number of unread ephemeral messages from which the oldest are dropped. */
const MAX_UNREAD = 1024;

export interface MessageOptions {
    /** A name of the program's choice, such as `chat.message`. */
    type?: string;
    headers?: Labels;
}

export interface Message<T = unknown> {
    data: T;
    /** The data as it was sent. */
    bytes: Uint8Array;
    type: string;
    headers: Labels;
    sender: string;
    time: Date;
    /** The cursor for `follow`; `0n` for an ephemeral message. */
    revision: bigint;
}

export class Messages {
    #ctx: RoomContext;

    /** @internal */
    constructor(ctx: RoomContext) {
        this.#ctx = ctx;
    }

    /** Appends a message to the log, and returns its revision. */
    async post(data: unknown, options: MessageOptions = {}): Promise<bigint> {
        const { session, parent } = this.#ctx;
        return (await session.request("postMessage", { parent, message: newMessage(data, options) })).revision;
    }

    /** Returns the newest messages of the log, the oldest of them first. */
    async last<T = unknown>(
        count: number,
        options: { types?: string[]; before?: bigint } & Abortable = {},
    ): Promise<Message<T>[]> {
        const { raw, parent } = this.#ctx;
        const pageSize = Math.min(requireInteger("count", count, 0), 1000);
        const request = { parent, pageSize, newestFirst: true, types: options.types, beforeRevision: options.before };
        const found: Message<T>[] = [];
        for await (const page of pages(raw.listMessages, request, options)) {
            for (const listed of page.messages) found.push(messageOf(present(listed.message), listed.sender, listed));
            if (found.length >= count) break;
        }
        return found.slice(0, count).reverse();
    }

    /**
     * Yields the log after a revision, or from its oldest stored message, and then each new message.
     * Throws `HistoryGap` if the room has dropped messages that the reader has not seen.
     */
    async *follow<T = unknown>({ after, signal }: { after?: bigint } & Abortable = {}): AsyncGenerator<
        Message<T>,
        void
    > {
        const { raw, session, parent } = this.#ctx;
        // A subscription would leave out this session's own messages, and could not wait for a slow reader.
        const open = (signal: AbortSignal) => raw.followMessages({ parent, afterRevision: after }, { signal });
        let hasBegun = after !== undefined;
        for await (const { body } of session.whileOpen(open, signal)) {
            if (body.case === "gap" && hasBegun) throw new HistoryGap(body.value.fromRevision, body.value.toRevision);
            hasBegun ||= body.case !== "gap";
            if (body.case === "eventBatch") yield* messagesIn<T>(body.value.events);
        }
    }

    /** Sends an ephemeral message to all listeners or to some participants. Returns the number of receivers. */
    async send(data: unknown, options: MessageOptions & { to?: string[] } = {}): Promise<number> {
        const { session, parent } = this.#ctx;
        // To the server, an empty list means all listeners.
        if (options.to?.length === 0) return 0;
        const request = { parent, message: newMessage(data, options), to: options.to };
        return (await session.request("sendEphemeral", request)).receiverCount;
    }

    /** Yields the ephemeral messages of other sessions. Some may be lost in a failover, or if the reader is slow. */
    listen<T = unknown>({ signal }: Abortable = {}): AsyncGenerator<Message<T>, void> {
        const { session, parent } = this.#ctx;
        return session.whileOpen(async function* (stopped) {
            const unread = new Fifo<Message<T>>();
            const changed = new Condition();
            const unsubscribe = session.subscribe({
                request: () => ({ resource: `${parent}/ephemeral` }),
                events(events) {
                    for (const message of messagesIn<T>(events)) unread.push(message);
                    while (unread.length > Math.max(MAX_UNREAD, events.length)) unread.shift();
                    changed.notify();
                },
                ended: (error) => changed.fail(error),
            });
            try {
                for (;;) {
                    await changed.until(() => unread.length > 0, stopped);
                    yield present(unread.shift());
                }
            } finally {
                unsubscribe();
            }
        }, signal);
    }
}

export function newMessage(data: unknown, { type, headers }: MessageOptions) {
    const { body, contentType } = encode(data);
    return { body, contentType, type, headers: withTrace(headers) };
}

function* messagesIn<T>(events: api.Event[]): Generator<Message<T>> {
    for (const event of events) {
        if (event.kind.case === "message") yield messageOf(event.kind.value, event.participant, event);
    }
}

function messageOf<T>(
    message: api.Message,
    sender: string,
    { time, revision }: Pick<api.Event, "time" | "revision">,
): Message<T> {
    const { body, contentType, type, headers } = message;
    return { data: decode(body, contentType) as T, bytes: body, type, headers, sender, time: date(time), revision };
}
