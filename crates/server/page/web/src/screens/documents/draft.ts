// The console's copy of a document. It outlives a refused edit and a new sign-in, so that no typed text is lost.

import { Closed, DocumentNotFound, type Room, type SharedDocument } from "conclave-client";
import * as Y from "yjs";

import { isOutage, noteRefusal } from "../../data";
import { Store } from "../../data/store";
import { toast } from "../../ui";

export interface DraftStatus {
    /** Set once the content has arrived. A refusal ends it, and the next edit replaces it. */
    shared?: SharedDocument;
    hasUnsaved: boolean;
    /** Revision of the last saved edit. */
    revision: bigint;
    error?: unknown;
}

const RETRY_MS = 2000;

export class Draft {
    readonly doc = new Y.Doc();
    readonly status = new Store<DraftStatus>({ hasUnsaved: false, revision: 0n });
    readonly undo = new Y.UndoManager(this.doc, { trackedOrigins: new Set() });
    #edits = 0;
    #wake = () => {};

    constructor() {
        this.doc.on("update", (_update, _origin, _doc, transaction) => {
            if (!transaction.local) return;
            this.#edits++;
            this.#set({ hasUnsaved: true });
            this.#confirm();
            this.#wake();
        });
    }

    /** Keeps the copy in step with the room until `signal` is aborted or the document is gone. */
    async sync(room: Room, path: string, { create, signal }: { create: boolean; signal: AbortSignal }): Promise<void> {
        const warn = () => this.status.value.hasUnsaved && toast(`Your last edits of ${path} were not saved.`, "bad");
        signal.addEventListener("abort", () => void this.status.value.shared?.close().catch(warn));
        while (!signal.aborted) {
            const edits = this.#edits;
            const earlier = this.status.value.shared;
            const opening = room.document(earlier?.path ?? path, { doc: this.doc, create: create && !earlier, signal });
            const error = await opening.then(
                (shared) => this.#attach(shared),
                (failure: unknown) => failure,
            );
            if (signal.aborted || error instanceof Closed) return;
            noteRefusal(error);
            this.#set({ error });
            if (error instanceof DocumentNotFound) return;
            if (isOutage(error)) await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
            else if (edits === this.#edits) await new Promise<void>((resolve) => (this.#wake = resolve));
            this.#dropDeletedText();
        }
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
    }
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
