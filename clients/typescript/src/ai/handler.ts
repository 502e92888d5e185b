// The worker's side of a chat: stores a request, streams the answer, and commits that with the job's end.

import { type UIMessage, type UIMessageChunk, safeValidateUIMessages } from "ai";

import { Reject, ignoring } from "../errors.js";
import { StreamNotFound } from "../generated/errors.js";
import type { Job } from "../queue/job.js";
import type { Handler } from "../queue/worker.js";
import type { StreamWriter } from "../stream/writer.js";
import type { Transaction } from "../transaction.js";
import { encode } from "../values.js";
import { isUnanswered, settled, withAnswers } from "./answers.js";
import { Attempts, messageOf } from "./chunks.js";
import { type Head, History, type Opening, type Request } from "./history.js";

/** Two messages must fit into one commit. */
const MAX_MESSAGE_BYTES = 240 << 10;
const DELETES_PER_COMMIT = 100;

export interface Turn<Message extends UIMessage = UIMessage> {
    job: Job<unknown>;
    /** Commits together with the answer. */
    tx: Transaction;
    /** The room's history, which ends with the user's message or with the answered tool calls. */
    messages: Message[];
    /** The option `body` of `sendMessage`, unchecked. */
    body: unknown;
}

type Chunks = ReadableStream<UIMessageChunk>;

/** Returns the handler for the queue of a `RoomChatTransport`. A chunk with an error fails the attempt. */
export function chatHandler<Message extends UIMessage = UIMessage>(
    answer: (turn: Turn<Message>) => Chunks | Promise<Chunks>,
): Handler<unknown> {
    return async (job, tx) => {
        const history = new History(job.room, job.id.replace(/-\d+$/, ""));
        const { head, messages, store } = await prepare(job, history);
        const last = messages.at(-1);
        const isContinued = last?.role === "assistant";
        const opening: UIMessage = isContinued ? last : { id: job.key, role: "assistant", parts: [] };

        // The stream opens first: that fences a stale attempt, and the head never names a missing stream.
        const write = async (out: StreamWriter) => {
            await out.append({ type: "opening", message: opening } satisfies Opening);
            await out.flush();
            await store();
            const { body } = job.data as Request;
            return copy(
                await answer({ job, tx, messages: structuredClone(messages) as Message[], body }),
                opening,
                out,
            );
        };
        // A retry continues the stream, because the chunks come from outside the steps, which could not repeat them.
        const chunks = await history.stream(job.id).write(write, { job, resume: true });
        const message = await messageOf(opening, chunks);
        const index = messages.length - (isContinued ? 1 : 0);
        tx.state.put(history.keyOf(index), checkSize(message));
        tx.state.put(history.headKey, { ...head, length: index + 1, isOpen: false } satisfies Head);
    };
}

/** Returns the history with the job's request, and the function that stores it. */
async function prepare(job: Job<unknown>, history: History) {
    const values = new Map<string, unknown>();
    let revision = 0n;
    for await (const entry of job.room.state.list(history.prefix)) {
        values.set(entry.key, entry.value);
        if (entry.key === history.headKey) revision = entry.revision;
    }
    const old = history.parse(values);
    const previous = (await job.step("previous-turn", () => old.head?.job)) ?? undefined;
    const isStored = old.head?.job === job.id;
    // A redriven job would cut off the later turns.
    if (!isStored && old.head?.job !== previous) throw new Reject("the chat has gone on: send the message again");
    const messages = isStored ? old.messages : await withRequest(await withLastAnswer(old, history), job.data);
    const head: Head = { job: job.id, previous, length: messages.length, isOpen: true };

    const commit = async (write: (tx: Transaction) => void) => {
        const response = await job.room.commit((tx) => {
            tx.state.put(history.headKey, head, { ifRevision: revision });
            write(tx);
        });
        revision = response.results[0]?.revision ?? 0n;
    };
    const store = async () => {
        if (!isStored)
            await commit((tx) => {
                for (const [index, message] of messages.entries())
                    if (message !== values.get(history.keyOf(index))) tx.state.put(history.keyOf(index), message);
            });
        const [first, end] = [history.keyOf(head.length), history.keyOf(9_999_999)];
        const cutOff = [...values.keys()].filter((key) => key >= first && key <= end);
        while (cutOff.length > 0)
            await commit((tx) => cutOff.splice(0, DELETES_PER_COMMIT).forEach((key) => tx.state.delete(key)));
        if (previous) await history.stream(previous).delete().catch(ignoring(StreamNotFound));
    };
    return { head, messages, store };
}

