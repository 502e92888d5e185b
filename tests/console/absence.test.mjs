// Screens whose table server or worker is away.

import { assert, cluster, gone, look, project, see, test } from "./rig.mjs";

const NO_TABLES = "No table server answers";
const NO_WORKER = "No worker seems to be running";
const shop = await project("absence");
const ada = await shop.person("Ada");

test("without a table server and a worker, screens name the remedy, and recover by themselves", async () => {
    await (await ada.room("checkout")).tables.insert("invoices", [{ customer: "Acme" }]);
    const tables = await ada.open("rooms/checkout/tables");
    await see(tables, "Acme");
    await Promise.all([cluster.tables.kill(), cluster.worker.kill("SIGTERM")]);
    await ada.room("new");
    await ada.sh("conclave schedules create checkout report --queue jobs --every 1s --text go");
    const [memories, schedules, webhooks] = await Promise.all(
        ["checkout/memories", "checkout/schedules", "new/webhooks"].map((path) => ada.open(`rooms/${path}`)),
    );
    await see(tables, NO_TABLES, "conclave tables", "Acme");
    await see(memories, NO_TABLES, "conclave tables");
    // The message must outlast the repetitions of the read.
    await memories.evaluate(() => {
        const note = () => (window.wasLoading ||= document.body.innerText.includes("Loading…"));
        new MutationObserver(note).observe(document.body, { childList: true, subtree: true });
    });
    for (const page of [schedules, webhooks]) await see(page, NO_WORKER, "conclave worker");
    await look(memories, "absent-table-server");
    await look(tables, "absent-table-server-with-data");
    await look(schedules, "absent-worker");

    await cluster.heal();
    await see(memories, "No memories yet");
    assert.ok(!(await memories.evaluate(() => window.wasLoading)));
    await gone(tables, NO_TABLES);
    for (const page of [schedules, webhooks]) await gone(page, NO_WORKER);
});
