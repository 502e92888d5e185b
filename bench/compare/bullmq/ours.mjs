// Times Conclave's TypeScript worker. See ../src/libraries.rs.

import { readFileSync } from "node:fs";
import { connect } from "conclave-client";

const [address, ...numbers] = process.argv.slice(2);
const [jobs, concurrency] = numbers.map(Number);
const client = connect({ address });
const queue = (await client.room("bench")).queue("jobs");
await queue.sendMany(Array.from({ length: jobs }, (_, id) => ({ id, text: "x".repeat(100) })));

const stop = new AbortController();
let handled = 0;
const began = performance.now();
// `work` returns when the last ack is confirmed.
await queue.work(async () => ++handled === jobs && stop.abort(), { concurrency, signal: stop.signal });
const seconds = (performance.now() - began) / 1000;

if ((await queue.describe()).size > 0n) throw new Error("jobs are left");
await client.close();
const { version } = JSON.parse(readFileSync(new URL("node_modules/conclave-client/package.json", import.meta.url)));
console.log(JSON.stringify({ seconds, version }));
