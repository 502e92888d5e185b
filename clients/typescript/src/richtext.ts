// Reads and edits a ProseMirror document, such as Tiptap's, as Markdown. The server does the work, so Yjs is not needed.

import type { MessageInitShape } from "@bufbuild/protobuf";

import type { BlockEditSchema } from "./generated/api.js";
import { pages } from "./raw.js";
import type { RoomContext } from "./room.js";

export interface RichTextOptions {
    /** The name of the Y.XmlFragment, which Tiptap calls `field`. The default is Tiptap's. */
    root?: string;
    /** The editor's names where they differ from Tiptap's starter kit, such as `{ bold: "strong", image: "image" }`. */
    schema?: Record<string, string>;
}

/** A node at the top level of a document, such as a paragraph or a whole list. */
export interface Block {
    id: string;
    /** Empty for an empty paragraph. */
    markdown: string;
}

/** An edit at the block with an id. Without a place, it appends. */
export type BlockEdit = {
    /** The Markdown that the block must have, or else the document. Otherwise the edit throws `BlockChanged`. */
    expected?: string;
} & (
    | { markdown: string }
    | { before: string; markdown: string }
    | { after: string; markdown: string }
    | { replace: string; markdown: string }
    | { delete: string }
    | { replaceAll: true; markdown: string }
);

export class RichText {
    #ctx: RoomContext;
    #request: RichTextOptions & { name: string };

    /** @internal */
    constructor(ctx: RoomContext, path: string, { root, schema }: RichTextOptions) {
        this.#ctx = ctx;
        this.#request = { name: `${ctx.parent}/documents/${path}`, root, schema };
    }

    /** Returns the blocks with their ids, as they are now or at a saved version. */
    async blocks({ version }: { version?: bigint } = {}): Promise<Block[]> {
        const all: Block[] = [];
        for await (const page of pages(this.#ctx.raw.readBlocks, { ...this.#request, version }))
            for (const { id, markdown } of page.blocks) all.push({ id, markdown });
        return all;
    }

    /** Returns the whole document. */
    async markdown(options: { version?: bigint } = {}): Promise<string> {
        const blocks = await this.blocks(options);
        return blocks.flatMap(({ markdown }) => markdown || []).join("\n\n");
    }

    /** Applies all edits or none, and returns the revision. Throws `BlockNotFound` for a block that was deleted. */
    async edit(...edits: BlockEdit[]): Promise<bigint> {
        return (await this.#ctx.raw.editBlocks({ ...this.#request, edits: edits.map(blockEdit) })).revision;
    }

    /** Adds blocks at the end, and creates the document if it is missing. */
    append(markdown: string): Promise<bigint> {
        return this.edit({ markdown });
    }
}

export function blockEdit(edit: BlockEdit): MessageInitShape<typeof BlockEditSchema> {
    const { markdown, expected, ...rest } = { markdown: "", ...edit };
    const places = Object.entries(rest);
    const [key, value] = places[0] ?? [];
    // An id that is undefined must not turn a replacement into an append.
    if (key === undefined) return { markdown, expected };
    if (places.length === 1 && key === "replaceAll" && typeof value === "boolean")
        return { markdown, expected, place: { case: key, value } };
    const isAtBlock = key === "before" || key === "after" || key === "replace" || key === "delete";
    if (places.length === 1 && isAtBlock && typeof value === "string")
        return { markdown, expected, place: { case: key, value } };
    throw new TypeError("an edit takes a block's id in one of before, after, replace and delete, or replaceAll");
}
