// The stored form of a chat. Only its worker writes it, so a browser cannot forge an answer or a tool's result.
//
//   queue   NAME                  one job for each turn, all in one group
//   state   NAME/head             the latest turn
//   state   NAME/messages/INDEX   one message each
//   stream  NAME/JOB              the latest answer: for each attempt an `Opening`, and then the AI SDK's chunks

import type { UIMessage, UIMessageChunk } from "ai";

import type { Room } from "../room.js";
import type { Stream } from "../stream.js";
import type { ToolAnswer } from "./answers.js";

/** A job's data: a user's message, which replaces one with its id, or the answers to the last message's tool calls. */
export type Request = { body?: unknown } & ({ message: UIMessage } | { messageId: string; answers: ToolAnswer[] });

export interface Head {
    job: string;
    /** The job of the turn before, whose stream is no longer needed. */
    previous?: string;
    /** Number of messages. Entries beyond it are left from before an edit. */
    length: number;
    /** True while the answer is only in the stream: it is being written, was stopped, or has failed. */
    isOpen: boolean;
}

/** The message to which the chunks apply. It has parts if the turn continues it after tool calls. */
export interface Opening {
    type: "opening";
    message: UIMessage;
}

export class History {
    readonly prefix: string;
    readonly headKey: string;

    constructor(
        private readonly room: Room,
        name: string,
    ) {
        this.prefix = `${name}/`;
        this.headKey = `${name}/head`;
    }

    keyOf(index: number): string {
        return `${this.prefix}messages/${String(index).padStart(7, "0")}`;
    }

    stream(job: string): Stream<Opening | UIMessageChunk> {
        return this.room.stream(this.prefix + job, "application/json");
    }

    /** Takes the values under `prefix`. */
    parse(values: ReadonlyMap<string, unknown>): { head?: Head; messages: UIMessage[] } {
        const head = values.get(this.headKey) as Head | undefined;
        const messages = Array.from({ length: head?.length ?? 0 }, (_, index) => values.get(this.keyOf(index)));
        return { head, messages: messages.filter((message) => message !== undefined) as UIMessage[] };
    }
}
