// Converts between the AI SDK's messages and the chunks that build them.

import { type UIMessage, type UIMessageChunk, getToolName, isToolUIPart, readUIMessageStream } from "ai";

import type { Opening } from "./history.js";

/** Returns `message` after the chunks. */
export async function messageOf(message: UIMessage, chunks: readonly UIMessageChunk[]): Promise<UIMessage> {
    const stream = streamOf(chunks.values());
    for await (const next of readUIMessageStream({ message: structuredClone(message), stream, terminateOnError: true }))
        message = next;
    return message;
}

/** Returns chunks that build a message from nothing. */
export function chunksOf({ id, metadata, parts }: UIMessage): UIMessageChunk[] {
    const start = { type: "start", messageId: id, messageMetadata: metadata };
    return [start, ...parts.flatMap(chunksOfPart)] as UIMessageChunk[];
}

export function streamOf<T>(values: Iterator<T> | AsyncIterator<T>, cancel?: () => void): ReadableStream<T> {
    const pull = async (controller: ReadableStreamDefaultController<T>) => {
        const next = await values.next();
        if (next.done) controller.close();
        else controller.enqueue(next.value);
    };
    return new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
}

/**
 * Joins the attempts of a job into one sequence of chunks.
 * A reader can take back only its current step, so the earlier ones, which a retry repeats, are skipped.
 */
export class Attempts {
    /** Numbers of steps that the reader, and the current attempt, have begun. */
    #shownSteps = 0;
    #steps = 0;
    /** The same for the data parts before the first step. Other chunks there can be repeated without harm. */
    #shownData = 0;
    #data = 0;

    /** Returns the chunks to pass on. */
    take(chunk: Opening | UIMessageChunk): UIMessageChunk[] {
        if (chunk.type === "opening") {
            this.#steps = this.#data = 0;
            return [];
        }
        if (chunk.type === "start-step" && ++this.#steps === this.#shownSteps) return [{ type: "reset-step" }];
        if (this.#steps < this.#shownSteps) return [];
        this.#shownSteps = this.#steps;
        if (this.#steps === 0 && chunk.type.startsWith("data-")) {
            if (++this.#data <= this.#shownData) return [];
            this.#shownData = this.#data;
        }
        return [chunk];
    }
}

function chunksOfPart(part: UIMessage["parts"][number], index: number): object[] {
    if (part.type === "step-start") return [{ type: "start-step" }];
    if (part.type === "text" || part.type === "reasoning") {
        const { type, text, ...rest } = part;
        const id = ("id" in part && part.id) || `part-${index}`;
        return [
            { type: `${type}-start`, id },
            { type: `${type}-delta`, id, delta: text },
            { ...rest, type: `${type}-end`, id },
        ];
    }
    // Files, sources and data are their own chunks.
    if (!isToolUIPart(part)) return [part];

    const { toolCallId, approval, title, toolMetadata, providerExecuted } = part;
    const call = { toolCallId, title, toolMetadata, providerExecuted, dynamic: part.type === "dynamic-tool" };
    // The chunk `tool-input-available` would run a browser's tool again.
    const chunks: object[] = [
        { ...call, type: "tool-input-start", toolName: getToolName(part), providerMetadata: part.callProviderMetadata },
        { type: "tool-input-delta", toolCallId, inputTextDelta: JSON.stringify(part.input) ?? "" },
    ];
    if (approval) {
        const { id: approvalId, approved, reason } = approval;
        chunks.push({ type: "tool-approval-request", toolCallId, approvalId });
        chunks.push({ type: "tool-approval-response", approvalId, approved, reason });
    }
    if (part.state.startsWith("output-"))
        chunks.push({ type: `tool-${part.state}`, toolCallId, output: part.output, errorText: part.errorText });
    return chunks;
}
