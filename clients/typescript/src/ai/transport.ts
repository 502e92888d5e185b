// The browser's side of a chat: submits each turn as a job, and reads its answer from the job's stream.

import type { ChatTransport, UIMessage, UIMessageChunk } from "ai";

import { JobCancelled, ignoring } from "../errors.js";
import { JobNotFound, StreamNotFound } from "../generated/errors.js";
import type { Room } from "../room.js";
import { Condition, onAbort, sleep } from "../waiting.js";
import { answersOf, withAnswers } from "./answers.js";
import { Attempts, chunksOf, streamOf } from "./chunks.js";
import { type Head, History, type Request } from "./history.js";

type Chunks = ReadableStream<UIMessageChunk>;
type SendOptions<Message extends UIMessage> = Parameters<ChatTransport<Message>["sendMessages"]>[0];

/** Two of the functions that `useChat` returns. */
export interface ChatView<Message extends UIMessage = UIMessage> {
    setMessages(change: (messages: Message[]) => Message[]): void;
    resumeStream(): Promise<void>;
}

export class RoomChatTransport<Message extends UIMessage = UIMessage> implements ChatTransport<Message> {
    readonly resumeStreamIsReplay = true;
    #room: Room;
    #name: string;
    #history: History;
    /** Number of answers that the chat awaits or reads. Meanwhile `follow` leaves its messages alone. */
    #readers = 0;
    #changed = new Condition();
    /** The job whose answer the chat has, beyond the stored messages. */
    #shown?: string;
    /** The id of the job that was submitted last. */
    #submitted?: Promise<string | undefined>;
    /** The error that has ended `follow`. */
    #failure?: unknown;

    /** `name` is the chat's queue, and the prefix of its entries and streams. */
    constructor(room: Room, { name = "chat" }: { name?: string } = {}) {
        this.#room = room;
        this.#name = name;
        this.#history = new History(room, name);
    }

    /**
     * Keeps a chat equal to the room's: loads the messages, and resumes each answer that began elsewhere.
     * Returns the function that ends this. An error becomes the chat's.
     */
    follow(view: ChatView<Message>): () => void {
        const stopped = new AbortController();
        this.#shown = this.#failure = undefined;
        this.#follow(view, stopped.signal).catch((error: unknown) => {
            if (stopped.signal.aborted) return;
            this.#failure = error;
            return view.resumeStream();
        });
        return () => stopped.abort();
    }

    /** Cancels the answer for all readers. The chat's own `stop` only stops reading: React calls it on unmounting. */
    async stop(): Promise<void> {
        const submitted = await this.#submitted;
        if (submitted && (await this.#room.job(submitted).cancel().catch(ignoring(JobNotFound)))) return;
        const head = await this.#head();
        if (head?.isOpen) await this.#room.job(head.job).cancel();
    }

    sendMessages({ messages, body, abortSignal }: SendOptions<Message>): Promise<Chunks> {
        const last = messages.at(-1);
        const request =
            last?.role === "assistant"
                ? { messageId: last.id, answers: answersOf(last) }
                : { message: last as Message };
        const submitted = this.#room
            .queue<Request>(this.#name)
            .submit({ ...request, body }, { group: this.#name })
            .then(({ id }) => id);
        this.#submitted = submitted.catch(() => undefined);
        return this.#read(submitted, "own", abortSignal) as Promise<Chunks>;
    }

    reconnectToStream({ abortSignal }: { abortSignal?: AbortSignal }): Promise<Chunks | null> {
        const failure = this.#failure;
        this.#failure = undefined;
        if (failure) return Promise.reject(failure);
        const job = this.#head().then((head) => (head?.isOpen ? head.job : undefined));
        return this.#read(job, "resumed", abortSignal);
    }

    #head(): Promise<Head | undefined> {
        return this.#room.state.get(this.#history.headKey);
    }

    async #follow(view: ChatView<Message>, signal: AbortSignal): Promise<void> {
        for await (const values of this.#room.state.watch(this.#history.prefix, { signal })) {
            const { head, messages } = this.#history.parse(values);
            let isBehind;
            do {
                await this.#changed.until(() => this.#readers === 0, signal);
                // The chat takes its last chunks, and may send the answers to tool calls.
                await sleep(0, signal);
                isBehind = await this.#isBehind(head);
            } while (this.#readers > 0);
            if (isBehind || signal.aborted) continue;
            this.#shown = undefined;
            view.setMessages((own) => withOwnAnswers(messages, own) as Message[]);
            if (head?.isOpen) void view.resumeStream();
        }
    }

    /** True if the messages under this head may lack an answer that the chat shows. */
    async #isBehind(head?: Head): Promise<boolean> {
        if (!this.#shown) return false;
        if (head?.job === this.#shown) return head.isOpen;
        const current = await this.#head();
        return current?.job !== head?.job || current?.isOpen !== head?.isOpen;
    }

    async #read(found: Promise<string | undefined>, kind: "own" | "resumed", abort?: AbortSignal) {
        const stopped = new AbortController();
        const stop = () => stopped.abort();
        const stopListening = onAbort(abort, stop);
        this.#readers++;
        onAbort(stopped.signal, () => {
            stopListening();
            this.#readers--;
            this.#changed.notify();
        });
        let job;
        try {
            job = await found;
        } finally {
            if (!job) stop();
        }
        if (!job) return null;
        this.#shown = job;
        return streamOf(this.#chunks(job, kind, stopped), stop);
    }

    async *#chunks(job: string, kind: "own" | "resumed", stopped: AbortController): AsyncGenerator<UIMessageChunk> {
        const { signal } = stopped;
        const attempts = new Attempts();
        let isOpened = false;
        try {
            // Only the sender can see the job, and only for it can the stream be missing yet.
            for await (const piece of this.#history.stream(job).follow({ signal, job: kind === "own" ? job : "" })) {
                for (const value of piece.values) {
                    // The sender's chat still has the parts that the turn continues.
                    if (value.type === "opening" && !isOpened)
                        yield* chunksOf(kind === "own" ? { ...value.message, parts: [] } : value.message);
                    isOpened = true;
                    yield* attempts.take(value);
                }
            }
        } catch (error) {
            if (signal.aborted) return;
            // The job's error is more telling than the stream's.
            const cause = kind === "own" ? await this.#errorOf(job, error) : error;
            // The next turn deletes the stream, after it has stored the answer.
            if (!(cause instanceof JobCancelled || cause instanceof StreamNotFound)) throw cause;
            yield { type: "finish", finishReason: "interrupted" };
        } finally {
            stopped.abort();
        }
    }

    async #errorOf(job: string, fallback: unknown): Promise<unknown> {
        const handle = this.#room.job(job);
        const { state } = await handle.status();
        return state === "failed" || state === "cancelled" ? handle.result().catch((error) => error) : fallback;
    }
}

/** Keeps the answers to tool calls that the user has given and not yet sent. */
function withOwnAnswers(stored: UIMessage[], own: UIMessage[]): UIMessage[] {
    const [last, ownLast] = [stored.at(-1), own.at(-1)];
    return last && last.id === ownLast?.id ? stored.with(-1, withAnswers(last, answersOf(ownLast))) : stored;
}
