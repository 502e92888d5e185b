// Checks that the binary CONCLAVE_BIN runs the demo and serves the whole console by itself. Needs no package.
// With `--sql`, it also checks that `conclave-tables` answers a query.

import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";

import { dev, linkOf } from "./rig/dev.mjs";
import { until } from "./rig/support.mjs";

const ASSETS = new URL("../../crates/server/page/assets/", import.meta.url);

const node = dev(["--demo"]);
const { link, address, token } = await linkOf(node);
const [, script] = /<script type="module" src="([^"]+)"/.exec(await (await fetch(link)).text());
for (const name of readdirSync(ASSETS).filter((name) => /\.(js|css|woff2|txt)$/.test(name))) {
    const served = await (await fetch(new URL(name, new URL(script, link)))).arrayBuffer();
    assert.ok(readFileSync(new URL(name, ASSETS)).equals(Buffer.from(served)), `${name} differs`);
}
const headers = { authorization: `Bearer ${token}` };
await until(async () => (await fetch(`${address}/v1/rooms/checkout/state/totals/invoices`, { headers })).ok);
if (process.argv.includes("--sql")) {
    const database = `${address}/v1/rooms/checkout/databases/installed`;
    await until(async () => (await fetch(database, { method: "PUT", headers, body: "{}" })).ok);
    const body = JSON.stringify({ statements: [{ sql: "SELECT upper('tea') || (6 * 7)" }] });
    assert.match(await (await fetch(`${database}:execute`, { method: "POST", headers, body })).text(), /TEA42/);
    console.log("the table server answers SQL");
}
assert.equal(await node.kill("SIGINT"), 0, node.log);
console.log("the binary serves the console, and the demo's workers run");
