// The trash of a room and of a project, the undo of a deletion, and locks.

import { MARKUP, assert, cluster, gone, look, open, press, project, see, test, until } from "./rig.mjs";
import { choose, copiedCommand, dialog, field, openRow, panel, returnToTab, submit } from "./steps.mjs";

const shop = await project("trash");
const [ada, bela] = await Promise.all([shop.person("Ada", { scopes: ["admin", "purge"] }), shop.person("Bela")]);
const room = await bela.room("checkout");
const page = await ada.open("rooms/checkout/trash", { viewport: { width: 1280, height: 800 } });
const list = page.getByRole("table", { name: "Trash" });
const inTrash = async (parent = "rooms/checkout") =>
    (await ada.raw.listTrash({ parent })).entries.map(({ path }) => path);
const read = (path) => bela.sh(`conclave room files get checkout ${path} -`);

test("a deletion says where it goes, spares a newer file, and is undone once by a double click", async () => {
    await see(page, "The trash is empty");
    await look(page, "trash-room-empty");
    await room.files.write("menu.txt", "soup");
    await shop.go(page, "rooms/checkout/files?path=menu.txt");
    await see(panel(page), "soup");
    await choose(page, "File actions", "Delete");
    await see(dialog(page), "menu.txt moves to the trash");
    await look(page, "trash-delete");
    await room.files.write("menu.txt", "stew");
    await press(dialog(page), "Delete");
    await see(dialog(page), "has changed since you last saw it");
    await press(dialog(page), "Cancel");
    await see(panel(page), "stew");
    await choose(page, "File actions", "Delete");
    await submit(page, "Delete");
    await see(page, "menu.txt is in the trash");
    await page.getByRole("button", { name: "Undo" }).dblclick();
    await see(page, "menu.txt is back");
    assert.deepEqual([await read("menu.txt"), await inTrash()], ["stew", []]);
});

test("documents, databases, tables and memories are undone too, unless they skip the trash", async () => {
    await bela.sh(`conclave room documents insert checkout notes hello; conclave room memory create checkout facts
        conclave room sql create checkout shop; printf 'n\\n7\\n' | conclave room table import checkout orders - --format csv`);
    for (const [path, label, name] of [
        ["tables?database=shop", "Delete database", "shop"],
        ["tables?table=orders", "Drop table", "orders"],
        ["memories?memory=facts", "Delete memory", "facts"],
        ["documents?path=notes", "Delete", "notes"],
    ]) {
        await shop.go(page, `rooms/checkout/${path}`);
        await (name === "notes" ? choose(page, "Document actions", label) : press(page, `${label}…`));
        await submit(page, label, name === "notes" ? {} : { [`Type ${name} to confirm`]: name });
        assert.deepEqual(await inTrash(), [name]);
        await press(page, "Undo");
        await see(page, `${name} is back`);
    }
    await shop.go(page, "rooms/checkout/documents?path=notes");
    await choose(page, "Document actions", "Delete");
    await field(dialog(page), "Skip the trash").check();
    await see(dialog(page), "is lost for good");
    assert.match(await copiedCommand(page), /--purge/);
    await submit(page, "Delete");
    await see(page, "notes was deleted for good");
    assert.deepEqual([await page.getByRole("button", { name: "Undo" }).count(), await inTrash()], [0, []]);
});

test("entries come back alone, under another name, or as a folder, and nothing is replaced", async () => {
    for (const path of ["drafts/a", "drafts/b", "drafts/c", "<b>.txt"]) await room.files.write(path, `old ${MARKUP}`);
    await bela.sh(`conclave room files delete checkout drafts -r; conclave room files delete checkout '<b>.txt'
        conclave room table drop checkout orders; conclave room memory delete checkout facts`);
    await room.files.write("drafts/a", "new");
    await shop.go(page, "rooms/checkout/trash");
    await see(list, "<b>.txt", "orders", "facts", "Bela");
    await look(page, "trash-room");
    await field(page, "Start of a path").fill("drafts/");
    await gone(list, "orders");
    await press(page, "Bring back all that match…");
    await press(dialog(page), "Bring back");
    await see(dialog(page), "2 of 3 entries came back", "drafts/a");
    await press(dialog(page), "Cancel");
    await openRow(page, "drafts/a");
    await look(page, "trash-entry");
    await press(panel(page), "Bring back…");
    await press(dialog(page), "Bring back");
    await dialog(page).getByRole("alert").waitFor();
    await submit(page, "Bring back", { "Bring back as": "drafts/old-a" });
    assert.deepEqual([await read("drafts/a"), await read("drafts/old-a")], ["new", `old ${MARKUP}`]);
    await field(page, "Start of a path").fill("");
    await list.getByRole("row").filter({ hasText: "orders" }).getByRole("checkbox").check();
    await press(page, "Bring back selected…");
    await submit(page, "Bring back 1 entry");
    assert.deepEqual(await inTrash(), ["facts", "<b>.txt"]);
});

