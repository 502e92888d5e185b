// The list of a room's queues, and the screen of one queue.

import { readFileSync } from "node:fs";

import { fail, range, reject, send } from "./queues/fill.mjs";
import { MARKUP, assert, clipboard, cluster, gone, look, press, project, see, test, until } from "./rig.mjs";

const shop = await project("billing");
const [ada, { raw }] = await Promise.all([shop.person("Ada Novak"), shop.person("shop", { role: "agent" })]);
await raw.createRoom({ name: "rooms/checkout" });
const page = await ada.open("rooms/checkout/queues");
const dialog = page.getByRole("dialog");
const panel = page.getByRole("complementary", { name: "Details" });
const invoices = "rooms/checkout/queues/invoices";
const read = async (name = invoices) => (await raw.getQueue({ name })).queue;
const deadCount = async () => (await read(`${invoices}.dead`)).size;
const row = (text) => page.getByRole("row").filter({ hasText: text }).first();
const cause = (text) => page.getByRole("group", { name: "Causes" }).getByText(text);
const CUSTOMERS = [
    "Aalto Oy",
    "De Wit BV",
    "Hofer GmbH",
    "Tanaka Tools",
    "Café Marais",
    "Okafor & Sons",
    "Lindqvist AB",
];
const orders = (count, first) =>
    range(
        count,
        (index) =>
            `{"order": ${first + index}, "customer": "${CUSTOMERS[index % 7]}", "account": 9007199254740993, "total": "184.50 EUR"}`,
    );

async function submit(label) {
    await press(dialog, label);
    await dialog.waitFor({ state: "detached" });
    await page.mouse.move(0, 0);
}

async function choose(name) {
    await page.getByTitle("More", { exact: true }).click();
    await page.getByRole("menuitem", { name }).click();
}

async function runCopied(scope) {
    await press(scope, "Copy as command");
    await ada.sh(await clipboard(page));
}

test("an empty room shows code, and a form creates a queue", async () => {
    await see(page, "No queues yet", "conclave room queue send checkout jobs");
    await press(page, "Create queue");
    await dialog.getByLabel("Name").fill("invoices");
    await dialog.getByLabel("Attempts").fill("5");
    await look(page, "queue-create");
    await submit("Create queue");
    await see(page, "No item is ready", "5 attempts");
    await look(page, "queue-empty");
});

test("dead letters appear by cause, with the newest attempt first, and looking leases nothing", async () => {
    await reject(raw, invoices, orders(4, 7100), "unknown currency");
    await reject(raw, invoices, orders(2, 7200), "customer's card expired");
    await send(raw, invoices, orders(31, 7680));
    for (const attempt of range(5))
        await fail(raw, invoices, 31, { reason: "tax service: 503", consumer: `biller-${1 + (attempt % 3)}` });
    await send(raw, invoices, orders(684, 8000));
    await send(raw, invoices, orders(9, 9000), { delay: { seconds: 3600n } });
    for (const [index, maxItems] of [8, 8, 6].entries())
        await raw.receiveItems({
            parent: invoices,
            consumer: `biller-${index + 1}`,
            maxItems,
            lease: { seconds: 3600n },
        });
    const before = [await read(), await read(`${invoices}.dead`)];

    await see(page, "hold 22 items", "biller-3");
    await row("8022").click();
    await see(panel, "Ready", "Sent by shop");
    await page.getByRole("tab", { name: "Dead letters 37" }).click();
    await cause("tax service: 503").click();
    await see(page, "31 selected");
    assert.match(await row("order").innerText(), /7710/);
    await row("7709").click();
    await see(panel, "9007199254740993", "nacked by biller-2");
    assert.deepEqual(await panel.locator("li .badge").allInnerTexts(), ["5", "4", "3", "2", "1", "+"]);
    await page.mouse.move(0, 0);
    await look(page, "queue");
    assert.deepEqual([await read(), await read(`${invoices}.dead`)], before);
});

