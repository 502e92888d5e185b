// Times a TypeScript worker whose jobs are spread over a pool of rooms. See ../src/libraries.rs.

import { readFileSync } from "node:fs";
import { connect } from "conclave-client";

const [jobsPerRoom, address, ...numbers] = process.argv.slice(2);
const [jobs, concurrency] = numbers.map(Number);
const client = connect({ address });
const items = Array.from({ length: Number(jobsPerRoom) }, (_, id) => ({ id, text: "x".repeat(100) }));
let filled = 0;
async function fill() {
  while (filled < jobs / items.length) {
    const room = await client.room(`chat-${filled++}`, { create: true });
    await room.queue("jobs").sendMany(items);
    await room.close();
  }
}
await Promise.all(Array.from({ length: concurrency }, fill));

const pool = client.queue("jobs");
const stop = new AbortController();
let handled = 0;
const began = performance.now();
await pool.work(async () => ++handled === jobs && stop.abort(), { concurrency, signal: stop.signal });
const seconds = (performance.now() - began) / 1000;

if ((await pool.describe()).roomCount > 0n) throw new Error("jobs are left");
await client.close();
const { version } = JSON.parse(readFileSync(new URL("node_modules/conclave-client/package.json", import.meta.url)));
console.log(JSON.stringify({ seconds, version }));
