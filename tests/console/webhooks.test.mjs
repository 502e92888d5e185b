// The screen Webhooks.

import { once } from "node:events";
import { createServer } from "node:http";

import { MARKUP, after, assert, cluster, gone, look, press, project, see, test, until } from "./rig.mjs";
import { choose, copiedCommand, deleteRecord, dialog, field, openRow, panel, returnToTab, submit } from "./steps.mjs";

const shop = await project("webhooks");
const [ada, bela] = await Promise.all([shop.person("Ada"), shop.person("Bela", { scopes: ["rooms.read"] })]);
await ada.room("checkout");
const page = await ada.open("rooms/checkout");

/** Returns the secret that the dialog shows, and checks that it is then gone. */
async function takeSecret() {
    await see(page, "It is not shown again");
    const secret = await dialog(page).locator("pre").textContent();
    await submit(page, "Done");
    assert.ok(!(await page.content()).includes(secret));
    return secret;
}

test("an outgoing webhook shows a failed attempt as text, and redelivers", async () => {
    const ids = [];
    let status = 410;
    const server = createServer(({ headers }, response) => {
        ids.push(headers["webhook-id"]);
        response.writeHead(status).end(MARKUP);
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    after(() => server.close());
    const url = `http://127.0.0.1:${server.address().port}/hook`;
    await choose(page, "More tabs", "Webhooks");
    await see(page, "No outgoing webhooks yet");
    await look(page, "webhooks-empty");
    await press(page, "New webhook");
    for (const [label, value] of Object.entries({ Name: "audit", URL: url, Events: "file.*" }))
        await field(dialog(page), label).fill(value);
    await look(page, "webhooks-new");
    await press(dialog(page), "Create");
    assert.match(await takeSecret(), /^whsec_/);

    // The status 410 pauses the webhook, so no retry competes with the redelivery.
    await ada.raw.putFile({ name: "rooms/checkout/files/rates.csv", data: Buffer.from("DE,19") });
    await openRow(panel(page), "file.written", page);
    await see(panel(page), "Status 410", MARKUP, "rates.csv", "Paused");
    await see(panel(page), "A paused webhook sends nothing");
    assert.ok(await page.getByRole("button", { name: "Redeliver", exact: true }).isDisabled());
    await field(page, "State of the deliveries").selectOption("delivered");
    await see(panel(page), "No delivery has this state");
    await field(page, "State of the deliveries").selectOption("failed");
    await see(panel(page), "Status 410");
    await look(page, "webhooks-paused");
    await field(page, "State of the deliveries").selectOption("");
    status = 200;
    await choose(page, "Webhook actions", "Resume");
    await submit(page, "Resume");
    await press(page, "Redeliver");
    await see(panel(page), "Status 200");
    await see(panel(page).getByRole("table"), "Delivered");
    await ada.sh(await copiedCommand(page, panel(page)));
    await until(() => ids.length >= 3);
    assert.equal(new Set(ids).size, 1);

    await ada.sh(`conclave webhooks create everywhere --url ${url} --events room.deleted`);
    await returnToTab(page);
    await page.getByRole("row", { name: /everywhere Project/ }).waitFor();
    await look(page, "webhooks");
    await choose(page, "Webhook actions", "Edit");
    await field(dialog(page), "Events").fill("run.*");
    await submit(page, "Save");
    await see(panel(page), "run.*");
    await choose(page, "Webhook actions", "Delete");
    await submit(page, "Delete");
    await gone(page, "run.*");
    await openRow(page, "everywhere");
    await choose(page, "Webhook actions", "Pause");
    await ada.sh(await copiedCommand(page));
    await returnToTab(page);
    await press(dialog(page), "Cancel");
    await see(panel(page), "Paused");
    await deleteRecord(page, "Webhook actions", "No outgoing webhooks yet");
});

test("an incoming webhook lists accepted and refused requests, and replays one", async () => {
    await page.getByRole("tab", { name: "Incoming" }).click();
    await see(page, "No incoming webhooks yet");
    await look(page, "webhooks-incoming-empty");
    await press(page, "New webhook");
    await field(dialog(page), "Name").fill("pushes");
    await field(dialog(page), "Queue").fill("jobs");
    await field(dialog(page), "Sender").selectOption("Bearer token");
    await press(dialog(page), "Create");
    const secret = await takeSecret();
    const url = (await panel(page).locator("pre").textContent()).replace(cluster.url, cluster.address);
    for (const [token, status] of Object.entries({ wrong: 401, [secret]: 200 })) {
        const headers = { authorization: `Bearer ${token}` };
        assert.equal((await fetch(url, { method: "POST", headers, body: MARKUP })).status, status);
    }
    await returnToTab(page);
    await see(panel(page), "Refused with 401");
    await openRow(panel(page), "Accepted", page);
    await see(panel(page), MARKUP);
    await press(page, "Replay");
    await see(panel(page), "Replayed");
    assert.equal((await ada.sh("conclave room queue peek checkout jobs")).match(/<img src/g).length, 2);
    await look(page, "webhooks-incoming");
    await deleteRecord(page, "Webhook actions", "No incoming webhooks yet");
});

test("a person without the scopes has none of these tabs, and a link to one says why", async () => {
    const other = await bela.open("rooms/checkout");
    await see(other, "No events yet");
    assert.deepEqual(await other.getByRole("navigation", { name: "Room" }).getByRole("link").allInnerTexts(), [
        "Overview",
        "Settings",
    ]);
    for (const [tab, scope] of Object.entries({
        webhooks: "manage.read=webhooks",
        mailboxes: "manage.read=mailboxes",
        routes: "manage.read=routes",
        memories: /needs.* memory/,
        tools: "calls.call",
        logs: "messaging.read",
    })) {
        await shop.go(other, `rooms/checkout/${tab}`);
        await see(other, scope, "Your credential does not allow this");
    }
    await look(other, "logs-refused");
});