test("a second person sees the redrive of one item, a selection and a cause, but may not redrive", async () => {
    const bela = await shop.person("Bela", { scopes: ["rooms.read", "queues.list", "queues.read"] });
    const other = await bela.open("rooms/checkout/queues/invoices?state=dead&cause=rejected:unknown+currency", {
        phone: true,
    });
    assert.match(await other.getByRole("button", { name: "Redrive 4" }).getAttribute("title"), /queues\.receive/);
    await press(panel, "Redrive this one");
    await submit("Redrive this one");
    await see(panel, "Left the queue");
    await press(page, "Redrive 30");
    await see(page, "Redrove 30 items");
    await see(page, "Redrive all");
    for (const order of ["7100", "7102"]) await row(order).getByRole("checkbox").check();
    await press(page, "Redrive 2");
    await see(other, "Redrive 2");
    assert.equal((await read()).readyCount, 662n + 33n);
    await look(other, "queue-reader");
    await shop.go(other, "rooms");
    await other.getByLabel("Name of the room").fill("checkout");
    await press(other, "Open");
    await other.waitForURL(/rooms\/checkout/);
    await other.close();
});

test("copied commands redrive and delete exactly one cause", async () => {
    await cause("card expired").click();
    await see(page, "all with this cause");
    await runCopied(page);
    assert.equal(await deadCount(), 2n);
    await cause("unknown currency").click();
    await press(page, "Delete…");
    await see(dialog, "2 items of invoices.dead will be lost");
    await runCopied(dialog);
    await see(page, "No dead letters");
});

test("markup stays text, and a large body survives export and edit", async () => {
    const odd = "rooms/checkout/queues/odd";
    const body = `[9007199254740993, "${MARKUP}`.padEnd((256 << 10) - 2, " x") + '"]';
    await reject(raw, odd, [body], MARKUP);
    await shop.go(page, "rooms/checkout/queues/odd.dead?state=dead");
    await cause(MARKUP).click();
    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Export")]);
    assert.ok(JSON.parse(readFileSync(await download.path(), "utf8")).text === body);
    await row(MARKUP).click();
    await press(panel, "Edit and resend");
    const edited = body.replace("bold", "calm");
    await dialog.getByLabel("Body").fill(edited);
    await submit("Resend");
    assert.ok(Buffer.from(edited).equals((await raw.listItems({ parent: odd })).items[0].content.body));
    assert.equal((await read(`${odd}.dead`)).size, 0n);
});

test("a long queue draws few rows, scrolls to its end and is searched", async () => {
    const count = 10_000;
    await send(
        raw,
        "rooms/checkout/queues/emails",
        range(count, (index) => `mail ${index + 1}.`),
    );
    await shop.go(page, "rooms/checkout/queues");
    await see(row("emails"), "No consumer");
    await look(page, "queues");
    await page.getByRole("link", { name: "emails", exact: true }).click();
    await see(page, "mail 1.");
    await page.waitForFunction(
        (last) => {
            const table = document.querySelector("[role=table]");
            table.scrollTop = table.scrollHeight;
            return table.textContent.includes(last);
        },
        `mail ${count}.`,
        { timeout: 60_000 },
    );
    assert.ok((await page.getByRole("row").count()) < 60);
    await page.getByLabel("Search bodies").fill("MAIL 777.");
    await see(page, "mail 777.");
    await gone(page, "mail 778.");
    await page.getByLabel("Search bodies").fill("");
});

test("a queue is configured, paused, purged, filled and deleted", async () => {
    const emails = "rooms/checkout/queues/emails";
    // This comes first: a form that opens just after a write starts from the read that follows the write.
    await choose("Settings");
    await dialog.getByLabel("Lease in seconds").fill("45");
    await runCopied(dialog);
    assert.equal((await read(emails)).settings.lease.seconds, 45n);
    await dialog.getByLabel("Most items").fill("20000");
    // The command has changed the queue since the form opened.
    await press(dialog, "Save");
    await submit("Overwrite");
    assert.equal((await read(emails)).settings.maxItems, 20_000n);
    await press(page, "Pause queue");
    await submit("Pause queue");
    await see(page, "Resume queue");
    await choose("Purge");
    await submit("Purge");
    await press(page, "Send item");
    await dialog.getByLabel("Body").fill("it's $HOME");
    await runCopied(dialog);
    await submit("Send item");
    await until(async () => (await page.getByRole("cell", { name: "it's $HOME" }).count()) === 2);
    await choose("Delete queue");
    await see(dialog, "2 waiting items will be lost");
    await dialog.getByLabel("to confirm").fill("emails");
    await submit("Delete queue");
    await assert.rejects(read(emails), { reason: "QUEUE_NOT_FOUND" });
});

test("the screen stays live through the loss of the leader", async () => {
    await shop.go(page, "rooms/checkout/queues/odd");
    await see(page, "9007199254740993");
    await (await cluster.leaderOf("checkout", shop.name)).kill();
    await send(raw, "rooms/checkout/queues/odd", ["after the loss"]);
    await see(page, "after the loss");
});
