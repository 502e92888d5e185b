// Long lists and long values: what a person looks for is found, and nothing is cut or miscounted.

import { range, reject, send } from "./queues/fill.mjs";
import { assert, gone, look, press, project, see, test, until } from "./rig.mjs";
import { choose, copiedCommand, dialog, downloaded, field, openRow, panel, returnToTab, submit } from "./steps.mjs";

const shop = await project("lists");
const ada = await shop.person("Ada");
const { raw } = ada;
const room = await ada.room("shop");
const page = await ada.open("rooms/shop", { viewport: { width: 1280, height: 800 } });
const queue = (name) => `rooms/shop/queues/${name}`;
const sizeOf = async (name) => (await raw.getQueue({ name: queue(name) })).queue.size;
const isWhole = (locator) =>
    locator.evaluate((box) => box.scrollWidth <= box.clientWidth && box.scrollHeight <= box.clientHeight);

test("the menu of further tabs is in view at 1280 px", async () => {
    const more = page.getByRole("button", { name: "More", exact: true });
    const [button, bar] = [
        await more.boundingBox(),
        await page.getByRole("navigation", { name: "Room" }).boundingBox(),
    ];
    assert.ok(button.x + button.width <= bar.x + bar.width + 1);
});

test("jobs start with the newest, are found by state, and link to their streams", async () => {
    await send(raw, queue("prompts"), range(601, String), { keepResult: { seconds: 3600n } });
    const receive = async (maxItems) =>
        (await raw.receiveItems({ parent: queue("prompts"), maxItems, lease: { seconds: 3600n } })).deliveries;
    const [{ id }] = await receive(1);
    for (let round = 0; round < 6; round++)
        await raw.ackDeliveries({ parent: queue("prompts"), deliveries: (await receive(100)).map(({ id }) => id) });
    const writer = { job: `prompts-${id.item}`, attempt: id.attempt };
    await raw.appendToStream({
        name: "rooms/shop/streams/answer",
        data: Buffer.from("Dear"),
        contentType: "text/plain",
        writer,
    });

    const request = { parent: queue("prompts"), newestFirst: true, pageSize: 2 };
    const first = await raw.listJobs(request);
    const second = await raw.listJobs({ ...request, pageToken: first.nextPageToken });
    assert.deepEqual(
        [...first.jobs, ...second.jobs].map(({ id }) => id),
        range(4, (index) => `prompts-${601 - index}`),
    );
    await assert.rejects(raw.listJobs({ ...request, state: 99 }), { reason: "FIELD_INVALID" });

    await shop.go(page, "rooms/shop/queues/prompts?show=jobs");
    await see(page.getByRole("rowgroup").first(), "prompts-601");
    await field(page, "State of the jobs").selectOption("running");
    await openRow(page, /prompts-1running/);
    assert.equal(await page.getByRole("rowgroup").count(), 1);
    await see(panel(page), "Streams");
    await look(page, "jobs-running");
    await panel(page).getByRole("link", { name: "answer" }).click();
    await see(panel(page), "Dear");
});

test("a stream's view follows its end, far beyond one read", async () => {
    const append = (text) =>
        raw.appendToStream({ name: "rooms/shop/streams/log", data: Buffer.from(text), contentType: "text/plain" });
    const text = panel(page).locator("pre");
    const endsWith = (end) =>
        until(() =>
            text.evaluate(
                (box, end) => box.textContent.endsWith(end) && box.scrollHeight - box.scrollTop - box.clientHeight < 20,
                end,
            ),
        );
    const lines = "Grüße aus Köln\n".repeat(3000);
    await append(`Start\n${lines}`);
    await shop.go(page, "rooms/shop/streams?path=log");
    await append(`${lines}Middle`);
    await endsWith("Middle");
    assert.equal(await text.textContent(), `Start\n${lines}${lines}Middle`);
    for (let round = 0; round < 7; round++) await append(lines);
    await append("End");
    await endsWith("End");
    await see(panel(page), "End of the data");
    await look(page, "streams-long");
    await raw.deleteStream({ name: "rooms/shop/streams/log" });
    await append("Anew");
    await until(async () => (await text.textContent()) === "Anew");
});

test("one unticked dead letter among 700 stays, and all others are redriven", async () => {
    const cause = "the tax service refused the currency of this invoice: XTS";
    await reject(
        raw,
        queue("invoices"),
        range(700, (index) => `order ${index}`),
        cause,
    );
    await shop.go(page, "rooms/shop/queues/invoices?state=dead");
    assert.ok(await isWhole(page.getByRole("group", { name: "Causes" }).getByText(cause)));
    await press(page, "Redrive all…");
    await see(dialog(page), "Redrive 700 items");
    await press(dialog(page), "Cancel");
    await field(page, "Select all").check();
    await field(page, "Select 699").uncheck();
    await see(page, "699 selected", "except 1");
    await look(page, "queue-except");
    assert.match(await copiedCommand(page, page.locator(".card-foot")), /grep -vxE '699'.*redrive/s);
    await press(page, "Redrive 699");
    await see(page, "Redrove 699 items");
    assert.deepEqual([await sizeOf("invoices"), await sizeOf("invoices.dead")], [699n, 1n]);
    await raw.getItem({ parent: queue("invoices.dead"), item: 699n });
});

