// The stored settings and limits of pools, and their demand.

import { send } from "./queues/fill.mjs";
import { assert, look, press, project, see, test } from "./rig.mjs";
import { copiedCommand, dialog, field, runShownCode, submit } from "./steps.mjs";

const desk = await project("pool-settings");
const ada = await desk.person("Ada");
const { raw } = ada;
const page = await ada.open("pools", { viewport: { width: 1280, height: 800 } });
const card = page.getByRole("region", { name: "Settings and limits" });
const conflict = page.getByRole("group", { name: "Conflict" });
const name = "pools/agent";

async function stored() {
    const { settings } = await raw.getPoolSettings({ name });
    const { concurrency, perGroup, perSecond, maxAttempts, backoff, maxBackoff } = settings;
    const ms = (time) => time && Number(time.seconds) * 1000 + time.nanos / 1e6;
    return [concurrency, perGroup, perSecond, maxAttempts, ms(backoff), ms(maxBackoff)].map((value) => value ?? null);
}

test("an empty list shows code, and a form configures a pool but replaces none", async () => {
    await see(page, "No pool has settings");
    await runShownCode(page, ada, "pools");
    await see(page.getByRole("table"), "jobs", "200");
    await press(page, "Configure a pool");
    await field(dialog(page), "Name of the queues").fill("jobs");
    await field(dialog(page), "Jobs at once").fill("0");
    assert.equal(await field(dialog(page), "Jobs at once").evaluate((input) => input.checkValidity()), false);
    await field(dialog(page), "Jobs at once").fill("8");
    await press(dialog(page), "Save");
    await see(dialog(page), "was created since you last saw it", "200");
    await look(page, "pool-form");
    await submit(page, "Save", {
        "Name of the queues": "agent",
        "Jobs at once per group": "2",
        "Attempts (0: no limit)": "0",
        "First backoff in seconds": "1.5",
    });
    await see(card, "unlimited", "1.5 s", "no limit");
    assert.deepEqual(await stored(), [8, 2, null, 0, 1500, null]);
    await look(page, "pool-idle");
});

test("demand counts ready and running jobs, but no parked or delayed one", async () => {
    for (const room of ["chat-1", "chat-2"]) {
        await raw.createRoom({ name: `rooms/${room}` });
        await send(raw, `rooms/${room}/queues/agent`, ["a", "b", "c"]);
    }
    const parent = "rooms/chat-1/queues/agent";
    await send(raw, parent, ["later"], { delay: { seconds: 3600n } });
    await raw.receiveItems({ parent, maxItems: 2, lease: { seconds: 3600n } });
    const job = { name: "rooms/chat-1/jobs/agent-1", attempt: 1 };
    await raw.beginJobWait({ ...job, step: "approval", signal: "approval" });
    await raw.parkJob({ ...job, steps: ["approval"] });
    await see(page.getByRole("region", { name: "Demand" }), /^5$/);
    await look(page, "pool-settings");
    await desk.go(page, "pools");
    await see(page.getByRole("table"), "agent");
    await look(page, "pools");
    await desk.go(page, "rooms/chat-1/queues/agent?show=pool");
    await see(card, "1.5 s");
    await look(page, "pool-of-queue");
});

test("an edit changes and removes only its own fields, also as a command", async () => {
    await press(page, "Edit settings…");
    await raw.configurePool({ name, settings: { perSecond: 50 } });
    await field(dialog(page), "Jobs at once").fill("9");
    await field(dialog(page), "Jobs at once per group").fill("");
    await press(dialog(page), "Save");
    await submit(page, "Overwrite");
    assert.deepEqual(await stored(), [9, null, 50, 0, 1500, null]);
    await see(card, /^9$/);
    await press(page, "Edit settings…");
    await field(dialog(page), "First backoff in seconds").fill("");
    await field(dialog(page), "Longest backoff in seconds").fill("0.25");
    await ada.sh(await copiedCommand(page));
    assert.deepEqual(await stored(), [9, null, 50, 0, null, 250]);
    await page.keyboard.press("Escape");
    await see(card, "250 ms");
});

test("another person's change is neither overwritten nor deleted unseen", async () => {
    await press(page, "Edit settings…");
    await field(dialog(page), "Jobs at once").fill("10");
    await raw.configurePool({ name, settings: { concurrency: 7 } });
    for (let presses = 0; presses < 2; presses++) {
        await field(dialog(page), "Jobs at once").press("Enter");
        await see(dialog(page), "has changed since you last saw it");
        await see(conflict, "Jobs at once", "9 → 7");
    }
    await look(page, "pool-conflict");
    await page.keyboard.press("Escape");
    await see(card, /^7$/);
    await press(page, "Delete settings…");
    await see(dialog(page), "jobs at once (7)");
    await raw.configurePool({ name, settings: { perGroup: 3 } });
    await press(dialog(page), "Delete settings");
    await see(conflict, "Jobs at once per group", "Delete settings anyway");
    assert.deepEqual(await stored(), [7, 3, 50, 0, null, 250]);
    await page.keyboard.press("Escape");
    await see(card, /^3$/);
});

test("a reader's buttons name the scope, and settings are deleted", async () => {
    const reader = await desk.person("Bela", { scopes: ["queues.list", "manage.read=pools"] });
    const other = await reader.open("pools?pool=agent");
    assert.match(await other.getByRole("button", { name: "Edit settings…" }).getAttribute("title"), /manage=pools/);
    await press(page, "Delete settings…");
    await submit(page, "Delete settings");
    assert.deepEqual(await stored(), Array(6).fill(null));
    await desk.go(page, "pools?pool=jobs");
    await see(card, "200");
    await press(page, "Delete settings…");
    await ada.sh(await copiedCommand(page));
    assert.deepEqual((await raw.listPoolSettings({})).settings, []);
});
