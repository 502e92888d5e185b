// A double click on any button has one effect. The test finds the buttons by itself, so a new one needs no entry.

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { METHODS, READING_METHODS, WATCHED, buttonOf, findActions, settled, visit } from "./forms/crawl.mjs";
import { changeOneField, describeFields, each, fillRequired, openDialog, submitButton } from "./forms/dialogs.mjs";
import { createRecords } from "./forms/records.mjs";
import { createSituations } from "./forms/situations.mjs";
import { after, assert, open, press, project, see, startCluster, temporaryFolder, test } from "./rig.mjs";
import { dialog, field } from "./steps.mjs";

/** These change nothing, except for the upload, which has its own test. */
const UNCOUNTED = /^(Export|Signed link…?|Upload)$/;
/** The writing methods in the console's source that no click of this test calls, with the reasons. */
const UNREACHED = {
    CancelBackupTask: "a backup ends before its button can be pressed",
    DeleteSpool: "it cleans up after a query, and has no button",
    RestoreInRoom: "another form of the button that restores a participant",
    RestoreToken: "another form of the button that restores a participant",
    RevokeToken: "another choice in the dialog that revokes a participant",
};

const cluster = await startCluster({
    hosts: 1,
    shards: 1,
    env: { CONCLAVE_GATEWAY_BACKUP_REPOSITORY: join(temporaryFolder(), "backups") },
});
after(() => cluster.stop());
const site = await project("clicks", cluster);
const owner = await site.operator();
await createRecords(owner, "projects/clicks", cluster);
const views = await createSituations(site, owner, cluster);
const page = await owner.open("", WATCHED);
const actions = await findActions(page, site, views);
const called = new Set();

/**
 * Runs in the page. Repeats the next click at its place, on whatever is there after a pause in which a write can end.
 * The driver's own second click would come too late on a busy machine.
 */
function repeatNextClick() {
    const { promise, resolve } = Promise.withResolvers();
    window.repeated = promise;
    const repeat = ({ clientX, clientY }) => {
        const second = new MouseEvent("click", { clientX, clientY, detail: 1, bubbles: true, cancelable: true });
        setTimeout(() => resolve(document.elementFromPoint(clientX, clientY).dispatchEvent(second)), 180);
    };
    addEventListener("click", repeat, { capture: true, once: true });
}

async function clickTwice(page, button) {
    await page.evaluate(repeatNextClick);
    await button.click();
    await page.evaluate(() => window.repeated);
    await settled(page);
}

/** The writes reach no server, so that all other buttons stay. */
async function expectOneWrite(page, button) {
    await page.evaluate(() => (window.writes = []));
    await clickTwice(page, button);
    await page.waitForFunction(() => window.writes.length > 0);
    const writes = await page.evaluate(() => window.writes);
    await page.evaluate(() => delete window.writes);
    for (const method of writes) called.add(method);
    assert.deepEqual(writes, [...new Set(writes)]);
}

/** Fills in all that the action needs, and returns the button that writes. */
async function prepare(action) {
    if (action.kind === "direct") return buttonOf(page, action);
    if (action.kind === "typed") {
        const button = await buttonOf(page, action);
        await page.getByRole("textbox", { name: /message$/i }).fill("probe");
        return button;
    }
    await openDialog(page, action);
    await fillRequired(page);
    const hasNumber = (await describeFields(page)).some(({ type }) => type === "number");
    if (action.kind === "edit" || action.label === "Move folder…") await changeOneField(page);
    else if (action.kind === "dialog" && hasNumber) await dialog(page).locator("[type=number]").first().fill("1");
    return submitButton(page);
}

test("a double click on any button sends one write", () => {
    const counted = actions.filter(({ label }) => !UNCOUNTED.test(label));
    console.log(`    found ${counted.length} buttons`);
    return each(page, counted, async (action) => expectOneWrite(page, await prepare(action)));
}, 1_800_000);

test("a double click accepts an invite once", async () => {
    const request = { parent: "rooms/lab", participant: "Gus", scopes: ["state"], invite: {} };
    const { key } = await owner.raw.createRoomKey(request);
    const guest = await open(`${site.url()}#token=${key}`, WATCHED);
    await expectOneWrite(guest, guest.getByRole("button", { name: "Accept the invite" }));
    await guest.close();
});

test("a double click uploads a file once", async () => {
    await owner.raw.createRoom({ name: "rooms/uploads" });
    await visit(page, site.url("rooms/uploads/files"));
    await press(page, "Upload");
    await field(page, "Files to upload").setInputFiles({ name: "a.txt", mimeType: "", buffer: Buffer.from("a") });
    await field(page, "Replace existing files").check();
    await clickTwice(page, submitButton(page));
    await see(page, "Uploaded");
    const { file } = await owner.raw.getFile({ name: "rooms/uploads/files/a.txt" });
    assert.deepEqual(file.updateTime, file.createTime);
});

test("the clicks have reached every method with which the console writes", () => {
    if (process.env.CONSOLE_ACTION) return;
    const files = globSync(join(import.meta.dirname, "../../crates/server/page/web/src/**/*.{ts,tsx}"));
    const source = files.map((file) => readFileSync(file, "utf8")).join("\n");
    const used = new Set(source.matchAll(/\braw\s*\.(\w+)/g).map(([, method]) => method));
    const missed = METHODS.filter(({ localName }) => used.has(localName))
        .map(({ name }) => name)
        .filter((name) => !READING_METHODS.includes(name) && !called.has(name));
    assert.deepEqual(missed.sort(), Object.keys(UNREACHED), "let forms/situations.mjs show the button");
});