/** Adds what a stopped or failed turn has left in its stream. */
async function withLastAnswer({ head, messages }: ReturnType<History["parse"]>, history: History) {
    const piece = head?.isOpen ? await history.stream(head.job).read().catch(ignoring(StreamNotFound)) : undefined;
    const [opening, ...values] = piece?.values ?? [];
    if (opening?.type !== "opening") return messages;
    const attempts = new Attempts();
    const chunks = values.flatMap((value) => attempts.take(value));
    // Chunks that have failed their own turn must not fail all later ones.
    const message = settled(await messageOf(opening.message, chunks).catch(() => opening.message));
    while (message.parts.length > 0 && sizeOf(message) > MAX_MESSAGE_BYTES) message.parts.pop();
    const others = messages.filter(({ id }) => id !== message.id);
    return message.parts.some(({ type }) => type !== "step-start") ? [...others, message] : others;
}

async function withRequest(messages: UIMessage[], data: unknown): Promise<UIMessage[]> {
    const request = Object(data) as Request;
    const last = messages.at(-1);
    if ("answers" in request && Array.isArray(request.answers)) {
        if (!last || last.id !== request.messageId || !last.parts.some(isUnanswered))
            throw new Reject("the message waits for no answer: it was answered elsewhere, or the chat has gone on");
        const answered = withAnswers(last, request.answers);
        if (answered.parts.some(isUnanswered)) throw new Reject("answer all tool calls of the message before sending");
        return messages.with(-1, checkSize(answered));
    }

    const checked = await safeValidateUIMessages({ messages: ["message" in request ? request.message : undefined] });
    const message = checked.success ? checked.data[0] : undefined;
    if (message?.role !== "user" || !message.parts.every(({ type }) => /^(text$|file$|data-)/.test(type)))
        throw new Reject('`message` must be a UIMessage with the role "user", and only text, file and data parts');
    const index = messages.findIndex(({ id }) => id === message.id);
    if (messages[index]?.role === "assistant") throw new Reject("`message.id` is that of an answer: choose another");
    if (index >= 0) return [...messages.slice(0, index), checkSize(message)];
    return [...(last?.role === "assistant" ? messages.with(-1, settled(last)) : messages), checkSize(message)];
}

async function copy(source: Chunks, { id }: UIMessage, out: StreamWriter): Promise<UIMessageChunk[]> {
    const chunks: UIMessageChunk[] = [];
    const append = (chunk: UIMessageChunk) => {
        if (chunk.type === "error") throw new Error(`the answer has failed: ${chunk.errorText}`);
        if (chunk.type === "abort") throw new Error(`the answer was aborted: ${chunk.reason ?? "no reason"}`);
        chunks.push(chunk);
        return out.append(chunk);
    };
    await source.pipeTo(
        new WritableStream({ write: (chunk) => append(chunk.type === "start" ? { ...chunk, messageId: id } : chunk) }),
    );
    return chunks;
}

function checkSize(message: UIMessage): UIMessage {
    const bytes = sizeOf(message);
    if (bytes <= MAX_MESSAGE_BYTES) return message;
    throw new Reject(
        `the message has ${bytes} bytes, and the limit is ${MAX_MESSAGE_BYTES}: store large data as a file`,
    );
}

function sizeOf(message: UIMessage): number {
    return encode(message).body.length;
}
