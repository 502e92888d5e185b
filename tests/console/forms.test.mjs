// The rules for all forms and buttons. The tests find those by themselves, so a new one is covered without a list.

import { buttonOf, findActions, settled, visit, watchCalls } from "./forms/crawl.mjs";
import { createRecords } from "./forms/records.mjs";
import { api, assert, faults, getOption, press, project, see, test, until } from "./rig.mjs";
import { dialog, field, panel, submit } from "./steps.mjs";

/** Destructive actions that have no stored record to compare: they name something that never changes, or run SQL. */
const UNCONDITIONAL = /^(Revoke|Rotate|Purge|Run as write|Cancel job|End…|Delete team)|queues\/jobs .*Delete/;
/** Actions that change nothing, or whose call takes the room's session, which `watchCalls` does not see. */
const UNCOUNTED = /Export|Upload|Signed link|View as/;

const site = await project("forms");
const owner = await site.operator();
const { raw } = owner;
const NOTES = "rooms/lab/documents/notes";
const typeInNotes = (insert) => raw.editText({ name: NOTES, root: "text", edits: [{ insert }] });
const { readAll, changeAll } = await createRecords(owner, "projects/forms");
const readingMethods = Object.values(api)
    .flatMap((part) => (part?.kind === "service" ? part.methods : []))
    .filter((method) => getOption(method, api.rules).effect === api.MethodRules_Effect.READ)
    .map(({ name }) => name);
const page = await owner.open("", { prepare: (page) => page.addInitScript(watchCalls, readingMethods) });
let interference;
await page.exposeFunction("interfere", async () => void (await interference()));
await page.getByRole("link", { name: "Rooms" }).first().waitFor();
const follows = (url) =>
    url.startsWith(site.url()) && !/[?&]at=|queues\/(?!jobs)|rooms\/(?!lab)|audit\?|replay/.test(url);
const starts = [
    "",
    "rooms/lab",
    "teams/crew",
    "teams/crew?agent=lead",
    "teams/crew/tasks?task=t1",
    "rooms/lab/tables?table=rows&version=1",
].map((path) => site.url(path));
const actions = await findActions(
    page,
    [...starts, site.url("/console/cluster"), site.url("/console/cluster/backups")],
    follows,
);
const ofKind = (kind) => actions.filter((action) => action.kind === kind);
const submitButton = () => dialog(page).locator("[type=submit]");
const closed = () => page.getByRole("dialog").waitFor({ state: "detached" });

/** Reports a failure, and goes on with the next action. */
async function each(some, check) {
    for (const action of some.filter(({ name }) => name.match(process.env.CONSOLE_ACTION))) {
        const known = faults.length;
        try {
            await check(action);
        } catch (error) {
            const shown = await page.getByRole("dialog").getByRole("alert").allInnerTexts();
            faults.push(`${action.name}: ${error.message.slice(0, 400)} ${shown}`);
        }
        console.log(`    ${faults.length > known ? "FAIL" : "ok"} ${action.name}`, ...faults.slice(known));
        while (await page.getByRole("dialog").count()) await dialog(page).evaluate((dialog) => dialog.close());
    }
}

async function openDialog(action) {
    await (await buttonOf(page, action)).evaluate((button) => button.click());
    await submitButton().waitFor();
    await settled(page);
}

const fields = () => dialog(page).locator(":is(input, textarea):enabled:not([type=checkbox], [type=file])");
const describeFields = () =>
    fields().evaluateAll((all) =>
        all.map(({ value, type, required, labels }) => ({ value, type, required, label: labels[0]?.textContent })),
    );

/** Fills in what the dialog demands. Returns true if that was anything. */
async function fillRequired() {
    let hasFilled = false;
    for (const [index, { value, type, required, label = "" }] of (await describeFields()).entries()) {
        const confirmed = /^Type (.*) to confirm$/.exec(label)?.[1];
        if (value !== "" || !(required || confirmed)) continue;
        const text = { url: "https://example.test/", number: "1" }[type] ?? (label === "Path" ? "/" : "probe");
        await fields()
            .nth(index)
            .fill(confirmed ?? text);
        hasFilled = true;
    }
    return hasFilled;
}

/** Changes one field: the first with the word "probe", or else the first with a number. */
async function changeOneField() {
    const all = await describeFields();
    const index = [/probe/, /^\d+\b/]
        .map((pattern) => all.findIndex(({ value }) => pattern.test(value)))
        .find((at) => at >= 0);
    assert.ok(index !== undefined, "no field has a number or the word probe: add its record to forms/records.mjs");
    const { value } = all[index];
    const changed = value.includes("probe")
        ? value.replace("probe", "probex")
        : value.replace(/\d+/, (n) => Number(n) + 1);
    await fields().nth(index).fill(changed);
}

async function changesSince(before) {
    const after = await readAll();
    return Object.keys({ ...before, ...after }).filter((path) => before[path] !== after[path]);
}

/** Lets another person write while the page's next write is on its way, so that only the server can notice. */
async function interfere(write) {
    interference = write;
    await page.evaluate(() => void (window.beforeWrite = window.interfere));
}

async function expectConflict() {
    let theirs;
    await interfere(async () => {
        await changeAll();
        theirs = await readAll();
    });
    for (let presses = 0; presses < 2; presses++) {
        await submitButton().press("Enter");
        await dialog(page).getByRole("group", { name: "Conflict" }).waitFor();
        await until(() => submitButton().isEnabled());
    }
    assert.deepEqual(await changesSince(theirs), []);
}

