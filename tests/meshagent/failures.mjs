// Twenty clients of the TypeScript SDK that edit, call and send without a break while the test kills servers.
// Each connects, opens the document and hosts its toolkit once: all recovery is the SDK's own.
//
// The arguments are the gateways' addresses. The input line `progress` is answered once every client has done each
// kind of work anew, and `finish` with what was lost.

import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";

const sdk = createRequire(import.meta.url)("@meshagent/meshagent");
const print = console.log;
console.log = console.warn = console.debug = () => {};

const CLIENTS = 20;
const ROOM = "typescript";
const DOCUMENT = "shared.board";
const KINDS = ["edit", "call", "message", "item"];
const PAUSE_MS = 200;
const PROGRESS_MS = 60_000;
// A call to a crashed gateway's participant would otherwise wait until its lease ends.
const REQUEST_MS = 5_000;

const gateways = process.argv.slice(2);
// The client of each piece of work. A piece's number is its position here.
const authors = [];
const arrived = Object.fromEntries(KINDS.map((kind) => [kind, new Set()]));
const toolRuns = [];
let isFinished = false;

const element = (tagName, property) => new sdk.ElementType({ tagName, properties: [property] });
const elements = [
  element("board", new sdk.ChildProperty({ name: "cards", childTagNames: ["card"] })),
  element("card", new sdk.ValueProperty({ name: "title", type: sdk.SimpleValue.string })),
];
const schema = new sdk.MeshSchema({ rootTagName: "board", elements });
const edits = (document) => document.root.getChildren().map((card) => Number(card.getAttribute("title")));

class Echo extends sdk.Tool {
  async execute({ number }) {
    toolRuns.push(number);
    return new sdk.JsonContent({ json: { number } });
  }
}

async function join(name, gateway) {
  const grants = new sdk.ParticipantToken({ name });
  grants.addRoomGrant(ROOM);
  grants.addApiGrant(sdk.ApiScope.full());
  const token = await grants.toJwt({ apiKey: process.env.MESHAGENT_API_KEY });
  const url = `${gateway.replace("http", "ws")}/meshagent/rooms/${ROOM}`;
  const room = new sdk.RoomClient({ protocolFactory: sdk.WebSocketClientProtocol.createFactory({ url, token }) });
  await room.start();
  return room;
}

class Client {
  lastEdit = { number: -1, time: 0, patienceMs: PAUSE_MS };

  async start(index) {
    const name = (this.name = `client-${index}`);
    const room = (this.room = await join(name, gateways[index % gateways.length]));
    this.neighbor = `client-${(index + 1) % CLIENTS}`;
    this.firstId = room.localParticipant.id;
    room.messaging.on("message", ({ message }) => arrived.message.add(message.message.number));
    room.messaging.enable();
    this.document = await room.sync.open(DOCUMENT, { schema });
    const tools = [new Echo({ name: "echo", title: "Echo", description: "echoes", inputSchema: { type: "object" } })];
    await sdk.startHostedToolkit({ room, toolkit: new sdk.Toolkit({ name, tools }), public_: true });
    return this;
  }

  async work() {
    while (!isFinished) {
      for (const kind of KINDS) {
        const step = this[kind](authors.push(this) - 1).catch((error) => (this.lastError = error));
        await Promise.race([step, pause(REQUEST_MS)]);
        await pause(PAUSE_MS);
      }
    }
  }

  async edit(number) {
    for (const seen of edits(this.document)) if (authors[seen] !== this) arrived.edit.add(seen);
    // The SDK echoes each update of the others, one round trip at a time, and its own edits wait in the same line.
    // A client therefore slows down while its edits do not arrive, or that line would grow on a busy machine.
    const hasArrived = arrived.edit.has(this.lastEdit.number);
    if (!hasArrived && Date.now() < this.lastEdit.time + this.lastEdit.patienceMs) return;
    this.lastEdit = { number, time: Date.now(), patienceMs: hasArrived ? PAUSE_MS : 2 * this.lastEdit.patienceMs };
    this.document.root.createChildElement("card", { title: String(number) });
  }

  async call(number) {
    const reply = await this.room.agents.invokeTool({ toolkit: this.neighbor, tool: "echo", input: { number } });
    if (reply.json.number === number) arrived.call.add(number);
  }

  async message(number) {
    const { messaging } = this.room;
    const to = [...messaging.getParticipants()].findLast((other) => other.getAttribute("name") === this.neighbor);
    if (to) await messaging.sendMessage({ to, type: "note", message: { number } });
  }

  async item(number) {
    await this.room.queues.send("items", { number }, {});
    arrived.item.add(number);
  }

  /** Returns the kinds of work of which no piece from `start` on has arrived. */
  lacks(start) {
    return KINDS.filter((kind) => ![...arrived[kind]].some((number) => number >= start && authors[number] === this));
  }
}

async function progress(clients) {
  const start = authors.length;
  const deadline = Date.now() + PROGRESS_MS;
  for (const client of clients) {
    while (client.lacks(start).length > 0) {
      if (Date.now() > deadline) return `${client.name} is stuck in ${client.lacks(start)}: ${client.lastError}`;
      await pause(PAUSE_MS);
    }
  }
  const reconnected = clients.filter((client) => client.room.localParticipant.id !== client.firstId);
  return `${clients.length} clients work, ${reconnected.length} have reconnected`;
}

async function losses(clients) {
  const [lostEdits, lostItems] = [new Set(arrived.edit), new Set(arrived.item)];
  const reader = await join("reader", gateways[0]);
  for (const number of edits(await reader.sync.open(DOCUMENT, { create: false }))) lostEdits.delete(number);
  for (let item; (item = await reader.queues.receive("items", { wait: false })); ) lostItems.delete(item.number);
  const repeated = toolRuns.length - new Set(toolRuns).size;
  const runs = new Set([reader.sessionId, ...clients.map((client) => client.room.sessionId)]);
  return `${lostEdits.size} edits lost, ${lostItems.size} items lost, ${repeated} calls repeated, ${runs.size} run`;
}

const clients = await Promise.all(Array.from({ length: CLIENTS }, (_, index) => new Client().start(index)));
for (const client of clients) client.work();
for await (const question of createInterface({ input: process.stdin })) {
  if (question !== "progress") break;
  print(await progress(clients));
}
isFinished = true;
print(await losses(clients));
process.exit(0);
