// The rules for all forms. The tests find those by themselves, so a new one is covered without a list.

import { WATCHED, findActions, visit } from "./forms/crawl.mjs";
import { changeOneField, each, fillRequired, openDialog, submitButton } from "./forms/dialogs.mjs";
import { createRecords } from "./forms/records.mjs";
import { api, assert, press, project, see, test, until } from "./rig.mjs";
import { dialog, field, panel } from "./steps.mjs";

/** Destructive actions that have no stored record to compare: they name something that never changes, or run SQL. */
const UNCONDITIONAL = /^(Revoke|Rotate|Purge|Run as write|Cancel job|End…|Delete team)|queues\/jobs .*Delete/;

const site = await project("forms");
const owner = await site.operator();
const { raw } = owner;
const NOTES = "rooms/lab/documents/notes";
const typeInNotes = (insert) => raw.editText({ name: NOTES, root: "text", edits: [{ insert }] });
const { readAll, changeAll } = await createRecords(owner, "projects/forms");
const page = await owner.open("", WATCHED);
let interference;
await page.exposeFunction("interfere", async () => void (await interference()));
const actions = await findActions(page, site);
const ofKind = (kind) => actions.filter((action) => action.kind === kind);
const closed = () => page.getByRole("dialog").waitFor({ state: "detached" });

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
        await submitButton(page).press("Enter");
        await dialog(page).getByRole("group", { name: "Conflict" }).waitFor();
        await until(() => submitButton(page).isEnabled());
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
    each(page, ofKind("edit"), async (action) => {
        await openDialog(page, action);
        const before = await readAll();
        if (!(await fillRequired(page))) {
            await submitButton(page).press("Enter");
            await closed();
            assert.deepEqual(await changesSince(before), []);
            await openDialog(page, action);
        }
        await changeOneField(page);
        await submitButton(page).press("Enter");
        await closed();
        const changes = (await changesSince(before)).filter((path) => !/\/(etag|updateTime|revision)\b/.test(path));
        assert.equal(changes.length, 1, `it changed ${changes}`);

        await openDialog(page, action);
        await fillRequired(page);
        await changeOneField(page);
        await expectConflict();
    }));

test("every deletion and other change of a record shows a conflict", () =>
    each(
        page,
        ofKind("record").filter(({ label }) => label !== "Rename…"),
        async (action) => {
            await openDialog(page, action);
            await fillRequired(page);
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
    // A click this soon after the first could count as the second half of a double click.
    await dialog(page).getByRole("button", { name: "Restore", exact: true }).press("Enter");
    await closed();
    assert.doesNotMatch((await raw.describeDocument({ name: NOTES })).json, /seen|late/);
});

test("a renaming leaves alone the document that has taken the path", async () => {
    await openDialog(
        page,
        actions.find(({ label }) => label === "Rename…"),
    );
    await field(dialog(page), "New path").fill("mine");
    await interfere(async () => {
        await raw.deleteDocument({ name: NOTES });
        await typeInNotes("another");
    });
    const answered = page.waitForResponse(/RenameDocument/);
    await submitButton(page).press("Enter");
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
    await submitButton(page).press("Enter");
    await answered;
    assert.equal((await raw.getJob({ name })).job.state, api.JobState.WAITING);
    await closed();
});
