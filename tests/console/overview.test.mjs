// A room's Overview.

import {
    IS_FIREFOX,
    MARKUP,
    assert,
    clipboard,
    cluster,
    gone,
    look,
    press,
    project,
    see,
    test,
    until,
} from "./rig.mjs";

const acme = await project("overview");
const [ada, bela, biller] = await Promise.all([
    acme.person("Ada"),
    acme.person("Bela", { scopes: ["rooms.read", "state=config/*", "sync", "messaging.list"] }),
    acme.person("biller-2", { role: "tool" }),
]);
const parent = "rooms/checkout";
const invoices = `${parent}/queues/invoices`;
const entry = (key, value) => ({ name: `${parent}/state/${key}`, value: Buffer.from(value) });
const items = (count) => Array.from({ length: count }, () => ({ body: Buffer.from('{"order":7731}') }));
const room = await biller.room("checkout");
const page = await ada.open(parent);
const card = (name, on = page) => on.getByRole("region", { name, exact: true });
const events = card("Events");
const slider = page.getByRole("slider", { name: "Time" });

test("an empty room shows the commands that fill it", async () => {
    await see(page, "No events yet", "No queues yet", "No documents yet", "in the console");
    await look(page, "overview-empty");
    await press(events, "Copy");
    await page.mouse.move(0, 0);
    await ada.sh(await clipboard(page));
    await see(events, "Set greeting to hello", "“Good morning”");
});

test("events arrive as sentences, beside the worst problem and the room's present", async () => {
    await room.presence.join({ role: "tool" });
    await ada.raw.putFile({ name: `${parent}/files/rates.csv`, data: Buffer.from("DE,19") });
    await ada.raw.sendItems({ parent: invoices, items: items(12) });
    const { deliveries } = await biller.raw.receiveItems({ parent: invoices, maxItems: 6, lease: { seconds: 600n } });
    const ids = deliveries.map(({ id }) => id);
    await biller.raw.nackDeliveries({
        parent: invoices,
        deliveries: ids.slice(0, 3),
        reject: true,
        reason: "tax service timed out",
    });
    await ada.raw.putEntry(entry("orders/7731/status", '"paid"'));
    for (const value of ["2", "9007199254740993"]) await ada.raw.putEntry(entry("config/tax-timeout", value));
    const writes = Object.entries({
        ackDeliveries: { parent: invoices, deliveries: [ids[3]] },
        putEntry: entry("orders/7731/status", '"invoiced"'),
        addToEntry: { name: `${parent}/state/totals/invoices`, delta: 1n },
        sendItems: { parent: `${parent}/queues/emails`, items: items(1) },
    });
    await biller.raw.commit({ parent, writes: writes.map(([name, value]) => ({ kind: { case: name, value } })) });
    for (const insert of "abc")
        await bela.raw.editText({ name: `${parent}/documents/incidents/tax-service`, root: "t", edits: [{ insert }] });
    await see(
        events,
        "Edited incidents/tax-service · 3 updates",
        "Sent 12 items to invoices",
        "Rejected 3 items of invoices",
    );
    await see(events, "Changed config/tax-timeout from 2 to 9007199254740993", "Committed 4 writes · invoices #4");
    await see(page, "3 dead letters in “invoices”.", "3 have the same cause", "Deliveries failed");
    await see(events, "Wrote rates.csv · 5 bytes");
    await see(card("Queues now"), /^invoices63$/);
    await see(card("Documents now"), "incidents/tax-service", "Bela");
    await see(card("Here now"), "holds 2 items");
});

test("a commit opens, and leads to the room at its revision", async () => {
    await events.getByText("Committed 4 writes").click();
    await see(events, "all or nothing", "attempt 1", "emails #1");
    assert.equal(await events.locator("del").innerText(), '"paid"');
    await look(page, "overview");
    await press(events, "Copy as command");
    assert.match(await ada.sh(await clipboard(page)), /biller-2 +items_acked +invoices/);
    await ada.raw.putEntry(entry("orders/7731/status", '"refunded"'));
    await events.getByRole("link", { name: "View room at this revision" }).click();
    await events.waitFor({ state: "detached" });
    await see(page, '"invoiced"');
    await gone(page, "refunded");
    await page.goBack();
    await see(events, "all or nothing");
    await press(events, "Back to now");
    await gone(events, "all or nothing");
});

