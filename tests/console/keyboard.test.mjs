// The main actions, by keyboard alone. No test here uses the pointer.

import { range, reject } from "./queues/fill.mjs";
import { assert, project, see, test, until } from "./rig.mjs";
import { dialog, field, panel, tabTo } from "./steps.mjs";

const shop = await project("keyboard");
const ada = await shop.person("Ada");
const { raw } = ada;
const room = await ada.room("shop");
const page = await shop.open("");
const { keyboard } = page;
const button = (name, scope = page) => scope.getByRole("button", { name, exact: true });
const hasFocus = (locator) => until(() => locator.evaluate((element) => element === document.activeElement));

async function use(target, key = "Enter") {
    await tabTo(page, target);
    await keyboard.press(key);
}

async function submit(fields = {}) {
    for (const [label, text] of Object.entries(fields)) {
        await use(field(dialog(page), label), "Control+a");
        await keyboard.type(text);
    }
    await use(dialog(page).locator("[type=submit]"));
}

/** Opens a screen, with the focus at the start of its content. */
async function visit(path) {
    await shop.go(page, path);
    await page.locator(".page-body").waitFor();
    await button("Skip to the content").press("Enter");
}

async function pick(menu, name) {
    await use(page.getByTitle(menu, { exact: true }).and(page.locator("[aria-haspopup]")));
    const item = page.getByRole("menuitem", { name });
    await until(async () => {
        if (await item.evaluate((element) => element === document.activeElement)) return true;
        await keyboard.press("ArrowDown");
        return false;
    });
    await keyboard.press("Enter");
}

test("the first press of Tab offers to skip the sidebar", async () => {
    await page.locator(".page-body").waitFor();
    await keyboard.press("Tab");
    await hasFocus(button("Skip to the content"));
    await keyboard.press("Enter");
    await hasFocus(page.locator(".page-body"));
});

test("Tab leaves a long list at once, and a dead letter is opened, ticked and redriven", async () => {
    await reject(
        raw,
        "rooms/shop/queues/invoices",
        range(300, (index) => `order ${index}`),
        "no currency",
    );
    await visit("rooms/shop/queues/invoices?state=dead");
    const row = (item) => page.getByRole("row").filter({ hasText: `#${item}` });
    await use(row(300), "ArrowDown");
    await keyboard.press("Enter");
    await tabTo(page, button("Redrive this one"), 15);
    await keyboard.press("Escape");
    await hasFocus(row(299));
    await use(field(page, "Select 299"), "Space");
    await tabTo(page, button("Redrive 1"), 5);
    await keyboard.press("Enter");
    await see(page, "Redrove 1 item");
});

test("something is created on each screen", async () => {
    const creations = [
        ["rooms", "Create room", { Name: "lab" }, "lab"],
        ["teams", "Create team", { Name: "crew" }, "No tasks yet"],
        ["teams/crew/tasks", "Add task", { Title: "Write the notes" }, "Write the notes"],
        ["rooms/shop/queues/mail", "Send item", {}, "Ready 1"],
        ["rooms/shop/state", "Add entry", { Key: "greeting", Value: "hello" }, "greeting"],
        ["rooms/shop/documents", "New document", { Path: "minutes" }, "Versions"],
        ["rooms/shop/tables", "New table", {}, "cents"],
        ["rooms/shop/schedules", "New schedule", { Name: "daily", Queue: "reports" }, "Next runs"],
        ["rooms/shop/mailboxes", "New mailbox", { Address: "keys@example.test", Queue: "inbox" }, "Sent mail"],
        ["rooms/shop/memories", "New memory", { Name: "facts" }, "No records yet"],
        ["rooms/shop/settings", "Add secret", { Name: "stripe", Value: "hunter2" }, "stripe"],
        ["usage", "Set quota", { Name: "shop", Connections: "50" }, "Room shop"],
    ];
    await raw.createQueue({ name: "rooms/shop/queues/mail" });
    for (const [path, action, fields, result] of creations) {
        await visit(path);
        await use(button(action).first());
        await submit(fields);
        await dialog(page).waitFor({ state: "detached" });
        await see(page, result);
    }
});

test("a file is deleted through its menu, and comes back from the trash", async () => {
    await room.files.write("rates.csv", "DE,19");
    await visit("rooms/shop/files");
    await use(page.getByRole("row", { name: /rates\.csv/ }));
    await pick("File actions", "Delete");
    await submit();
    await see(page, "No files yet");
    await pick("More tabs", "Trash");
    await use(page.getByRole("row", { name: /rates\.csv/ }));
    await use(button("Bring back…", panel(page)));
    await submit();
    await until(() => raw.getFile({ name: "rooms/shop/files/rates.csv" }));
});

test("a key is created and revoked, and each dialog returns the focus", async () => {
    await visit("access");
    await use(button("Create key"));
    await submit({ Name: "Backend" });
    await use(button("Done"));
    await hasFocus(button("Create key"));
    await pick("Actions for Backend", "Revoke");
    await submit();
    await see(page, "Ended");
    await hasFocus(button("Actions for Backend"));
});

test("a document is typed into and left, and a query runs", async () => {
    await visit("rooms/shop/documents?path=minutes");
    await tabTo(page, page.locator(".cm-content"));
    await keyboard.type("Agreed");
    await tabTo(page, button("Save version"));
    await until(async () => /Agreed/.test((await raw.describeDocument({ name: "rooms/shop/documents/minutes" })).json));
    await visit("rooms/shop/tables?table=orders");
    await use(page.getByRole("tab", { name: "SQL" }));
    await use(field(page, "SQL"), "Control+Enter");
    assert.match(await field(page, "Rows").innerText(), /1200/);
});