test("the search finds the actions, and each that edits or destroys a record is guarded", () => {
    const counts = ["edit", "record", "direct", "dialog"].map((kind) => ofKind(kind).length);
    console.log(`    found ${counts.join(", ")} actions that edit, change a record, act at once, and ask first`);
    assert.ok(counts[0] >= 20 && counts[1] >= 25 && counts[2] >= 2 && counts[3] >= 30);
    const unguarded = [...ofKind("dialog"), ...ofKind("direct")]
        .filter(({ label, isDestructive }) => isDestructive || /^(Edit|Settings|Delete|Remove)/.test(label))
        .filter(({ label, name }) => !UNCONDITIONAL.test(label) && !UNCONDITIONAL.test(name));
    assert.equal(unguarded.map(({ name }) => name).join("; "), "", "use Edit or Change");
});

test("every edit form keeps what the person did not change, and shows a conflict", () =>
    each(ofKind("edit"), async (action) => {
        await openDialog(action);
        const before = await readAll();
        if (!(await fillRequired())) {
            await submitButton().press("Enter");
            await closed();
            assert.deepEqual(await changesSince(before), []);
            await openDialog(action);
        }
        await changeOneField();
        await submitButton().press("Enter");
        await closed();
        const changes = (await changesSince(before)).filter((path) => !/\/(etag|updateTime|revision)\b/.test(path));
        assert.equal(changes.length, 1, `it changed ${changes}`);

        await openDialog(action);
        await fillRequired();
        await changeOneField();
        await expectConflict();
    }));

test("every deletion and other change of a record shows a conflict", () =>
    each(
        ofKind("record").filter(({ label }) => label !== "Rename…"),
        async (action) => {
            await openDialog(action);
            await fillRequired();
            if (action.label.startsWith("Move")) await field(dialog(page), "New path").fill("elsewhere");
            await expectConflict();
        },
    ));

test("a restore undoes no edit that the comparison has not shown", async () => {
    const { version } = await raw.createDocumentVersion({ name: NOTES });
    await typeInNotes("seen");
    await visit(page, site.url(`rooms/lab/documents?path=notes&version=${version}`));
    await see(dialog(page), "seen");
    await interfere(() => typeInNotes("late"));
    await press(dialog(page), "Restore");
    await see(page, "the document has changed meanwhile");
    await see(dialog(page), "late");
    await submit(page, "Restore");
    assert.doesNotMatch((await raw.describeDocument({ name: NOTES })).json, /seen|late/);
});

test("a renaming leaves alone the document that has taken the path", async () => {
    await openDialog(actions.find(({ label }) => label === "Rename…"));
    await field(dialog(page), "New path").fill("mine");
    await interfere(async () => {
        await raw.deleteDocument({ name: NOTES });
        await typeInNotes("another");
    });
    const answered = page.waitForResponse(/RenameDocument/);
    await submitButton().press("Enter");
    await answered;
    const { documents } = await raw.listDocuments({ parent: "rooms/lab" });
    assert.equal(documents.map(({ name }) => name).join(), NOTES);
    await page.reload();
});

test("moving a task overwrites no other move", async () => {
    const team = owner.client.teams.get("crew");
    const { id } = await team.addTask({ title: "other" });
    await visit(page, site.url(`teams/crew/tasks?task=${id}`));
    await press(page, "Assign");
    await interfere(() => team.editTask(id, { assignee: "lead" }));
    await field(dialog(page), "Assignee").selectOption("*");
    await press(dialog(page), "Assign");
    await see(dialog(page), "has changed meanwhile");
    assert.equal((await team.task(id)).assignee, "lead");
    await press(dialog(page), "Cancel");
});

test("deleting a failed job does not cancel its redrive", async () => {
    const [parent, name] = ["rooms/lab/queues/work", "rooms/lab/jobs/work-1"];
    await raw.sendItems({ parent, items: [{ body: Buffer.from("one"), keepResult: { seconds: 9000n } }] });
    const [{ id }] = (await raw.receiveItems({ parent })).deliveries;
    await raw.nackDeliveries({ parent, deliveries: [id], reject: true });
    await visit(page, site.url("rooms/lab/queues/work?show=jobs&job=work-1"));
    await press(panel(page), "Delete…");
    await interfere(() => raw.redriveItems({ parent: `${parent}.dead`, items: [1n] }));
    const answered = page.waitForResponse(/DeleteJob/);
    await submitButton().press("Enter");
    await answered;
    assert.equal((await raw.getJob({ name })).job.state, api.JobState.WAITING);
    await closed();
});

test("a double click on any button sends one write", () =>
    each(
        actions.filter(({ label }) => !UNCOUNTED.test(label)),
        async (action) => {
            let button;
            if (action.kind === "direct") {
                button = await buttonOf(page, action);
            } else {
                await openDialog(action);
                await fillRequired();
                const isEmpty =
                    action.kind === "dialog" && (await describeFields()).some(({ type }) => type === "number");
                if (action.kind === "edit" || action.label === "Move folder…") await changeOneField();
                else if (isEmpty) await dialog(page).locator("[type=number]").first().fill("1");
                button = submitButton();
            }
            await button.scrollIntoViewIfNeeded();
            const { x, y, width, height } = await button.boundingBox();
            await page.evaluate(() => (window.writes = []));
            // The write ends between the clicks, and the browser does not count them as a double click.
            await page.mouse.move(x + width / 2, y + height / 2);
            await page.mouse.down();
            await page.mouse.up();
            await page.mouse.click(x + width / 2, y + height / 2, { delay: 180 });
            await settled(page);
            const writes = await page.evaluate(() => window.writes.splice(0));
            await page.evaluate(() => delete window.writes);
            assert.ok(writes.length > 0, "it sent nothing");
            assert.deepEqual(writes, [...new Set(writes)]);
        },
    ));
