// Real Tiptap and Quill judge the server's Markdown and its tree view. SEEDS=1-500 runs other or more seeds.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Mark, Node } from "@tiptap/core";
import { BlockChanged, BlockNotFound, connect } from "conclave-client";

import { newName, range } from "./checks/support.mjs";
import { Copy, quill, tiptap } from "./editors.mjs";

const [FIRST_SEED, LAST_SEED] = (process.env.SEEDS ?? "1-4").split("-").map(Number);
const STEPS = 40;

const client = await connect();
const room = await client.room(newName(), { create: true });
after(() => client.close());

function person(t, path, extensions) {
    const copy = new Copy(client, room, path);
    copy.editor = tiptap(copy.doc, extensions);
    t.after(() => copy.editor.destroy());
    return copy;
}

test("Tiptap shows what a program writes, and the program reads what Tiptap has", async (t) => {
    const markdown =
        "## Plan\n\n**a** *b* ~~c~~ `d` [e](/f)\\\n\\<g>\n\n> 3. h\n>    - i\n\n```js\nj\n```\n\n---\n\nend";
    await room.richText("written").append(markdown);
    const reader = person(t, "written");
    await reader.pull();
    const html = reader.editor.getHTML();
    assert.equal(
        html.replace(/ (target|rel)="[^"]*"/g, ""),
        '<h2>Plan</h2><p><strong>a</strong> <em>b</em> <s>c</s> <code>d</code> <a href="/f">e</a><br>&lt;g&gt;</p>' +
            '<blockquote><ol start="3"><li><p>h</p><ul><li><p>i</p></li></ul></li></ol></blockquote>' +
            '<pre><code class="language-js">j</code></pre><hr><p>end</p>',
    );
    const writer = person(t, "typed");
    writer.editor.commands.setContent(html);
    await writer.push();
    assert.equal(await room.richText("typed").markdown(), markdown);
});

test("a commit edits a block, and keeps its comment, its unknown node and the cursor", async (t) => {
    const tag = (name) => ({ name, parseHTML: () => [{ tag: name }], renderHTML: () => [name] });
    const ada = person(t, "kept", [
        Mark.create(tag("comment")),
        Node.create({ ...tag("mention"), group: "inline", inline: true }),
    ]);
    ada.editor.commands.setContent("<p>Ask <mention></mention> about <comment>the old price</comment> today</p>");
    ada.editor.commands.setTextSelection(ada.editor.state.doc.content.size - "day".length - 1);
    await ada.push();
    const [{ id, markdown }] = await room.richText("kept").blocks();
    const edit = { replace: id, markdown: markdown.replace("old", "**brand new**"), expected: markdown };
    await room.commit((tx) => {
        tx.richText("kept").edit(edit);
        tx.richText("kept").append("Thanks");
    });
    await ada.pull();
    const { doc, selection } = ada.editor.state;
    assert.equal(doc.textBetween(selection.from, doc.firstChild.nodeSize - 1), "day");
    assert.deepEqual(
        doc.firstChild.children.map((node) => [
            node.text ?? node.type.name,
            ...node.marks.map(({ type }) => type.name),
        ]),
        [
            ["Ask "],
            ["mention"],
            [" about "],
            ["the ", "comment"],
            ["brand new", "bold", "comment"],
            [" price", "comment"],
            [" today"],
        ],
    );
    assert.equal(doc.lastChild.textContent, "Thanks");
    await assert.rejects(room.richText("kept").edit(edit), BlockChanged);
    await assert.rejects(room.richText("kept").edit({ replace: undefined, markdown }), TypeError);
});

test("the tree view is what Quill has", async () => {
    const copy = new Copy(client, room, "quill");
    const editor = quill(copy.doc);
    for (const edit of [
        () => editor.insertText(0, "See 🌍 is 100\nmilk\n"),
        () => editor.formatText(0, 3, { link: "/a", bold: true }),
        () => editor.insertEmbed(3, "image", "https://a.test/a.png"),
        () => editor.formatLine(0, 1, "header", 1),
        () => editor.formatLine(15, 1, "list", "checked"),
        () => editor.formatText(1, 4, { link: "/b", italic: true }),
        () => editor.deleteText(2, 2),
    ]) {
        edit();
        await copy.push();
        // Quill's own last line break is not in the shared text.
        const shown = editor.getContents(0, editor.getLength() - 1).ops;
        assert.deepEqual(await copy.read("/$tree/quill/delta"), shown);
    }
});

/** A person and a program edit one document. Each word is unique, so that a lost one shows. */
class Scene {
    #state;
    #words = 0;
    /** For each word of the person: the ids of the blocks in which it has been. */
    homes = new Map();
    /** The ids of the blocks that the program has replaced or deleted. */
    targets = new Set();

    constructor(t, seed) {
        this.#state = seed;
        this.path = `seed-${seed}`;
        this.notes = room.richText(this.path);
        [this.typist, this.watcher] = range(2).map(() => person(t, this.path));
    }

