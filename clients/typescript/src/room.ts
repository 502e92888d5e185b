// A room, through one session.

import { Database } from "./database.js";
import type { DocumentOptions, SharedDocument } from "./document.js";
import { ignoring } from "./errors.js";
import { Files } from "./files.js";
import type * as api from "./generated/api.js";
import { EtagMismatch } from "./generated/errors.js";
import { type Lock, type LockOptions, withLock } from "./lock.js";
import { Memory } from "./memory.js";
import { Messages } from "./messages.js";
import { Presence } from "./presence.js";
import { Queue } from "./queue.js";
import { JobHandle, type JobStep, stepOf } from "./queue/handle.js";
import { Sender } from "./queue/send.js";
import type { OnShutdown } from "./queue/worker.js";
import { type Raw, pages, present } from "./raw.js";
import { RichText, type RichTextOptions } from "./richtext.js";
import type { Session, Status } from "./session.js";
import { State } from "./state.js";
import { Stream } from "./stream.js";
import { TEXT_TYPE } from "./stream/writer.js";
import { Tables } from "./tables.js";
import { Tools } from "./tools.js";
import { type Fenced, Transaction } from "./transaction.js";
import { type DeleteOptions, type Deletion, Trash, deletionOf } from "./trash.js";
import type { Labels, Schema } from "./values.js";
import type { Abortable } from "./waiting.js";

/** The things that the parts of one room share. */
export interface RoomContext {
    /** `rooms/{room}`. */
    parent: string;
    session: Session;
    raw: Raw;
    sender: Sender;
    room(): Room;
    onShutdown?: OnShutdown;
    /** Workers, documents and toolkits, which close before the session does. */
    dependents: Set<{ close(): Promise<void> }>;
}

export class Room {
    readonly state: State;
    readonly messages: Messages;
    readonly presence: Presence;
    readonly files: Files;
    readonly tables: Tables;
    readonly tools: Tools;
    readonly trash: Trash;
    /** The application's id, from which `name` derives. */
    readonly id: string;
    readonly name: string;
    #ctx: RoomContext;

    /** @internal */
    constructor(id: string, session: Session, raw: Raw, onShutdown?: OnShutdown) {
        const ctx: RoomContext = {
            parent: session.room,
            session,
            raw,
            sender: new Sender(session),
            room: () => this,
            onShutdown,
            dependents: new Set(),
        };
        this.#ctx = ctx;
        this.name = session.room.slice("rooms/".length);
        this.id = id === session.room ? this.name : id;
        this.state = new State(ctx);
        this.messages = new Messages(ctx);
        this.presence = new Presence(ctx);
        this.files = new Files(ctx);
        this.tables = new Tables(ctx);
        this.tools = new Tools(ctx);
        this.trash = new Trash(raw, ctx.parent);
    }

    /** Permanent id. A room that is deleted and created again has another one. */
    get uid(): string {
        return this.#ctx.session.roomUid;
    }

    get status(): Status {
        return this.#ctx.session.isResting ? "connected" : this.#ctx.session.status;
    }

    /** Yields the status and each change. Ends with the room, and throws if an error has closed it. */
    watchStatus({ signal }: Abortable = {}): AsyncGenerator<Status, void> {
        const { session } = this.#ctx;
        return session.whileOpen(async function* (stopped) {
            for (let seen: Status; ; await session.changed.until(() => session.status !== seen, stopped)) {
                yield (seen = session.status);
            }
        }, signal);
    }

