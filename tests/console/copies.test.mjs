// Rooms and teams that were forked, restored, or created again under their name, and the past of a room.

import { reject } from "./queues/fill.mjs";
import { assert, gone, look, press, project, see, test, until } from "./rig.mjs";
import { dialog, openRow, panel, returnToTab, submit } from "./steps.mjs";

const shop = await project("copies");
const ada = await shop.person("Ada");
const { raw } = ada;
const page = await ada.open("", { viewport: { width: 1280, height: 800 } });
const tab = (name) => page.getByRole("navigation", { name: "Room" }).getByRole("link", { name });
const revisionOf = async (name) => (await raw.getRoom({ name })).room.revision;

test("the dead letters of a fork are reported as such", async () => {
    await ada.room("billing");
    await reject(raw, "rooms/billing/queues/invoices", ["a", "b", "c"], "no currency");
    await ada.sh("conclave rooms fork billing billing-copy");
    await shop.go(page, "rooms/billing-copy");
    await see(page, "3 dead letters in “invoices”", "earlier events are not kept");
    await look(page, "overview-fork");
    await shop.go(page, "");
    await returnToTab(page);
    await see(page, "3 dead letters in billing-copy / invoices");
    await gone(page, "has no consumer");
});

test("a deleted room is listed by its id, and opens again after it is brought back", async () => {
    const room = await ada.client.room("Org:42/Chat_7", { create: true, annotations: { title: "Quarterly plan" } });
    await room.state.put("total", 7);
    await room.delete();
    await shop.go(page, "trash");
    await openRow(page, "Org:42/Chat_7");
    await see(panel(page), "Quarterly plan", room.name);
    await look(page, "trash-room");
    await press(page, "Bring back…");
    await submit(page, "Bring back");
    await shop.go(page, `rooms/${room.name}/state`);
    await see(page, "total", "Org:42/Chat_7", "Live view");
});

test("a room that was created again shows only its own content, live", async () => {
    await (await ada.room("again")).state.put("old", 1);
    await shop.go(page, "rooms/again/state");
    await see(page.getByRole("table"), "old");
    await shop.go(page, "rooms");
    await raw.deleteRoom({ name: "rooms/again" });
    await raw.createRoom({ name: "rooms/again" });
    await shop.go(page, "rooms/again/state");
    await raw.putEntry({ name: "rooms/again/state/new", value: Buffer.from("2") });
    await see(page.getByRole("table"), "new");
    await gone(page.getByRole("table"), /^old$/);
});

test("a team opens after it was created again, and after it was brought back", async () => {
    const opens = async (team, text, absent) => {
        await shop.go(page, "teams/crew");
        await see(page, text, "Live view");
        await gone(page, absent);
        await team.send("*", `Live after ${text}`);
        await see(page, `Live after ${text}`);
        await shop.go(page, "teams");
    };
    const first = await ada.client.teams.create("crew");
    await first.addTask({ title: "First life" });
    await first.delete();
    const [entry] = (await raw.listTrash({ parent: "rooms/-" })).entries;
    const second = await ada.client.teams.create("crew");
    await second.addTask({ title: "Second life" });
    await opens(second, "Second life", "First life");
    await second.delete();
    await raw.undeleteRoom({ name: entry.room, trashId: entry.id });
    await opens(first, "First life", "Second life");

    await shop.go(page, "teams/crew/people");
    await press(page, "Delete team");
    await submit(page, "Delete team", { "Type crew to confirm": "crew" });
    await press(page, "Undo");
    await see(page, "First life", "Live view");
});

test("the past lists the documents of then, under the paths of then", async () => {
    await ada.room("past");
    const name = (path) => `rooms/past/documents/${path}`;
    for (const path of ["plan", "scrap"]) await ada.sh(`conclave room documents insert past ${path} 'Text of ${path}'`);
    const at = await revisionOf("rooms/past");
    await raw.renameDocument({ name: name("plan"), newName: name("roadmap") });
    await raw.deleteDocument({ name: name("scrap") });
    for (const path of ["plan", "later"]) await ada.sh(`conclave room documents insert past ${path} Newer`);
    await shop.go(page, `rooms/past/documents?at=${at}`);
    await see(page, "now roadmap");
    const rows = await page.getByRole("rowgroup").allInnerTexts();
    assert.deepEqual(
        rows.map((text) => text.replace(/\s+/g, " ").trim()),
        ["plan now roadmap", "scrap deleted"],
    );
    await openRow(page, "now roadmap");
    await see(page, "Text of plan");
    await look(page, "documents-past");
    await openRow(page, "scrap");
    await see(page, "was deleted since");
    await look(page, "documents-past-deleted");
});

test("a version opens under its label", async () => {
    await raw.createDocumentVersion({ name: "rooms/past/documents/later", label: "v1" });
    await shop.go(page, "rooms/past/documents?path=later");
    await openRow(page, "v1");
    await see(dialog(page), "Changes since “v1”");
    await page.keyboard.press("Escape");
});

test("the time line's cursor carries over to the tab State", async () => {
    const put = (text) => raw.putEntry({ name: "rooms/past/state/price", value: Buffer.from(text) });
    const { revision } = await put("before");
    const [{ time }] = (await raw.listEvents({ parent: "rooms/past", pageSize: 1 })).events;
    const ms = Number(time.seconds) * 1000 + Math.floor(time.nanos / 1e6);
    await until(() => Date.now() > ms + 100);
    await put("after");
    await shop.go(page, `rooms/past?time=${ms}`);
    await tab("State").click();
    await see(page, `The room at revision ${revision}.`, "before");
    await gone(page, /^after$/);
    await shop.go(page, "rooms/past/state?time=1000");
    await see(page, "keeps no event from before this point");
    await press(page, "Back to now");
    await see(page, "after");
});
