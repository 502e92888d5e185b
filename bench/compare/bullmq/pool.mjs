// Times a TypeScript worker whose jobs are spread over a pool of rooms. See ../src/libraries.rs.

import { readFileSync } from "node:fs";
import { connect } from "conclave-client";

const ROOMS = 1000;
const [address, ...numbers] = process.argv.slice(2);
const [jobs, concurrency] = numbers.map(Number);
const client = connect({ address });
for (let number = 0; number < ROOMS; number++) {
  const room = await client.room(`chat-${number}`, { create: true });
  await room.queue("jobs").sendMany(Array.from({ length: jobs / ROOMS }, (_, id) => ({ id, text: "x".repeat(100) })));
  await room.close();
}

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
