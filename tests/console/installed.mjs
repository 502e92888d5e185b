// Checks that the binary CONCLAVE_BIN runs the demo and serves the whole console by itself. Needs no package.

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
assert.equal(await node.kill("SIGINT"), 0, node.log);
console.log("the binary serves the console, and the demo's workers run");
