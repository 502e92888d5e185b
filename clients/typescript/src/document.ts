// Keeps a Y.Doc and its awareness in step with a room's document.
//
// Each open document has its own session, because a session gets no events for its own writes.

import { Awareness, applyAwarenessUpdate, encodeAwarenessUpdate, removeAwarenessStates } from "y-protocols/awareness";
import * as Y from "yjs";

import { isTransient } from "./connection.js";
import { Closed } from "./errors.js";
import { DocumentChange_Kind as Change, type DocumentAwareness, type Event } from "./generated/api.js";
import { DocumentNotFound, NeedSync } from "./generated/errors.js";
import type { RoomContext } from "./room.js";
import { Session } from "./session.js";
import { type DeleteOptions, type Deletion, deletionOf } from "./trash.js";
import { concat } from "./values.js";
import { type Abortable, Condition, sleep } from "./waiting.js";

/** Limits for the edits that are merged into one push. Merging takes more than linear time. */
const MAX_MERGED_BYTES = 512 << 10;
const MAX_MERGED_UPDATES = 256;
/** An update without insertions and deletions. */
const EMPTY_UPDATE_BYTES = 2;
const RETRY_PAUSE_MS = 1000;
const CLOSE_TIMEOUT_MS = 10_000;

export interface DocumentOptions extends Abortable {
    /** False to throw `DocumentNotFound` for a missing document. */
    create?: boolean;
    /** A Y.Doc to use, such as one with offline edits. Those are pushed. */
    doc?: Y.Doc;
}

export class SharedDocument {
    readonly doc: Y.Doc;
    /** Cursors and selections, for the bindings of editors. */
    readonly awareness: Awareness;
    /** Resolves with the reason when syncing ends: `Closed`, `DocumentNotFound`, or the refusal of an edit. */
    readonly ended: Promise<unknown>;
    #path: string;
    #session: Session;
    #unsubscribe: () => void;
    #changed = new Condition();
    #isEnded = false;
    #unsaved: Uint8Array[] = [];
    #savedCount = 0;
    #savedRevision = 0n;
    #hasOfflineEdits: boolean;
    /** The server's state vector at the latest `Live`. */
    #serverVector?: Uint8Array;
    #parts: Uint8Array[] = [];
    /** The Yjs clients in the awareness of each other session. */
    #clientsBySource = new Map<bigint, number[]>();

    /** @internal */
    static async open(ctx: RoomContext, path: string, options: DocumentOptions): Promise<SharedDocument> {
        if (ctx.session.status === "closed") throw new Closed(`${ctx.parent} is closed`);
        const document = new SharedDocument(ctx, path, options);
        try {
            await document.#changed.until(() => document.#serverVector !== undefined, options.signal);
            return document;
        } catch (error) {
            document.#end(error);
            throw error;
        }
    }

    private constructor(ctx: RoomContext, path: string, { create, doc = new Y.Doc() }: DocumentOptions) {
        this.doc = doc;
        this.awareness = new Awareness(doc);
        this.#path = path;
        this.#session = new Session(ctx.session.connection, ctx.parent);
        this.#unsubscribe = this.#subscribe(create);
        this.#hasOfflineEdits = doc.store.clients.size > 0;
        doc.on("update", this.#edited);
        this.awareness.on("update", this.#awarenessChanged);
        ctx.dependents.add(this);
        this.ended = this.#pushEdits().catch((error: unknown) => {
            this.#end(error);
            ctx.dependents.delete(this);
            return error;
        });
    }

    /** The present path, which follows a renaming. */
    get path(): string {
        return this.#path;
    }

    /** The revision of this copy's last saved edit; `0n` before the first. */
    get savedRevision(): bigint {
        return this.#savedRevision;
    }

    /** Waits until all edits so far are on a majority of disks. */
    saved({ signal }: Abortable = {}): Promise<void> {
        const count = this.#savedCount + this.#unsaved.length;
        return this.#changed.until(() => !this.#isEnded && this.#savedCount >= count, signal);
    }

