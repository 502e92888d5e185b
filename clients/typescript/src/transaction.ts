// Collects the conditions and writes of a commit.

import { type MessageInitShape, create } from "@bufbuild/protobuf";

import { Closed, Reject } from "./errors.js";
import { type FileOptions, type StagedFile, fileCondition, fileFields } from "./files/upload.js";
import {
    type CommitConditionSchema,
    type CommitResponse,
    CommitResponseSchema,
    type CommitWriteSchema,
} from "./generated/api.js";
import { ConditionFailed, OtherRoom } from "./generated/errors.js";
import type { Lock } from "./lock.js";
import { type MessageOptions, newMessage } from "./messages.js";
import { MAX_BATCH_ITEMS, type SendOptions, newItem } from "./queue/send.js";
import { type BlockEdit, type RichTextOptions, blockEdit } from "./richtext.js";
import type { Session } from "./session.js";
import { type PutOptions, type WriteOptions, addRequest, deleteRequest, putRequest } from "./state/entries.js";
import { type Attempt, TEXT_TYPE, fenceOf, streamData } from "./stream/writer.js";
import type { DeleteOptions } from "./trash.js";
import { utf8 } from "./values.js";

export type Write = NonNullable<MessageInitShape<typeof CommitWriteSchema>["kind"]>;
type Condition = NonNullable<MessageInitShape<typeof CommitConditionSchema>["kind"]>;

/** A room, and a session or its stand-in. */
export interface Committer {
    parent: string;
    session: Pick<Session, "request" | "roomUid" | "status">;
}

export interface Fenced {
    /** The write happens only while this lock is held, and otherwise throws `LockLost`. */
    fence?: Lock;
}

/** Writes to one room that take effect together or not at all. Nothing is sent until the function returns. */
export class Transaction {
    /** @internal */
    job?: { isInStep: boolean };
    #ctx: Committer;
    #writes: Write[] = [];
    #conditions: Condition[] = [];
    /** The locks by the path that an error gives to their condition. */
    #fences = new Map<string, Lock>();
    /** The edits of each write of rich text, by its document and options. */
    #blockEdits = new Map<string, ReturnType<typeof blockEdit>[]>();
    #isSealed = false;

    /** @internal */
    constructor(ctx: Committer) {
        this.#ctx = ctx;
    }

    get state() {
        return {
            put: (key: string, value: unknown, options: PutOptions = {}): void =>
                this.write({ case: "putEntry", value: putRequest(`state/${key}`, value, options) }),
            add: (key: string, delta: number | bigint = 1, options: Omit<PutOptions, "headers"> = {}): void =>
                this.write({ case: "addToEntry", value: addRequest(`state/${key}`, delta, options) }),
            delete: (key: string, options: WriteOptions = {}): void =>
                this.write({ case: "deleteEntry", value: deleteRequest(`state/${key}`, options) }),
            /** Requires that an entry has this revision; `0n` requires that it is absent. */
            require: (key: string, revision: bigint): void =>
                this.require({ case: "entry", value: { name: `state/${key}`, revision } }),
            requireUnchanged: (prefix: string, sinceRevision: bigint): void =>
                this.require({ case: "unchanged", value: { prefix, sinceRevision } }),
        };
    }

    /** Consecutive sends to one queue count as one write. */
    queue<T = unknown>(name: string) {
        const parent = `queues/${name}`;
        return {
            send: (data: T, options?: SendOptions): void => {
                this.#checkIsOpen();
                const last = this.#writes.at(-1);
                const items = last?.case === "sendItems" && last.value.parent === parent ? last.value.items : undefined;
                if (items && items.length < MAX_BATCH_ITEMS) items.push(newItem(data, options));
                else this.write({ case: "sendItems", value: { parent, items: [newItem(data, options)] } });
            },
        };
    }

    get messages() {
        return {
            post: (data: unknown, options: MessageOptions = {}): void =>
                this.write({ case: "postMessage", value: { message: newMessage(data, options) } }),
        };
    }

