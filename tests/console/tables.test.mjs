// The screen Tables, which also has the SQL databases.

import { MARKUP, assert, look, press, project, see, test, until } from "./rig.mjs";
import { copiedCommand, downloaded, field, openRow, runShownCode, submit } from "./steps.mjs";

const shop = await project("tables");
const [ada, bela] = await Promise.all([shop.person("Ada"), shop.person("Bela")]);
const room = await bela.room("checkout");
const page = await ada.open("rooms/checkout/tables");
const grid = field(page, "Rows");
const tab = (name) => page.getByRole("tab", { name }).click();

test("the grid shows another person's rows live and exactly, and restores a version", async () => {
    await shop.loseLeader("checkout");
    await runShownCode(page, bela, "tables");
    await room.tables.insert("invoices", [{ id: 9007199254740993n, customer: MARKUP, paid: true }]);
    await openRow(page, "invoices");
    await see(grid, "9007199254740993", MARKUP);
    await room.tables.insert(
        "invoices",
        Array.from({ length: 250 }, (_, id) => ({ id, customer: `Customer ${id}` })),
    );
    await see(grid, "Customer 0", "NULL");
    await look(page, "tables");
    await until(() =>
        grid.evaluate((rows) => (rows.scrollTo(0, rows.scrollHeight), rows.textContent.includes("Customer 249"))),
    );
    await tab("Versions");
    await openRow(page, /^1/);
    await press(page, "Restore…");
    await submit(page, "Restore");
    assert.equal((await ada.raw.getTable({ name: "rooms/checkout/tables/invoices" })).table.rowCount, 1n);
});

test("a query cannot write, and its result is exported and copied as a command", async () => {
    await tab("SQL");
    await field(page, "SQL").fill("DELETE FROM invoices");
    await press(page, "Run query");
    await page.getByRole("alert").waitFor();
    await field(page, "SQL").fill("-- it's a comment\nSELECT id, customer FROM invoices");
    await press(page, "Run query");
    assert.equal(
        String(await downloaded(page, () => press(page, "CSV"))),
        `"id","customer"\n9007199254740993,"${MARKUP}"\n`,
    );
    await look(page, "tables-sql");
    assert.match(await ada.sh(await copiedCommand(page, page)), /9007199254740993/);
    await field(page, "SQL").fill("SELECT repeat('x', 700000) || column1 AS long FROM (VALUES (1), (2), (3))");
    await press(page, "Run query");
    await see(page, /^3 rows/);
});

test("a database is created, written and browsed", async () => {
    await press(page, "New database");
    await submit(page, "Create", { Name: "crm" });
    await press(page, "Run as write…");
    await submit(page, "Run as write");
    await (await room.database("crm")).execute("INSERT INTO notes VALUES (?, ?)", [9007199254740993n, MARKUP]);
    await tab("Rows");
    await see(grid, "9007199254740993", MARKUP);
    await look(page, "tables-database");
});
