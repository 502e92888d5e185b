// The screen State.

import { MARKUP, assert, clipboard, gone, look, press, project, see, test } from "./rig.mjs";
import { choose, copiedCommand, dialog, downloaded, field, openRow, panel, runShownCode, submit } from "./steps.mjs";

const ORDER = `{"customer":"Okafor & Sons","account":9007199254740993,"status":"paid"}`;
const shop = await project("state");
const [ada, bela] = await Promise.all([
    shop.person("Ada"),
    shop.person("Bela", { scopes: ["rooms.read", "state=orders/*", "state.read=config/*"] }),
]);
const room = await ada.room("checkout");
const [page, other] = await Promise.all([ada, bela].map((person) => person.open("rooms/checkout/state")));
const show = (on, query) => shop.go(on, `rooms/checkout/state?${new URLSearchParams(query)}`);
const put = (key, text, more) =>
    ada.raw.putEntry({ name: `rooms/checkout/state/${key}`, value: Buffer.from(text), ...more });
const stored = async (key) => Buffer.from((await room.state.entry(key)).bytes).toString();
const key = "orders/7731";

test("entries appear live, and a token for some keys sees and edits only those", async () => {
    await shop.loseLeader("checkout");
    await runShownCode(page, ada, "state");
    await put("locks/report", "biller-2", { ttl: { seconds: 630n } });
    await put("config/tax-timeout", "5");
    await see(page, "greeting", "locks/report", /in \d+ min/);
    await openRow(other, "tax-timeout");
    await gone(other, "locks/report");
    await panel(other).getByTitle("Needs the scope state=config/tax-timeout").last().waitFor();
});

test("a conflict shows both values, and the history and the past show the old ones", async () => {
    const { revision } = await put(key, ORDER, { headers: { origin: "shop" }, ttl: { seconds: 7200n } });
    for (const [on, status] of [
        [page, "invoiced"],
        [other, "refunded"],
    ]) {
        await show(on, { key });
        await see(panel(on), "9007199254740993");
        await press(on, "Edit");
        await field(on, "Value").fill((await field(on, "Value").inputValue()).replace("paid", status));
    }
    await submit(other, "Save");
    await press(page, "Save");
    await see(dialog(page), "Bela wrote this entry first", "Stored now", `"refunded"`, `"invoiced"`);
    assert.equal(await stored(key), ORDER.replace("paid", "refunded"));
    await look(page, "state-conflict");
    await submit(page, "Overwrite");
    assert.equal(await stored(key), ORDER.replace("paid", "invoiced"));
    const { headers, expireTime } = await room.state.entry(key);
    assert.ok(headers.origin === "shop" && expireTime);
    await see(panel(other).locator("del"), "refunded");
    await see(panel(other), "Changed by Ada", "Changed by Bela", "Created by Ada");

    await room.commit((tx) => {
        for (let n = 0; n < 40; n++) tx.state.put(`carts/${n}`, []);
        ["Lindqvist AB", "Café Marais", "Tanaka Tools", "Hofer GmbH", "Aalto Oy"].forEach((customer, n) =>
            tx.state.put(`orders/${7732 + n}`, { customer, status: "paid" }),
        );
    });
    await see(page, "40 keys");
    await look(page, "state");
    await page.getByRole("link", { name: `rev ${revision}`, exact: true }).click();
    await see(page, "4 entries");
    await see(panel(page).locator(".code-box"), `"paid"`);
    await panel(page).getByTitle("The past is read-only").last().waitFor();
    await choose(page, "Export", "Copy as command");
    assert.equal(JSON.parse(await ada.sh(await clipboard(page))).entries.at(-1).value, ORDER);
});

test("a value of 256 KiB survives view, edit and export", async () => {
    const large = `[9007199254740993,"${"word ".repeat(52_000)}`.padEnd((256 << 10) - 2, "x") + `"]`;
    await Promise.all([put("large", large), put("binary", [0xff, 0])]);
    await show(page, { key: "large" });
    await see(panel(page), "256 KiB");
    assert.equal(String(await downloaded(page, () => press(panel(page), "Download"))), large);
    await press(page, "Edit");
    for (const key of ["Control+Home", "Delete", "("]) await page.keyboard.press(key);
    await submit(page, "Save");
    await show(page, {});
    const values = (json) => JSON.parse(json).entries.map(({ key, value, encoding }) => ({ key, value, encoding }));
    const exported = values(await downloaded(page, () => choose(page, "Export", "Download")));
    assert.equal(exported.find(({ key }) => key === "large").value, `(${large.slice(1)}`);
    await choose(page, "Export", "Copy as command");
    assert.deepEqual(values(await ada.sh(await clipboard(page))), exported);
});

test("markup stays text, and the copied command writes the same entry", async () => {
    const odd = `-x/../it's $(${MARKUP})`;
    await press(page, "Add entry");
    await field(page, "Key").fill(odd);
    await field(page, "Value").fill(MARKUP);
    await ada.sh(await copiedCommand(page));
    await submit(page, "Cancel");
    await openRow(page, odd);
    await see(panel(page).locator(".code-box"), MARKUP);
    await press(page, "Delete…");
    await submit(page, "Delete");
    await see(page, "This key has no entry");
    assert.equal(await room.state.get(odd), undefined);
});

test("a large state scrolls to its end with few rows in the page, and stays live", async () => {
    const count = 100_000;
    const big = await ada.room("big");
    const name = (n) => `users/${String(n).padStart(6, "0")}`;
    for (let from = 0; from < count; from += 100) {
        await big.commit((tx) => Array.from({ length: 100 }, (_, n) => tx.state.put(name(from + n), n)));
    }
    await shop.go(page, "rooms/big/state");
    await openRow(page, `${count.toLocaleString("en")} keys`);
    await page.getByRole("table").evaluate((table) => table.scrollTo(0, table.scrollHeight));
    await big.state.put(name(count - 1), "the last one");
    await see(page, "the last one");
    assert.ok((await page.getByRole("row").count()) < 60);
    await field(page, "Filter keys").fill("002345");
    await see(page, "1 entry", name(2345));
    await shop.go(page, "rooms/checkout/state");
    await big.delete();
});
