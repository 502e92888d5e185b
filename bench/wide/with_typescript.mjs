// The works in the TypeScript library. Prints their names, and then answers each line from main.py with one line.

import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { connect } from "conclave-client";

const CALLERS = 64;
const client = connect();
const { SQL, TABLE, QUESTION } = JSON.parse(process.argv[2]);
let room, records, blob, database, memory;

const count = async (items) => (await Array.fromAsync(items)).length;
const path = ({ id }) => `in/${id}.txt`;
const statements = (feature, target) =>
  Object.entries(SQL).map(([name, sql]) => [
    `${feature}: ${name}`,
    () => (sql.startsWith("SELECT") ? count(target().query(sql)) : target().execute(sql)),
  ]);

async function each(call) {
  const shared = records.values();
  let done = 0;
  const caller = async () => {
    for (const record of shared) await call(record).then(() => done++);
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
  return done;
}

async function drain() {
  const stop = new AbortController();
  let done = 0;
  const handle = () => void (++done === records.length && stop.abort());
  await room.queue("q").work(handle, { concurrency: CALLERS, signal: stop.signal });
  return done;
}

async function onDocument(work) {
  const document = await room.document("d");
  const result = work(document.doc.getMap("m"), document.doc);
  await document.saved();
  await document.close();
  return result;
}

const works = {
  put: () => room.state.put("yardstick", 1),
  "rooms: load": () => each(async ({ id }) => (await client.room(`${room.name}-${id}`, { create: true })).close()),
  "rooms: read all": () => count(client.rooms({ namePrefix: `${room.name}-` })),
  async "state: load"() {
    for (let first = 0; first < records.length; first += 128)
      await room.commit((tx) => records.slice(first, first + 128).forEach((one) => tx.state.put(`k/${one.id}`, one)));
  },
  "state: read all": () => count(room.state.list("k/")),
  async "state: watch"() {
    for await (const state of room.state.watch("k/")) return state.size;
  },
  "state: read one": () => room.state.get("k/1"),
  "state: write one": () => room.state.put("k/1", "changed"),
  "state: delete all": () => room.state.deletePrefix("k/"),
  "queue: load": () => room.queue("q").sendMany(records),
  "queue: read all": () => count(room.queue("q").items()),
  "queue: drain": drain,
  "queue: write one": () => room.queue("q").send("more"),
  "jobs: load": () => each((record) => room.queue("q").submit(record)),
  "jobs: drain": drain,
  "jobs: read one": () => room.job("q-1").result(),
  "messages: load": () => each((record) => room.messages.post(record)),
  "messages: read all": async () => (await room.messages.last(records.length)).length,
  "messages: read one": () => room.messages.last(1),
  "messages: write one": () => room.messages.post("more"),
  "stream: load": () =>
    room.stream("s").write(async (out) => {
      for (const { text } of records) await out.append(`${text}\n`);
    }),
  "stream: read all": async () => (await room.stream("s").read()).text.split("\n").length - 1,
  "document: load": () => onDocument((map, doc) => doc.transact(() => records.forEach((r) => map.set(`r${r.id}`, r)))),
  "document: open": () => onDocument((map) => map.size),
  async "tool: load"() {
    await room.tools.offer("kit", { echo: (input) => input });
    return (await room.tools.call("kit", "echo", records)).length;
  },
  "files: load": () => each((record) => room.files.write(path(record), `${record.text}\n`)),
  "files: list": () => count(room.files.list("in/")),
  "files: read all": () => each((record) => room.files.read(path(record))),
  "files: read one": () => room.files.read("in/1.txt"),
  "files: write one": () => room.files.write("in/1.txt", "changed"),
  "files: delete all": () => each((record) => room.files.delete(path(record))),
  "large file: load": () => room.files.write("blob", blob),
  "large file: read all": async () => (await room.files.read("blob")).length >> 10,
  "large file: read one": () => room.files.read("blob", { offset: 1000, length: 100 }),
  async "database: load"() {
    database = await room.database("db", { create: true });
    await database.execute(TABLE);
    await database.insert("t", records);
  },
  ...Object.fromEntries(statements("database", () => database)),
  "table: load": () => room.tables.insert("t", records),
  ...Object.fromEntries(statements("table", () => room.tables)),
  async "memory: load"() {
    memory = await room.memory("m", { create: true });
    await memory.ingest(records.map(({ text }) => text).join("\n\n"));
  },
  "memory: recall": () => memory.recall(QUESTION),
  "memory: write one": () => memory.ingest("one more fact"),
};

console.log(JSON.stringify(Object.keys(works)));
for await (const line of createInterface({ input: process.stdin })) {
  const { work, name, folder } = JSON.parse(line);
  let result;
  if (work) result = await works[work]();
  else {
    await room?.close();
    room = await client.room(name);
    records = readFileSync(`${folder}/records.jsonl`, "utf8").trimEnd().split("\n").map((text) => JSON.parse(text));
    blob = readFileSync(`${folder}/blob`);
  }
  console.log(JSON.stringify(typeof result === "number" ? result : null));
}
await client.close();