    below(limit) {
        this.#state = (Math.imul(this.#state, 1664525) + 1013904223) >>> 0;
        return Math.floor((this.#state / 2 ** 32) * limit);
    }

    pick(choices) {
        return choices[this.below(choices.length)];
    }

    /** Returns the id and the person's words of each block in the typist's copy. */
    typed() {
        const blocks = this.typist.doc.getXmlFragment("default").toArray();
        return blocks.map((block) => ({
            id: `${block._item.id.client}-${block._item.id.clock}`,
            words: String(block).match(/P\d+Q/g) ?? [],
        }));
    }

    personEdits() {
        const { editor } = this.typist;
        const gaps = [];
        editor.state.doc.descendants((node, at) => {
            if (node.isTextblock) gaps.push(at + 1, at + node.nodeSize - 1);
            for (const space of node.text?.matchAll(/ /g) ?? []) gaps.push(at + space.index);
        });
        const [from, to] = [this.pick(gaps), this.pick(gaps)];
        const chain = editor.chain().setTextSelection(from);
        const type = () =>
            chain.insertContent({ type: "text", text: ` P${this.#words++}Q${this.pick(["", " ", " *"])}` });
        const deleteBlock = () => {
            const at = editor.state.doc.resolve(from);
            for (const word of at.node(1).textContent.match(/P\d+Q/g) ?? []) this.homes.delete(word);
            return chain.command(({ tr }) => Boolean(tr.delete(at.before(1), at.after(1))));
        };
        const mark = (name) => () => chain.setTextSelection({ from, to }).toggleMark(name);
        const commands = ["splitBlock", "setHardBreak", "toggleBulletList", "toggleBlockquote", "joinBackward"];
        const others = [
            deleteBlock,
            ...["bold", "italic", "underline"].map(mark),
            ...commands.map((name) => () => chain[name]()),
        ];
        (this.below(2) ? type : this.pick(others))().run();
        for (const { id, words } of this.typed())
            for (const word of words) this.homes.set(word, (this.homes.get(word) ?? new Set()).add(id));
    }

    newBlocks() {
        const shapes = [
            "A",
            "A **A** *A*",
            "## A",
            "- A\n- A\n  1. A",
            "> A\\\nA",
            "```\nA\n```",
            "[A](/a) ~~A~~",
            "---",
        ];
        const blocks = range(1 + this.below(2)).map(() => this.pick(shapes));
        return blocks.join("\n\n").replaceAll("A", () => `a${this.#words++}`);
    }

    /** Returns the program's next edit of the blocks that it has read. */
    programEdit(blocks) {
        const { id, markdown } = this.pick(blocks) ?? {};
        const kind = id ? this.below(7) : 0;
        if (kind < 3) return { ...[{}, { before: id }, { after: id }][kind], markdown: this.newBlocks() };
        const word = this.pick(markdown.match(/a\d+/g) ?? [undefined]);
        const reworded = word ? markdown.replace(new RegExp(`${word}\\b`), this.pick(["x", "**x** y", "x\\\ny"])) : "";
        this.targets.add(id);
        if (kind === 3) return { delete: id };
        if (kind === 4 || !word) return { replace: id, markdown: this.newBlocks() };
        if (kind === 5) return { replace: id, markdown: reworded };
        const whole = (edited) =>
            blocks.flatMap((block) => (block.id === id ? edited : block.markdown) || []).join("\n\n");
        return { replaceAll: true, markdown: whole(reworded), expected: whole(markdown) };
    }

    async programEdits() {
        const edit = this.programEdit(await this.notes.blocks());
        if (this.below(3) === 0) await this.typist.push();
        const before = await this.notes.blocks();
        try {
            await (this.below(2) ? this.notes.edit(edit) : room.commit((tx) => tx.richText(this.path).edit(edit)));
        } catch (error) {
            if (!(error instanceof BlockNotFound || error instanceof BlockChanged)) throw error;
            assert.deepEqual(await this.notes.blocks(), before);
        }
    }

    async settle() {
        do {
            for (const copy of [this.typist, this.watcher]) await copy.push();
            for (const copy of [this.typist, this.watcher]) await copy.pull();
        } while (this.typist.hasUnsent || this.watcher.hasUnsent);
    }
}

/** Returns an editor's content without the marks of line breaks, which Tiptap does not store in Yjs. */
const shared = (editor) =>
    JSON.parse(JSON.stringify(editor.getJSON()), (_, node) => (node?.type === "hardBreak" ? node.type : node));

for (let seed = FIRST_SEED; seed <= LAST_SEED; seed++) {
    test(`Tiptap and Markdown edit at the same time, seed ${seed}`, { timeout: 90_000 }, async (t) => {
        const scene = new Scene(t, seed);
        const { notes, typist, watcher } = scene;
        await notes.append(
            range(4)
                .map(() => scene.newBlocks())
                .join("\n\n"),
        );
        await typist.pull();
        const steps = [
            () => typist.push(),
            () => typist.pull(),
            () => scene.programEdits(),
            () => scene.programEdits(),
        ];
        for (let step = 0; step < STEPS; step++) await (scene.below(2) ? scene.personEdits() : scene.pick(steps)());
        await scene.settle();

        const { doc } = typist.editor.state;
        doc.check();
        assert.deepEqual(shared(watcher.editor), shared(typist.editor));
        const blocks = await notes.blocks();
        const markdown = await notes.markdown();
        for (const [word, homes] of scene.homes) {
            if (!homes.isDisjointFrom(scene.targets)) continue;
            assert.ok(doc.textContent.includes(word) && markdown.includes(word), `${word} is lost: ${markdown}`);
        }
        const unchanged = await notes.append("");
        assert.equal(await notes.edit({ replaceAll: true, markdown }), unchanged);
        assert.equal(await notes.edit(...blocks.map(({ id, markdown }) => ({ replace: id, markdown }))), unchanged);
    });
}