test("queues that share a dead-letter queue each count only their own", async () => {
    for (const [name, count] of [
        ["mail", 2],
        ["sms", 5],
    ]) {
        await raw.createQueue({ name: queue(name), settings: { deadLetterQueue: "grave" } });
        await reject(raw, queue(name), range(count, String), "no address");
    }
    await shop.go(page, "rooms/shop/queues/mail");
    await page.getByRole("tab", { name: "Dead letters 2" }).waitFor();
    await shop.go(page, "rooms/shop");
    const line = (name) => page.getByRole("region", { name: "Queues now" }).getByRole("link", { name });
    await see(line(/^mail/).locator(".badge"), /^2$/);
    await see(line(/^sms/).locator(".badge"), /^5$/);
    await see(page, "7 dead letters in “grave”");
    await look(page, "overview-shared");
});

test("a table's values are whole and exact, its CSV has all rows, and dropping it opens no error", async () => {
    const address = "Unter den Linden 77, 10117 Berlin";
    const more = range(8, (index) => `value AS c${index}`).join(", ");
    const sql = `CREATE TABLE orders AS SELECT '${address}' AS address, CAST(19.99 AS FLOAT) AS price, X'00ff' AS flags, ${more} FROM generate_series(1, 12000)`;
    await raw.queryTables({ parent: "rooms/shop", sql });
    await shop.go(page, "rooms/shop/tables");
    await see(field(page, "Rows"), /^19\.99$/);
    assert.ok(await isWhole(page.getByRole("cell", { name: address }).first()));
    await look(page, "tables-wide");
    await openRow(field(page, "Rows"), address, page);
    await see(dialog(page), "2 bytes");
    await page.keyboard.press("Escape");
    await page.getByRole("tab", { name: "SQL" }).click();
    await field(page, "SQL").fill("SELECT c0 FROM orders");
    await press(page, "Run query");
    const csv = String(await downloaded(page, () => press(page, "CSV of all rows")));
    assert.equal(csv.trim().split("\n").length, 12_001);
    await press(page, "Drop table…");
    await submit(page, "Drop table", { "Type orders to confirm": "orders" });
    await see(page, "No tables yet");
    assert.doesNotMatch(page.url(), /table=/);
});

test("a folder is moved, deleted and brought back, and its neighbours stay", async () => {
    const pathsIn = async (prefix) =>
        (await raw.listFiles({ parent: "rooms/shop", prefix, pageSize: 1000 })).files.map(({ path }) => path);
    const names = range(130, (index) => `${index % 2 ? "deep/" : ""}${index}.txt`).sort();
    await Promise.all(
        ["reports-old/a.txt", ...names.map((name) => `reports/${name}`)].map((path) => room.files.write(path, "text")),
    );
    await shop.go(page, "rooms/shop/files?path=reports/");
    await choose(page, "Folder actions", "Move folder");
    await field(dialog(page), "New path").fill("reports/inner");
    await press(dialog(page), "Move folder");
    await see(dialog(page), "must lie outside this folder");
    await submit(page, "Move folder", { "New path": "archive/2027" });
    assert.deepEqual(await pathsIn(""), [...names.map((name) => `archive/2027/${name}`), "reports-old/a.txt"]);

    await choose(page, "Folder actions", "Delete folder");
    await see(dialog(page), "archive/2027/, with 130 files,");
    await look(page, "files-delete-folder");
    await room.files.write("archive/2027/late.txt", "text");
    await press(dialog(page), "Delete folder");
    await see(dialog(page), "has changed since you last saw it");
    assert.equal((await pathsIn("archive/")).length, 131);
    await submit(page, "Delete folder anyway");
    assert.deepEqual(await pathsIn(""), ["reports-old/a.txt"]);
    await press(page, "Undo");
    await until(async () => (await pathsIn("archive/")).length === 131);
});

test("forgetting a source whose name ends in a star spares the others", async () => {
    const memory = await room.memory("facts", { create: true });
    for (const source of ["notes*", "notes-2027"]) await memory.ingest(`From ${source}`, { source });
    await shop.go(page, "rooms/shop/memories?memory=facts&view=sources");
    await press(page, "Forget notes*");
    assert.match(await copiedCommand(page), /--exact-source=/);
    await submit(page, "Forget");
    await returnToTab(page);
    await gone(page, /^notes\*$/);
    assert.deepEqual(await Array.fromAsync(memory.sources()), ["notes-2027"]);
});

test("errors and times are in the words of the form", async () => {
    const berlin = await ada.open("rooms/shop/schedules", { timezoneId: "Europe/Berlin" });
    await press(berlin, "New schedule");
    await press(dialog(berlin), "Once");
    await field(dialog(berlin), "Time (Europe/Berlin)").fill("2090-07-01T09:00");
    for (const [label, value] of [
        ["Name", "daily report"],
        ["Queue", "jobs"],
    ])
        await field(dialog(berlin), label).fill(value);
    await press(dialog(berlin), "Save");
    await see(dialog(berlin), /^The name must have 1 to \d+ letters/);

    await raw.updateQueue({ name: queue("mail"), settings: { state: 3 } });
    await shop.go(page, "rooms/shop/queues/mail?state=dead");
    await openRow(page, /#1/);
    await press(page, "Edit and resend");
    await dialog(page).locator("[type=submit]").click();
    assert.doesNotMatch(await dialog(page).getByRole("alert").innerText(), /writes\[|send_items/);
    await page.keyboard.press("Escape");
});