    /** Stops syncing. Throws if edits could not be saved within ten seconds. */
    async close(): Promise<void> {
        try {
            if (this.#unsaved.length > 0) await this.saved({ signal: AbortSignal.timeout(CLOSE_TIMEOUT_MS) });
        } finally {
            this.#end(new Closed(`${this.#name} is closed`));
            await this.#session.close();
        }
    }

    /** Moves the document to the trash, for all participants. */
    async delete({ purge }: DeleteOptions = {}): Promise<Deletion> {
        const response = await this.#session.request("deleteDocument", { name: this.#name, purge });
        this.#end(new DocumentNotFound(`${this.#name} was deleted`));
        return deletionOf(this.#session.room, "document", [response]);
    }

    get #name(): string {
        return `${this.#session.room}/documents/${this.#path}`;
    }

    #subscribe(create?: boolean): () => void {
        return this.#session.subscribe({
            request: (afterRevision) => ({
                resource: this.#name,
                afterRevision,
                stateVector: Y.encodeStateVector(this.doc),
                create: this.#serverVector ? false : create,
            }),
            events: (events) => events.forEach((event) => this.#apply(event)),
            live: (stateVector) => this.#live(stateVector),
            ended: (error) => this.#end(error),
        });
    }

    #apply({ kind }: Event): void {
        if (this.#isEnded) return;
        if (kind.case === "documentUpdate") {
            if (kind.value.part === 0) this.#parts = [];
            this.#parts.push(kind.value.update);
            if (!kind.value.more) Y.applyUpdate(this.doc, concat(this.#parts.splice(0)), this);
        } else if (kind.case === "documentChange" && kind.value.kind === Change.RENAMED) {
            this.#path = kind.value.newDocument;
        } else if (kind.case === "documentAwareness") {
            this.#applyAwareness(kind.value);
        }
    }

    #live(stateVector: Uint8Array): void {
        this.#serverVector = stateVector.length > 0 ? stateVector.slice() : Uint8Array.of(0);
        if (this.#hasOfflineEdits) {
            const missing = Y.encodeStateAsUpdate(this.doc, this.#serverVector);
            if (missing.length > EMPTY_UPDATE_BYTES) this.#unsaved.push(missing);
            this.#hasOfflineEdits = false;
        }
        this.#sendAwareness();
        this.#changed.notify();
    }

    #edited = (update: Uint8Array, origin: unknown) => {
        if (origin === this) return;
        if (this.#serverVector) this.#unsaved.push(update);
        else this.#hasOfflineEdits = true;
        this.#changed.notify();
    };

    /**
     * Keeps one push in flight. The server ignores an update that it has, but refuses one of which it has only a part.
     * A push whose outcome is unknown is therefore repeated as it was, without the edits that came since.
     */
    async #pushEdits(): Promise<never> {
        let batch: Uint8Array[] | undefined;
        for (;;) {
            await this.#changed.until(() => !this.#isEnded && this.#unsaved.length > 0);
            const name = this.#name;
            let bytes = 0;
            const fits = (update: Uint8Array, index: number) =>
                (bytes += update.length) <= MAX_MERGED_BYTES || index === 0;
            batch ??= this.#unsaved.slice(0, MAX_MERGED_UPDATES).filter(fits);
            try {
                await this.#push(Y.mergeUpdates(batch), batch.length).catch(async (error) => {
                    if (!(error instanceof NeedSync)) throw error;
                    await this.#refreshServerVector();
                    await this.#push(Y.encodeStateAsUpdate(this.doc, this.#serverVector), this.#unsaved.length);
                });
                batch = undefined;
            } catch (error) {
                if (!isTransient(error) && !(error instanceof DocumentNotFound)) throw error;
                // The subscription reports whether a missing document was renamed or deleted.
                if (name === this.#name) await sleep(RETRY_PAUSE_MS);
            }
        }
    }

    /** Pushes an update that contains the first `count` unsaved edits. */
    async #push(update: Uint8Array, count: number): Promise<void> {
        const { revision } = await this.#session.request("pushUpdate", { name: this.#name, update, create: false });
        this.#savedRevision = revision;
        this.#savedCount += this.#unsaved.splice(0, count).length;
        this.#changed.notify();
    }

    /** Subscribes again, because each push since the latest `Live` has made its state vector stale. */
    async #refreshServerVector(): Promise<void> {
        const stale = this.#serverVector;
        this.#unsubscribe();
        this.#unsubscribe = this.#subscribe();
        await this.#changed.until(() => this.#serverVector !== stale);
    }

    #applyAwareness({ source, payload }: DocumentAwareness): void {
        if (payload.length === 0) {
            removeAwarenessStates(this.awareness, this.#clientsBySource.get(source) ?? [], this);
            this.#clientsBySource.delete(source);
            return;
        }
        try {
            applyAwarenessUpdate(this.awareness, payload, source);
        } catch {
            // Other programs may send awareness in formats of their own.
        }
    }

    #awarenessChanged = (change: Record<"added" | "updated" | "removed", number[]>, origin: unknown) => {
        const clients = [...change.added, ...change.updated];
        if (typeof origin === "bigint")
            this.#clientsBySource.set(
                origin,
                clients.filter((id) => id !== this.doc.clientID),
            );
        else if ([...clients, ...change.removed].includes(this.doc.clientID)) this.#sendAwareness();
    };

    #sendAwareness(): void {
        if (this.#isEnded || !this.#serverVector || this.#session.status !== "connected") return;
        const payload = encodeAwarenessUpdate(this.awareness, [this.awareness.clientID]);
        // Awareness repeats itself every 15 s.
        this.#session.request("sendAwareness", { name: this.#name, payload }).catch(() => {});
    }

    #end(error: unknown): void {
        if (this.#isEnded) return;
        this.#isEnded = true;
        this.doc.off("update", this.#edited);
        this.awareness.destroy();
        this.#changed.fail(error);
        void this.#session.close();
    }
}