    /** For a stream that belongs to a job, pass that job. */
    stream(path: string, contentType = TEXT_TYPE) {
        const name = `streams/${path}`;
        return {
            append: (value: unknown, { job }: { job?: Attempt } = {}): void =>
                this.write({
                    case: "appendToStream",
                    value: { name, data: streamData(value, contentType), contentType, writer: fenceOf(job) },
                }),
            close: ({ error, job }: { error?: string; job?: Attempt } = {}): void =>
                this.write({ case: "closeStream", value: { name, error, writer: fenceOf(job) } }),
        };
    }

    document(path: string) {
        return {
            /** Applies a Yjs update. */
            push: (update: Uint8Array): void =>
                this.write({ case: "pushUpdate", value: { name: `documents/${path}`, update } }),
        };
    }

    /** Edits of one document with equal options count as one write. */
    richText(path: string, { root, schema }: RichTextOptions = {}) {
        const name = `documents/${path}`;
        const edit = (...added: BlockEdit[]): void => {
            const edits = added.map(blockEdit);
            this.write({ case: "editBlocks", value: { name, root, schema, edits } });
            // The server takes one such write for each document.
            const key = JSON.stringify([name, root, schema]);
            const earlier = this.#blockEdits.get(key);
            if (!earlier) return void this.#blockEdits.set(key, edits);
            earlier.push(...edits);
            this.#writes.pop();
        };
        return { edit, append: (markdown: string): void => edit({ markdown }) };
    }

    get files() {
        return {
            /** Writes a file of up to 256 KiB. */
            write: (path: string, content: string | Uint8Array, options: FileOptions = {}): void => {
                const data = typeof content === "string" ? utf8(content) : new Uint8Array(content);
                this.write({
                    case: "putFile",
                    value: { name: `files/${path}`, data, ...fileFields(content, options) },
                });
            },
            /** Publishes a file of any size from `room.files.stage`. */
            finish: (staged: StagedFile): void => this.write({ case: "finishUpload", value: staged }),
            move: (path: string, newPath: string, { overwrite = false } = {}): void =>
                this.write({ case: "moveFile", value: { name: `files/${path}`, newPath, overwrite } }),
            delete: (path: string, options: Pick<FileOptions, "ifEtag"> & DeleteOptions = {}): void =>
                this.write({
                    case: "deleteFile",
                    value: { name: `files/${path}`, condition: fileCondition(options), purge: options.purge },
                }),
        };
    }

    /** Requires that a lock is still held. */
    fence(lock: Lock): void {
        if (lock.roomUid !== this.#ctx.session.roomUid)
            throw new OtherRoom("a lock fences only writes to its own room");
        this.#fences.set(`conditions[${this.#conditions.length}].created`, lock);
        this.require({ case: "created", value: { name: `state/${lock.key}`, revision: lock.token } });
    }

    /** Adds any `CommitCondition` of the API. */
    require(condition: Condition): void {
        this.#checkIsOpen();
        this.#conditions.push(condition);
    }

    /** Adds any `CommitWrite` of the API. */
    write(write: Write): void {
        this.#checkIsOpen();
        if (this.job?.isInStep)
            throw new Reject("a retry would skip this write with its step: use `tx` after the step");
        this.#writes.push(write);
    }

    /** @internal Refuses further writes, and returns true if there is anything to commit. */
    seal(): boolean {
        this.#isSealed = true;
        return this.#writes.length + this.#conditions.length > 0;
    }

    /** @internal */
    async commit(...lastWrites: Write[]): Promise<CommitResponse> {
        if (!this.seal() && lastWrites.length === 0) return create(CommitResponseSchema);
        try {
            return await this.#ctx.session.request("commit", {
                parent: this.#ctx.parent,
                conditions: this.#conditions.map((kind) => ({ kind })),
                writes: [...this.#writes, ...lastWrites].map((kind) => ({ kind })),
            });
        } catch (error) {
            const lock = error instanceof ConditionFailed && this.#fences.get(error.metadata.field ?? "");
            throw lock ? lock.lose(error) : error;
        }
    }

    #checkIsOpen(): void {
        if (this.#isSealed) throw new Closed("the transaction is over: make all writes before its function returns");
    }
}
