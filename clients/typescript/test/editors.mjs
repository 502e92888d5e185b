// Runs real editors in jsdom, each with a Y.Doc that exchanges updates with a room only when a test says so.

import { JSDOM } from "jsdom";
import * as Y from "yjs";

const { window } = new JSDOM("", { pretendToBeVisual: true });
const NEEDED = ["document", "getComputedStyle", "requestAnimationFrame", "cancelAnimationFrame", "DOMParser"];
const CLASSES = ["Node", "Text", "Element", "HTMLElement", "MutationObserver"];
for (const name of ["window", ...NEEDED, ...CLASSES]) globalThis[name] = window[name];

// These packages look for the DOM when they load.
const { Editor } = await import("@tiptap/core");
const { Collaboration } = await import("@tiptap/extension-collaboration");
const { StarterKit } = await import("@tiptap/starter-kit");
const { default: Quill } = await import("quill");
const { QuillBinding } = await import("y-quill");

const element = () => window.document.body.appendChild(window.document.createElement("div"));

export const tiptap = (document, extensions = []) =>
    new Editor({
        element: element(),
        extensions: [StarterKit.configure({ undoRedo: false }), Collaboration.configure({ document }), ...extensions],
    });

export function quill(doc) {
    const editor = new Quill(element());
    new QuillBinding(doc.getText("quill"), editor);
    return editor;
}

export class Copy {
    doc = new Y.Doc();
    #raw;
    #name;
    #open;
    #unsent = [];

    constructor(client, room, path) {
        this.#raw = client.raw;
        this.#name = `rooms/${room.name}/documents/${path}`;
        this.#open = () => room.document(path);
        this.doc.on("update", (update, origin) => origin === this || this.#unsent.push(update));
    }

    get hasUnsent() {
        return this.#unsent.length > 0;
    }

    async push() {
        if (this.hasUnsent)
            await this.#raw.pushUpdate({ name: this.#name, update: Y.mergeUpdates(this.#unsent.splice(0)) });
    }

    /** Applies all that the room has now. */
    async pull() {
        const live = await this.#open();
        Y.applyUpdate(this.doc, Y.encodeStateAsUpdate(live.doc, Y.encodeStateVector(this.doc)), this);
        await live.close();
    }

    /** Returns the value at a JSON Pointer, as the server reads it. */
    async read(pointer) {
        return JSON.parse((await this.#raw.describeDocument({ name: this.#name, pointer })).json);
    }
}
