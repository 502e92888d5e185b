// The console's copy of a document. It outlives a refused edit, a new sign-in and its screen until it is saved.

import { Closed, DocumentNotFound, type Room, type SharedDocument } from "conclave-client";
import * as Y from "yjs";

import { author, client, isOutage, noteRefusal, orphaned, unsaved } from "../../data";
import { Store } from "../../data/store";
import { describeError } from "../../ui";

export interface DraftStatus {
    /** Set once the content has arrived. A refusal ends it, and the next edit replaces it. */
    shared?: SharedDocument;
    hasUnsaved: boolean;
    /** Revision of the last saved edit. */
    revision: bigint;
    error?: unknown;
}

const RETRY_MS = 2000;
/** The drafts that are shown or unsaved. */
const alive = new Set<Draft>();

export class Draft {
    readonly doc = new Y.Doc();
    readonly status = new Store<DraftStatus>({ hasUnsaved: false, revision: 0n });
    readonly undo = new Y.UndoManager(this.doc, { trackedOrigins: new Set() });
    #edits = 0;
    #wake = () => {};

    #author = author();
    #ended = new AbortController();
    #isShown = false;
    #isSyncing = false;
    /** The screen's session, or else one that the draft has opened. */
    #session?: Room;
    #ownSession?: Room;

    /** Returns the draft that the path has already, or a new one. */
    static at(room: string, path: string, mayWrite: boolean): Draft {
        const isSame = (draft: Draft) => draft.room === room && draft.path === path && draft.#author === author();
        return (mayWrite && [...alive].find(isSame)) || new Draft(room, path, mayWrite);
    }

    private constructor(
        readonly room: string,
        public path: string,
        readonly mayWrite: boolean,
    ) {
        this.doc.on("update", (_update, _origin, _doc, transaction) => {
            if (!transaction.local) return;
            this.#edits++;
            this.#set({ hasUnsaved: true });
            this.#confirm();
            this.#wake();
        });
    }

    /** Keeps the draft alive until the returned function is called, and then until it is saved. */
    show(): () => void {
        alive.add(this);
        this.#isShown = true;
        return () => {
            this.#isShown = false;
            this.#endIfDone();
        };
    }

    connect(session: Room, create: boolean): void {
        this.#session = session;
        if (!this.#isSyncing) void this.#sync(create);
        this.#isSyncing = true;
    }

    /** Takes the path after a renaming, which the library misses while it is offline. */
    follow(path: string): void {
        this.path = path;
        this.#wake();
    }

    async #sync(create: boolean): Promise<void> {
        const { signal } = this.#ended;
        while (!signal.aborted) {
            const [edits, session] = [this.#edits, this.#session];
            let tried = this.path;
            const attend = async () => {
                const room =
                    session ?? (this.#session = this.#ownSession = await client.room(this.room, { create: false }));
                const options = { doc: this.doc, create: create && !this.status.value.shared, signal };
                const shared = await room.document(tried, options);
                const error = await this.#attach(shared);
                if (this.path === tried) this.path = shared.path;
                tried = shared.path;
                return error;
            };
            const error = await attend().catch((failure: unknown) => failure);
            if (signal.aborted) return;
            if (error instanceof Closed) {
                // Another person's client must not save this text.
                if (!this.mayWrite || this.#author !== author()) return this.#end();
                if (this.#session === session) this.#session = undefined;
                if (!session) await pause();
                continue;
            }
            if (this.path !== tried) continue;
            noteRefusal(error);
            this.#set({ error });
            if (isOutage(error)) await pause();
            else if (error instanceof DocumentNotFound) await this.#change(() => this.path !== tried);
            else await this.#change(() => edits !== this.#edits || this.path !== tried);
            this.#dropDeletedText();
        }
    }

    async #change(hasHappened: () => boolean): Promise<void> {
        while (!hasHappened()) await new Promise<void>((resolve) => (this.#wake = resolve));
    }

    /** Ends a draft that is not shown, once it is saved or cannot be. */
    #endIfDone(): void {
        const { hasUnsaved, error } = this.status.value;
        if (this.#isShown || !alive.has(this) || (hasUnsaved && (!error || isOutage(error)))) return;
        this.#end();
        if (!hasUnsaved || this.#author !== author()) return;
        const texts = Object.fromEntries(textRoots(this.doc).map((root) => [root, this.doc.getText(root).toString()]));
        const reason = `The document ${this.path} lacks your last edits. ${describeError(error)}`;
        orphaned.set([...orphaned.value, { reason, texts }]);
    }

    #end(): void {
        alive.delete(this);
        unsaved.delete(this);
        this.#ended.abort();
        // The person has been offered any text that is unsaved.
        this.status.value.shared?.close().catch(() => {});
        this.#ownSession?.close().catch(() => {});
    }

    #attach(shared: SharedDocument): Promise<unknown> {
        this.#set({ shared });
        this.#confirm();
        return shared.ended;
    }

    #confirm(): void {
        const edits = this.#edits;
        const { shared } = this.status.value;
        const saved = () =>
            edits === this.#edits &&
            this.#set({ hasUnsaved: false, revision: shared!.savedRevision, error: undefined });
        // The library hears of an edit after this class does. `sync` reports its failure.
        queueMicrotask(() => void shared?.saved().then(saved, () => {}));
    }

    /** Text that is kept for undo and redo would be sent, and refused, again. */
    #dropDeletedText(): void {
        const { undo, doc } = this;
        const hasJustDeleted = undo.undoStack.at(-1)?.insertions.clients.size === 0;
        undo.clear(hasJustDeleted, true);
        Y.tryGc(Y.createDeleteSetFromStructStore(doc.store), doc.store, doc.gcFilter);
    }

    #set(change: Partial<DraftStatus>): void {
        this.status.set({ ...this.status.value, ...change });
        if (this.status.value.hasUnsaved && alive.has(this)) unsaved.add(this);
        else unsaved.delete(this);
        this.#endIfDone();
    }
}

function pause(): Promise<void> {
    return new Promise((resolve) => setTimeout(resolve, RETRY_MS));
}

/** Returns the roots that are plain texts. Yjs does not store a root's type, so its content decides. */
export function textRoots(doc: Y.Doc): string[] {
    const roots = Array.from(doc.share, ([name, type]) => {
        let isText = name === "text" || type instanceof Y.Text;
        for (let item = type._start; item; item = item.right) {
            if (item.content instanceof Y.ContentString) isText = true;
            else if (item.countable && !item.deleted) return [];
        }
        return isText && type._map.size === 0 ? [name] : [];
    });
    return doc.share.size === 0 ? ["text"] : roots.flat().sort();
}