test("the pointer and the keyboard move through time", async () => {
    await press(page, "1 h");
    await until(async () => (await slider.getAttribute("aria-valuemax")) === "3600");
    const { x, y, width } = await slider.boundingBox();
    await page.mouse.move(x + width - 2, y + 50);
    await page.mouse.down();
    await page.mouse.move(x + 5, y + 50, { steps: 2 });
    await page.mouse.up();
    await see(events, "keeps no event from before this point", "around");
    await slider.press("End");
    await see(events, "refunded", "newest first");
    await slider.press("Home");
    await see(events, "keeps no event from before this point");
    await page.goBack();
    await see(events, "refunded");
    const [{ time, revision }] = (await ada.raw.listEvents({ parent, subject: "emails" })).events;
    await acme.go(page, `${parent}?time=${Number(time.seconds) * 1000 + time.nanos / 1e6}`);
    await see(events, `rev ${revision.toLocaleString("en")}`, "around");
    await gone(events, "refunded");
    await see(slider, /· rev \d/);
    await press(events, "Back to now");
});

test("the filter finds whole commits, markup stays text, and dropped history is hatched", async () => {
    const filter = events.getByLabel("Participant, key or queue");
    await filter.fill("TOTALS/");
    await gone(events, "Edited");
    await see(events, "Committed 4 writes");
    await filter.fill("");
    await ada.raw.updateStateLimits({ parent, limits: { maxChanges: 4n } });
    await ada.raw.postMessage({ parent, message: { body: Buffer.from(MARKUP) } });
    await ada.raw.putEntry(entry("greeting", MARKUP));
    await see(events, `“${MARKUP}”`);
    await see(slider, "no longer kept");
    await events.getByText("Changed greeting").click();
    await see(events, "old value no longer kept");
    await see(events.locator(".overview-detail"), MARKUP);
    await look(page, "overview-dropped");
    await page.mouse.move(0, 0);
    await ada.raw.putEntry(entry("meanwhile", "1"));
    await page.keyboard.press("Escape");
    await gone(events, "old value no longer kept");
    await see(events, "Set meanwhile to 1");
});

test("two people each see what they may, also after the loss of the room's leader", async () => {
    const other = await bela.open(parent);
    await see(other, "Edited incidents/tax-service", "Needs the scope queues.list");
    await see(card("Here now"), "Bela");
    await (await cluster.leaderOf("checkout", acme.name)).kill();
    await ada.raw.putEntry(entry("orders/7732/status", "new"));
    await bela.raw.putEntry(entry("config/retries", "3"));
    await see(events, "Set config/retries to 3", "orders/7732/status");
    await see(other, "Set config/retries to 3");
    assert.doesNotMatch(await card("Events", other).innerText(), /orders|invoices|morning/);
    await other.close();
});

test("a long history scrolls with few rows in the page, and stays loaded as events arrive", async () => {
    const count = 40_000;
    const long = await ada.room("long");
    for (let posted = 0; posted < count; posted += 500) {
        await Promise.all(Array.from({ length: 500 }, (_, index) => long.messages.post(`event ${posted + index}`)));
    }
    await acme.go(page, "rooms/long");
    await see(events, `“event ${count - 1}”`);
    const table = events.getByRole("table");
    const height = () => table.evaluate((element) => (element.scrollTop = element.scrollHeight));
    const isAtEnd = () => events.getByText("“event 0”").isVisible();
    while (!(await isAtEnd())) {
        const before = await height();
        await until(async () => (await height()) > before || isAtEnd());
    }
    assert.ok((await table.getByRole("row").count()) < 50);
    assert.equal(Math.round((await height()) / 36), count);
    // Only Chromium reports this time.
    if (!IS_FIREFOX)
        console.log(`${await scrollCostMs(table)} ms of processor time for each frame, with ${count} events`);
    await long.messages.post("one more");
    await table.evaluate((element) => (element.scrollTop = 0));
    await see(events, "“one more”");
    assert.equal(Math.round((await height()) / 36), count + 1);
});

/** Scrolls up by three rows in each frame, and returns the main thread's time for one frame. */
async function scrollCostMs(table, frames = 120) {
    const session = await page.context().newCDPSession(page);
    await session.send("Performance.enable", { timeDomain: "threadTicks" });
    const seconds = async () =>
        (await session.send("Performance.getMetrics")).metrics.find(({ name }) => name === "TaskDuration").value;
    const before = await seconds();
    await table.evaluate(async (element, count) => {
        for (let frame = 0; frame < count; frame++) {
            element.scrollTop -= 108;
            await new Promise(requestAnimationFrame);
        }
    }, frames);
    return ((1000 * ((await seconds()) - before)) / frames).toFixed(1);
}