test("a purge erases only the entries that were seen, and needs its scope", async () => {
    await shop.go(page, "rooms/checkout/trash");
    await see(page, "2 entries");
    await field(page, "Select all").check();
    await press(page, "Purge selected…");
    await room.files.delete("menu.txt");
    await see(list, "menu.txt");
    await submit(page, "Purge 2 entries");
    assert.deepEqual(await inTrash(), ["menu.txt"]);
    const other = await bela.open("rooms/checkout/trash");
    await openRow(other, "menu.txt");
    assert.equal(await other.getByRole("button", { name: "Purge…" }).getAttribute("title"), "Needs the scope purge");
    await other.close();
    await openRow(page, "menu.txt");
    await press(panel(page), "Purge…");
    await ada.sh(await copiedCommand(page));
    await see(page, "The trash is empty");
});

test("a locked room stays, and a deleted one comes back or is copied", async () => {
    await bela.sh("conclave rooms create lab; conclave room state put lab life --text first");
    await shop.go(page, "rooms/lab/settings");
    await press(page, "Lock room…");
    await submit(page, "Lock room");
    await see(page, "It cannot be deleted");
    assert.ok(await page.getByRole("button", { name: "Delete room…" }).isDisabled());
    await look(page, "trash-locked");
    await press(page, "Unlock room…");
    await submit(page, "Unlock room");
    await press(page, "Delete room…");
    await submit(page, "Delete room", { "Type lab to confirm": "lab" });
    await press(page, "Undo");
    await page.getByRole("heading", { name: "lab", level: 1 }).waitFor();
    await shop.go(page, "trash");
    await see(page, "The trash is empty");
    await look(page, "trash-empty");
    await bela.sh(
        "conclave rooms delete lab; conclave rooms create lab; conclave room files delete checkout drafts -r",
    );
    await openRow(page, /^lab/);
    await press(panel(page), "Bring back…");
    await field(dialog(page), "Bring back as").fill("old-lab");
    await press(dialog(page), "Copy");
    await see(page, "The fork is ready");
    assert.match(await bela.sh("conclave room state get old-lab life"), /first/);
});

test("saving the period keeps the bound, and a project without a trash says that deletions are final", async () => {
    await cluster.sh("conclave projects update trash --trash-max-bytes 3GiB");
    const owner = await shop.open("trash", { viewport: { width: 1280, height: 800 } });
    await see(owner, "Deletions are kept for 7 d", "Above 3 GiB", "drafts/old-a");
    await look(owner, "trash");
    await press(owner, "Edit…");
    await field(dialog(owner), "Keep deletions for").selectOption("0");
    await cluster.sh("conclave projects update trash --trash-period 1d");
    await until(
        async () =>
            (await shop.raw.getProject({ name: "projects/trash" })).project.settings.trashPeriod.seconds === 86_400n,
    );
    await press(dialog(owner), "Save");
    await see(dialog(owner), "has changed since");
    await press(dialog(owner), "Cancel");
    await see(owner, "kept for 1 d");
    await press(owner, "Edit…");
    await field(dialog(owner), "Keep deletions for").selectOption("0");
    await submit(owner, "Save");
    await see(owner, "The trash is off");
    assert.equal((await shop.raw.getProject({ name: "projects/trash" })).project.settings.trashMaxBytes, 3n << 30n);
    await shop.go(owner, "rooms/lab/settings");
    await press(owner, "Delete room…");
    await see(dialog(owner), "this project keeps no trash");
    await owner.close();
});

test("an operator gives the trash's size with a unit, and a conflict shows it with one", async () => {
    const operator = await (await shop.operator()).open("trash", { viewport: { width: 1280, height: 800 } });
    await press(operator, "Edit…");
    await see(dialog(operator), "with a unit such as MiB");
    await field(dialog(operator), "Largest size").fill("1.5 GB");
    await cluster.sh("conclave projects update trash --trash-max-bytes 2GiB");
    await press(dialog(operator), "Save");
    await see(operator.getByRole("group", { name: "Conflict" }), "Largest size", "3 GiB → 2 GiB");
    await look(operator, "trash-size");
    await submit(operator, "Overwrite");
    const { settings } = (await shop.raw.getProject({ name: "projects/trash" })).project;
    assert.equal(settings.trashMaxBytes, 1_500_000_000n);
    await operator.close();
});

test("an operator locks a project, brings one back, and purges it", async () => {
    const operator = await open(`${cluster.url}/console/p/default/trash#token=${cluster.operatorKey}`);
    for (const verb of ["Lock", "Unlock"]) {
        await press(operator, `${verb} project…`);
        await submit(operator, `${verb} project`);
    }
    await operator.getByRole("link", { name: "Deleted projects" }).click();
    const old = await project("trash-old");
    await old.sh("conclave rooms create kept");
    await cluster.sh("conclave projects delete trash-old --yes");
    await returnToTab(operator);
    await openRow(operator, "trash-old");
    await look(operator, "trash-projects");
    await press(panel(operator), "Bring back…");
    await field(dialog(operator), "Let its keys work again").check();
    await submit(operator, "Bring back");
    await until(() => old.raw.getRoom({ name: "rooms/kept" }));
    await gone(operator.getByRole("main"), "trash-old");
    await cluster.sh("conclave projects delete trash-old --yes");
    await openRow(operator, "trash-old");
    await press(panel(operator), "Purge…");
    await submit(operator, "Purge", { "Type trash-old to confirm": "trash-old" });
    await gone(operator.getByRole("main"), "trash-old");
});
