// Home and the list of rooms.

import { range, reject, send } from "./queues/fill.mjs";
import { assert, gone, look, press, project, see, test, until } from "./rig.mjs";

const owner = await project("harbour");
const { raw } = owner;
const page = await owner.open("");
const main = page.getByRole("main");
const steps = page.getByRole("region", { name: "First steps" });
const problems = page.getByRole("region", { name: "Needs attention" });
/** Reads run again when the person returns to the tab. This saves the wait for their timers. */
const returnToTab = () => page.evaluate(() => dispatchEvent(new Event("visibilitychange")));

test("the commands of the first steps work, and the steps tick themselves off", async () => {
    await see(steps, "0 of 4 done");
    await look(page, "home-empty");
    for (const done of range(4)) {
        await see(steps, `${done} of 4 done`);
        const command = (await steps.locator("pre").innerText()).split("\n").at(-1);
        await owner.sh(command);
    }
    await gone(page, "First steps");
});

test("problems come worst first, and lead to their remedy", async () => {
    await owner.loseLeader("checkout");
    for (const name of ["checkout", "support-desk"]) await raw.createRoom({ name: `rooms/${name}` });
    await reject(raw, "rooms/checkout/queues/invoices", range(37, String), "tax service: 503");
    await send(raw, "rooms/support-desk/queues/replies", range(120, String));
    await owner.http("POST", "/mesh/v1/meshworks", { name: "storefront" });
    await owner.http("POST", "/mesh/v1/meshworks/storefront/agents", { name: "lead", role: "Plans the work" });
    const params = { name: "meshcode_send", arguments: { to: "@owner", text: "May I deploy the new cart?" } };
    await owner.http("POST", "/mcp?mesh=storefront&agent=lead", {
        jsonrpc: "2.0",
        id: 1,
        method: "tools/call",
        params,
    });
    const { storedBytes } = (await raw.getRoom({ name: "rooms/hello", withSummary: true })).room.summary;
    await raw.putQuota({
        parent: "projects/harbour",
        quota: { subject: "rooms/hello", storedBytes: storedBytes + 1n },
    });
    const titles = problems.locator("li strong");
    await until(
        async () =>
            (await returnToTab()) && /37 dead.*replies.*lead: May I deploy.*quota/s.test(await problems.innerText()),
    );
    assert.deepEqual(await titles.allInnerTexts(), [
        "37 dead letters in checkout / invoices",
        "support-desk / replies has no consumer",
        "1 message to you in storefront",
        "hello is near its quota of storage",
    ]);
    await look(page, "home");
    await problems.getByRole("link", { name: "See causes" }).click();
    await see(page, "tax service: 503");
});

test("rooms are summarized, pinned and created", async () => {
    await owner.go(page, "rooms");
    await see(page.getByRole("row", { name: "checkout" }), "37 dead letters", "2 queues");
    await press(page, "Pin checkout");
    await see(page, "Pinned");
    await look(page, "rooms");
    await press(page, "Create room");
    await page.getByRole("dialog").getByLabel("Name").fill("studio");
    await press(page.getByRole("dialog"), "Create room");
    await page.waitForURL(/rooms\/studio$/);
});

test("the list shows its first page, and the search finds a room beyond it", async () => {
    await Promise.all(range(110, (index) => raw.createRoom({ name: `rooms/order-${1000 + index}` })));
    await owner.go(page, "rooms");
    await see(main, "First 100 rooms");
    const { rooms } = await raw.listRooms({ pageToken: (await raw.listRooms({})).nextPageToken });
    const name = rooms[0].name.slice("rooms/".length);
    await page.getByLabel("Search rooms").fill(name);
    await see(main, /^1 room$/, name);
});