    /** Returns a queue, which its first use creates. Workers dead-letter the items that do not fit `schema`. */
    queue<T = unknown>(name: string, schema?: Schema<T>): Queue<T> {
        return new Queue(this.#ctx, name, schema);
    }

    async *queues(): AsyncGenerator<api.Queue, void> {
        for await (const page of pages(this.#ctx.raw.listQueues, { parent: this.#ctx.parent })) yield* page.queues;
    }

    /** Returns the handle of a job from `Queue.submit`. */
    job<Result = unknown, Progress = unknown>(id: string): JobHandle<Result, Progress> {
        return new JobHandle(this.#ctx, id);
    }

    /** Lists the open waits of the room's jobs, such as the approvals that are due. */
    async *waits(): AsyncGenerator<JobStep, void> {
        const { raw, parent } = this.#ctx;
        for await (const page of pages(raw.listJobWaits, { parent })) yield* page.waits.map(stepOf);
    }

    /** Returns a stream. Writers append any values to one of `application/json`, and else text or bytes. */
    stream<T = unknown>(path: string, contentType = TEXT_TYPE): Stream<T> {
        return new Stream(this.#ctx, path, contentType);
    }

    async *streams(prefix = ""): AsyncGenerator<api.Stream, void> {
        const { raw, parent } = this.#ctx;
        for await (const page of pages(raw.listStreams, { parent, prefix })) yield* page.streams;
    }

    /** Applies all writes that `build` makes, or none. */
    async commit(build: (tx: Transaction) => unknown, { fence }: Fenced = {}): Promise<api.CommitResponse> {
        const tx = new Transaction(this.#ctx);
        if (fence) tx.fence(fence);
        const built = build(tx);
        // Without a pause, the commit keeps its place among the room's other writes.
        if (built instanceof Promise) await built;
        return tx.commit();
    }

    /** Waits for a lock, and renews it while `work` runs. Throws `LockLost` if the lock did not last. */
    lock<T>(name: string, work: (lock: Lock) => T | Promise<T>, options: LockOptions = {}): Promise<T> {
        return withLock(this, name, work, options);
    }

    /** Opens a Yjs document, and waits for its content. Yjs is loaded at the first call. */
    async document(path: string, options: DocumentOptions = {}): Promise<SharedDocument> {
        const { SharedDocument } = await import("./document.js");
        return SharedDocument.open(this.#ctx, path, options);
    }

    /** Returns a document of Tiptap or ProseMirror, to read and edit it as Markdown. */
    richText(path: string, options: RichTextOptions = {}): RichText {
        return new RichText(this.#ctx, path, options);
    }

    async *documents(): AsyncGenerator<api.Document, void> {
        for await (const page of pages(this.#ctx.raw.listDocuments, { parent: this.#ctx.parent }))
            yield* page.documents;
    }

    /** Opens an SQLite database. Without `create`, a missing one throws `RecordNotFound`. */
    database(name: string, options: { create?: boolean } = {}): Promise<Database> {
        return Database.open(this.#ctx, name, options);
    }

    async *databases(prefix = ""): AsyncGenerator<api.Database, void> {
        const { raw, parent } = this.#ctx;
        for await (const page of pages(raw.listDatabases, { parent, prefix })) yield* page.databases;
    }

    /** Opens a memory. Without `create`, a missing one throws `RecordNotFound`. */
    memory(name: string, options: { create?: boolean } = {}): Promise<Memory> {
        return Memory.open(this.#ctx, name, options);
    }

    async *memories(prefix = ""): AsyncGenerator<api.Memory, void> {
        const { raw, parent } = this.#ctx;
        for await (const page of pages(raw.listMemories, { parent, prefix })) yield* page.memories;
    }

    /** Returns the room's annotations, metadata and settings. */
    async describe(): Promise<api.Room> {
        return present((await this.#ctx.raw.getRoom({ name: this.#ctx.parent })).room);
    }

    /** Sets these annotations, removes those with `undefined`, and keeps all others. */
    async annotate(changes: Record<string, string | undefined>): Promise<void> {
        for (let updated; !updated;) {
            const { name, etag, annotations: old } = await this.describe();
            const kept = Object.entries({ ...old, ...changes }).filter(([, value]) => value !== undefined);
            const annotations = Object.fromEntries(kept) as Labels;
            const request = { name, etag, annotations, updateMask: { paths: ["annotations"] } };
            updated = await this.#ctx.raw.updateRoom(request).catch(ignoring(EtagMismatch));
        }
    }

    /** Makes the room's deletion throw `DeletionLocked`. Its content can still be deleted. */
    async lockDeletion(): Promise<void> {
        await this.#ctx.raw.lockRoom({ name: this.#ctx.parent });
    }

    /** Needs the scope `purge`. */
    async unlockDeletion(): Promise<void> {
        await this.#ctx.raw.lockRoom({ name: this.#ctx.parent, unlock: true });
    }

    /** Closes the room, and then moves it to the trash with all its data. */
    async delete(options: DeleteOptions = {}): Promise<Deletion> {
        await this.close();
        return deleteRoom(this.#ctx.raw, this.#ctx.parent, options);
    }

    /** Finishes running jobs and pending writes, leaves the room, and ends its watches. */
    async close(): Promise<void> {
        await Promise.allSettled(Array.from(this.#ctx.dependents, (dependent) => dependent.close()));
        await this.#ctx.session.close();
    }
}

export async function deleteRoom(raw: Raw, name: string, { purge }: DeleteOptions): Promise<Deletion> {
    return deletionOf(name, "room", [await raw.deleteRoom({ name, purge })]);
}
