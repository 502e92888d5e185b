// Times unary puts over many rooms, and the library's CPU for each: `puts.mjs ADDRESS PUTS IN_FLIGHT [ROOMS]`.

import { readFileSync } from "node:fs";
import { RoomExists, connect } from "conclave-client";

const [address, ...numbers] = process.argv.slice(2);
const [puts, inFlight, rooms = 1000] = numbers.map(Number);
const client = connect({ address });
for (let number = 0; number < rooms; number++) {
  await client.raw.createRoom({ name: `rooms/puts-${number}` }).catch((error) => {
    if (!(error instanceof RoomExists)) throw error;
  });
}

const value = new TextEncoder().encode(JSON.stringify("x".repeat(100)));
let started = 0;
async function put() {
  while (started < puts) await client.raw.putEntry({ name: `rooms/puts-${started++ % rooms}/state/key`, value });
}
const [began, cpuBefore] = [performance.now(), process.cpuUsage()];
await Promise.all(Array.from({ length: inFlight }, put));
const seconds = (performance.now() - began) / 1000;
const { user, system } = process.cpuUsage(cpuBefore);

await client.close();
const { version } = JSON.parse(readFileSync(new URL("node_modules/conclave-client/package.json", import.meta.url)));
console.log(JSON.stringify({ seconds, cpu_us_per_put: Math.round((10 * (user + system)) / puts) / 10, version }));
