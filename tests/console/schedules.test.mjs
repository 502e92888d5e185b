// The screen Schedules.

import { IS_FIREFOX, MARKUP, assert, look, press, project, see, test } from "./rig.mjs";
import { choose, copiedCommand, dialog, field, openRow, panel, runShownCode, submit } from "./steps.mjs";

const shop = await project("schedules");
const [ada, bela] = await Promise.all([shop.person("Ada"), shop.person("Bela")]);
await bela.room("checkout");
const page = await ada.open("rooms/checkout/schedules");
const stored = async (id) => (await ada.raw.getSchedule({ name: `rooms/checkout/schedules/${id}` })).schedule;

test("a schedule is created and run once by a double click, beside that of another person", async () => {
    await shop.loseLeader("checkout");
    await runShownCode(page, bela, "schedules");
    await press(page, "New schedule");
    await submit(page, "Save", { Name: "digest", Queue: "emails", Expression: "0 9 29 2 *", Body: MARKUP });
    await press(page, "Run now");
    await see(page, "Every 1 h", MARKUP, "-02-29 09:00:00", "Sent by hand");
    // The second click of a slow double click comes after the write has ended.
    await page.getByRole("button", { name: "Run now", disabled: false }).hover();
    // Firefox counts clicks by itself, and would take this one for a new intention.
    if (!IS_FIREFOX) {
        await page.mouse.down({ clickCount: 2 });
        await page.mouse.up({ clickCount: 2 });
    }
    assert.match(await bela.sh("conclave room queue peek checkout emails"), /<img src/);
    await look(page, "schedules");
    assert.equal((await ada.raw.getQueue({ name: "rooms/checkout/queues/emails" })).queue.size, 1n);
});

test("an edit keeps the next run, and its command works", async () => {
    const before = await stored("report");
    await openRow(page, "report");
    await choose(page, "Schedule actions", "Edit");
    await look(page, "schedules-edit");
    await field(page, "Body").fill("it's time");
    await ada.sh(await copiedCommand(page));
    assert.equal(Buffer.from((await stored("report")).settings.body).toString(), "it's time");
    // The command has changed the schedule since the form opened.
    await field(dialog(page), "Queue").fill("reports");
    await press(dialog(page), "Save");
    await submit(page, "Overwrite");
    await see(panel(page), "reports");
    assert.deepEqual((await stored("report")).nextRunTime, before.nextRunTime);
    await choose(page, "Schedule actions", "Pause");
    await submit(page, "Pause");
    await see(panel(page), "Paused");
});
