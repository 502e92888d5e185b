// Puts into many rooms with Conclave's TypeScript library. See ../src/libraries/puts.rs.

import { connect } from "conclave-client";

const VALUE = "x".repeat(254);
const [address, form, ...numbers] = process.argv.slice(2);
const [roomCount, clients, warmUpSeconds, seconds] = numbers.map(Number);
const client = connect({ address });
const rooms = [];
while (form === "put" && rooms.length < roomCount) rooms.push(await client.room(`r${rooms.length}`));

const value = new TextEncoder().encode(JSON.stringify(VALUE));
const put = {
  put: (number, key) => rooms[number].state.put(key, VALUE),
  raw: (number, key) => client.raw.putEntry({ name: `rooms/r${number}/state/${key}`, value }),
  async open(number, key) {
    const room = await client.room(`r${number}`);
    await room.state.put(key, VALUE);
    await room.close();
  },
}[form];

const latencies = {};
const from = performance.now() + 1000 * warmUpSeconds;
const until = from + 1000 * seconds;
let puts = 0;
async function repeat(_, first) {
  for (let number = first, began = performance.now(); began < until; number += clients, puts++) {
    await put(number % roomCount, `k${first}`);
    const now = performance.now();
    const microseconds = 10 * Math.round(100 * (now - began));
    if (from <= now && now < until) latencies[microseconds] = (latencies[microseconds] ?? 0) + 1;
    began = now;
  }
}
const cpuBefore = process.cpuUsage();
await Promise.all(Array.from({ length: clients }, repeat));
const { user, system } = process.cpuUsage(cpuBefore);

await client.close();
console.log(JSON.stringify({ latencies_us: latencies, puts, cpu_us_per_put: Math.round((user + system) / puts) }));
