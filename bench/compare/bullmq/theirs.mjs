// Times BullMQ's worker. Like Conclave, it removes finished jobs. See ../src/libraries.rs.

import { readFileSync } from "node:fs";
import { Queue, Worker } from "bullmq";

const [address, ...numbers] = process.argv.slice(2);
const [jobs, concurrency] = numbers.map(Number);
const [host, port] = address.split(":");
const connection = { host, port: Number(port) };
const queue = new Queue("jobs", { connection, defaultJobOptions: { removeOnComplete: true } });
const all = Array.from({ length: jobs }, (_, id) => ({ name: "job", data: { id, text: "x".repeat(100) } }));
while (all.length > 0) await queue.addBulk(all.splice(0, 1000));

const worker = new Worker("jobs", async () => {}, { connection, concurrency, autorun: false });
await worker.waitUntilReady();
let completed = 0;
const began = performance.now();
await new Promise((resolve, reject) => {
  worker.on("completed", () => ++completed === jobs && resolve());
  worker.on("error", reject);
  worker.run().catch(reject);
});
const seconds = (performance.now() - began) / 1000;

if ((await queue.count()) > 0) throw new Error("jobs are left");
await Promise.all([worker.close(), queue.close()]);
const { version } = JSON.parse(readFileSync(new URL("node_modules/bullmq/package.json", import.meta.url)));
console.log(JSON.stringify({ seconds, version }));
