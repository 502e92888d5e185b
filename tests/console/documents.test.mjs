// The screen Documents.

import { IS_FIREFOX, MARKUP, Y, assert, cluster, gone, look, open, press, project, see, test, until } from "./rig.mjs";
import { choose, dialog, field, openRow, runShownCode, submit } from "./steps.mjs";

const shop = await project("documents");
const [ada, bela] = await Promise.all([shop.person("Ada"), shop.person("Bela")]);
const room = await ada.room("checkout");
const page = await ada.open("rooms/checkout/documents");
let other;
const named = (path) => `rooms/checkout/documents/${path}`;
const show = (on, query) => shop.go(on, `rooms/checkout/documents?${new URLSearchParams(query)}`);
const saving = (on) => field(on, "Saving");
const cursors = (on) => on.locator(".cm-ySelectionInfo");
const insert = (path, insert, root = "text") => ada.raw.editText({ name: named(path), root, edits: [{ insert }] });
const stored = async (path) =>
    JSON.parse((await ada.raw.describeDocument({ name: named(path), pointer: "/text" })).json);
const present = (...names) =>
    until(async () => {
        const { participants } = await ada.raw.listParticipants({ parent: "rooms/checkout" });
        assert.deepEqual([...new Set(participants.map((one) => one.identity))], names);
    });
let text = "Hello";

async function type(on, more) {
    await on.locator(".cm-content").press("Control+End");
    await on.keyboard.insertText(more);
    text += more;
}

async function shows(...pages) {
    const read = (lines) =>
        lines.map((line) => {
            const bare = line.cloneNode(true);
            for (const cursor of bare.querySelectorAll(".cm-ySelectionCaret, .cm-placeholder")) cursor.remove();
            return bare.textContent;
        });
    for (const on of pages)
        await until(async () => assert.equal((await on.locator(".cm-line").evaluateAll(read)).join("\n"), text));
}

/** Waits until the page calls a later revision saved, and returns it. */
function savedAfter(on, earlier = 0) {
    return until(async () => {
        const revision = Number(/Saved at revision (\d+)/.exec(await saving(on).innerText())[1]);
        return revision > earlier && revision;
    });
}

test("two people see each other's text and cursors, also by a link of the earlier page", async () => {
    await runShownCode(page, ada, "documents");
    await openRow(page, "notes");
    other = await open(`${cluster.url}/#room=checkout&token=${bela.token}`, { dark: true });
    await shows(page, other);
    assert.match(await other.title(), /^checkout/);
    assert.doesNotMatch(other.url(), /token/);
    await insert("runbook", "Redrive the dead letters.");
    await type(page, ", Bela. The tax service has answered 503 since 14:09.");
    const first = await savedAfter(page);
    await press(page, "Save version");
    await submit(page, "Save version", { Label: "First report" });
    await type(page, "\n\nI raised config/tax-timeout from 2 to 5.!");
    const second = await savedAfter(page, first);
    await page.keyboard.press("Backspace");
    text = text.slice(0, -1);
    await savedAfter(page, second);
    await shows(other);
    await type(other, "\nIt answers again, and I will redrive the 31 dead letters.");
    await shows(page, other);
    await savedAfter(other);
    await see(cursors(page), "Bela");
    // Only one window of Firefox has the focus, and an editor without it announces no cursor.
    if (!IS_FIREFOX) await see(cursors(other), "Ada");
    await look(page, "documents");
});

test("markup stays text, and a chosen name survives a reload", async () => {
    await field(other, "Name at your cursor").fill("<b>Béla</b>");
    await type(other, MARKUP);
    await savedAfter(other);
    await shows(page);
    await see(cursors(page), "<b>Béla</b>");
    await other.reload();
    await shows(other);
    await see(field(other, "Editors"), "Ada", "<b>Béla</b>");
});

test("no edit, message or participant is lost with the leader", async () => {
    const before = await savedAfter(page);
    await shop.go(other, "rooms/checkout/messages");
    await field(other, "Message").fill("Is anybody there?");
    await (await cluster.leaderOf("checkout", shop.name)).kill();
    await Promise.all([type(page, " Meanwhile."), press(other, "Post")]);
    await see(other.getByRole("table"), "Is anybody there?");
    await show(other, { path: "notes" });
    await shows(page, other);
    const revision = await savedAfter(page, before);
    assert.equal(await stored("notes"), text);
    assert.ok((await ada.raw.describeDocument({ name: named("notes") })).revision >= revision);
    assert.equal((await room.messages.last(5)).length, 1);
    await present("Ada", "Bela");
    await cluster.heal();
});

test("a version is compared and restored, and the past stays readable", async () => {
    const at = await savedAfter(page);
    await openRow(page, "First report");
    await see(dialog(page).locator("ins"), "Meanwhile.");
    await look(page, "documents-version");
    await submit(page, "Restore");
    [text] = text.split("\n");
    await shows(page, other);
    await show(page, { path: "notes", at });
    await see(page.locator(".documents-text"), `${MARKUP} Meanwhile.`);
    assert.equal(await page.locator(".cm-content").count(), 0);
});

test("the room's events name both writers", async () => {
    await shop.go(page, "rooms/checkout");
    for (const name of ["Ada", "Bela"]) await see(page.getByRole("row").filter({ hasText: name }), "Edited notes");
});

test("an editor follows a renaming, and a closed window leaves", async () => {
    await show(page, { path: "notes" });
    await choose(page, "Document actions", "Rename");
    await submit(page, "Rename", { "New path": "incident" });
    await other.waitForURL(/path=incident/);
    await see(field(page, "Editors"), "Béla");
    await other.close({ runBeforeUnload: true });
    await gone(field(page, "Editors"), "Béla");
    await present("Ada");
});

test("other Yjs types are a live tree", async () => {
    const { doc } = await room.document("board");
    doc.getMap("board").set("cards", Y.Array.from([{ title: MARKUP, done: false }]));
    await openRow(page, "board");
    await see(page, "cards", MARKUP);
    doc.getMap("board").set("account", 9007199254740993n);
    await see(page, "9007199254740993");
    await look(page, "documents-tree");
});

test("the editor says that an edit is too large, and saves again after an undo", () =>
    checkRefusedPaste("oversized", 0, 33_000, /^Not saved: .*the limit is/));

// The ballast fills the document to 31 of its 32 MiB.
test("the editor says that the document is full, and saves again after an undo", () =>
    checkRefusedPaste("full", 65, 21_000, /^Not saved: The document would be over/));

async function checkRefusedPaste(path, ballastPieces, pastedLines, reason) {
    await press(page, "New document");
    await submit(page, "Create", { Path: path });
    text = "";
    await shows(page);
    await insert(path, (text = "a\r\nb"));
    await until(async () => (await page.locator(".cm-line").count()) === 2);
    for (let piece = 0; piece < ballastPieces; piece++) await insert(path, "x".repeat(500_000), `ballast${piece % 2}`);
    await page.evaluate((lines) => navigator.clipboard.writeText(`${"x".repeat(99)}\n`.repeat(lines)), pastedLines);
    await page.locator(".cm-content").press("Control+V");
    await see(saving(page), reason);
    await page.keyboard.press("Control+z");
    const revision = await savedAfter(page);
    await type(page, "short");
    await savedAfter(page, revision);
    assert.equal(await stored(path), text);
    await choose(page, "Document actions", "Delete");
    await submit(page, "Delete");
    await gone(page, path);
}
