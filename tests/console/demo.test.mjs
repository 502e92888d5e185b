// `conclave dev --demo`: its link opens everything, and its programs do real work.

import { assert, connect, go, look, open, see, temporaryFolder, test, until } from "./rig.mjs";
import { PICTURES } from "./rig/browser.mjs";
import { dev, linkOf } from "./rig/dev.mjs";
import { ASSETS, startProxy } from "./rig/proxy.mjs";

const folder = temporaryFolder();
let node, link, address, token, client;

async function start() {
    node = dev(["--demo"], folder);
    ({ link, address, token } = await linkOf(node));
    client = connect(token, { address });
}

async function stop() {
    assert.doesNotMatch(node.log, /demo failed/);
    await client.close();
    assert.equal(await node.kill("SIGINT"), 0);
}

async function read(path) {
    const headers = { authorization: `Bearer ${token}` };
    return (await fetch(`${address}/v1/rooms/checkout/${path}?values=json`, { headers })).json();
}

const invoiced = async () => (await read("state/totals/invoices")).entry.json;
await start();

test("the printed link opens the room, the team, the parc room and the cluster", async () => {
    // The picture for the docs needs four minutes of history.
    await until(async () => (await invoiced()) >= (PICTURES ? 290 : 20), 600_000);
    const url = ASSETS ? await startProxy(address) : address;
    const page = await open(link.replace(address, url));
    await see(page, /dead letter/, "Committed 4 writes", "biller-1", "runbook");
    assert.doesNotMatch(page.url(), /token/);
    // The rows stand still under the pointer.
    await page.mouse.move(700, 600);
    await page.getByText("Committed 4 writes").first().click();
    await page.mouse.move(0, 0);
    await look(page, "room");
    for (const [path, ...texts] of [
        ["p/default/rooms/checkout/queues/invoices", "Items per second"],
        ["p/default/teams/storefront", "reviewer", /Add the API for/],
        ["p/default/rooms/lunch-vote/actions", "Votes for today's lunch"],
        ["cluster", "127.0.0.1"],
    ]) {
        await go(page, `${url}/console/${path}`);
        await see(page, ...texts);
        await look(page, `demo-${path.split("/").at(-1)}`);
    }
    await page.close();
});

test("the room has files, a schedule and a database", async () => {
    const parent = "rooms/checkout";
    assert.equal((await client.raw.listFiles({ parent })).files.length, 2);
    assert.equal((await client.raw.listSchedules({ parent })).schedules.length, 1);
    await until(() =>
        client.raw.executeSql({
            name: `${parent}/databases/catalogue`,
            statements: [{ sql: "SELECT * FROM products" }],
        }),
    );
});

test("the billers finish a dead letter that is redriven", async () => {
    const status = async () => (await read("state/orders/7004/status")).entry.json;
    await until(async () => (await read("queues/invoices.dead/items")).items.length >= 8);
    assert.equal(await status(), "paid");
    await client.raw.moveItems({ parent: "rooms/checkout/queues/invoices.dead" });
    await until(async () => (await status()) === "invoiced");
});

test("the demo goes on after a restart, but leaves a user's room of the same name alone", async () => {
    await stop();
    await start();
    const before = await invoiced();
    await until(async () => (await invoiced()) > before);
    await client.raw.updateRoom({ name: "rooms/checkout", updateMask: { paths: ["annotations"] } });
    await stop();
    const refused = dev(["--demo"], folder).start();
    await until(() => /needs the name of the room `checkout`/.test(refused.log));
    assert.notEqual((await refused.ended)[0], 0);
});
