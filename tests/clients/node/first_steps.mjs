// Example Conclave client: uses a room, a queue, messages and a document, and keeps working when a host fails.
//
//     sh fetch.sh
//     export CONCLAVE_ADDRESS=… CONCLAVE_TOKEN=…      # as `cargo xtask dev` prints them
//     node first_steps.mjs my-room

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { status } from "@grpc/grpc-js";
import * as Y from "yjs";
import { Cluster, HistoryGap, Session } from "./resume.mjs";

// Number of items per batch, and the pause between batches in milliseconds.
const BATCH = 10;
const PACE = 100;
// Overall timeout in milliseconds, much longer than the pause that a host failure causes.
const DONE_WITHIN = 120_000;

async function makeRoom(cluster, room) {
  try {
    // A write with a request id is safe to retry: the cluster applies it only once.
    await cluster.ask(cluster.rooms, "createRoom", { name: room, requestId: randomUUID() });
  } catch (error) {
    // An earlier run may have created the room.
    if (error.code !== status.ALREADY_EXISTS) throw error;
  }
}

/** Sends an item, receives it under a lease, and acknowledges it so that it is not redelivered. */
async function useQueue(cluster, room) {
  const parent = `${room}/queues/greetings`;
  const items = [{ body: Buffer.from("hello, queue") }];
  await cluster.ask(cluster.queues, "sendItems", { parent, items, requestId: randomUUID() });
  const { deliveries } = await cluster.ask(cluster.queues, "receiveItems", { parent, requestId: randomUUID() });
  const done = { parent, deliveries: [deliveries[0].id], requestId: randomUUID() };
  await cluster.ask(cluster.queues, "ackDeliveries", done);
  return deliveries[0].body.toString();
}

/** Opens a document, appends a line to its text, and reads the resulting text from the cluster. */
async function editDocument(cluster, room) {
  const name = `${room}/documents/notes`;
  const document = new Y.Doc();
  const text = document.getText("text");
  const parts = [];
  for await (const element of cluster.documents.openDocument({ name }, cluster.metadata)) {
    // All existing content has arrived. Live edits by other clients would follow.
    if (element.live) break;
    for (const { documentUpdate } of element.eventBatch?.events ?? []) {
      // Skip other events: cursor positions, or event kinds added after this client was written.
      if (!documentUpdate) continue;
      // A large update comes in parts.
      parts.push(documentUpdate.update);
      if (!documentUpdate.more) Y.applyUpdate(document, Buffer.concat(parts.splice(0)));
    }
  }
  const before = Y.encodeStateVector(document);
  text.insert(text.length, "hello, document\n");
  const update = Y.encodeStateAsUpdate(document, before);
  await cluster.ask(cluster.documents, "pushUpdate", { name, update, requestId: randomUUID() });
  const described = await cluster.ask(cluster.documents, "describeDocument", { name });
  return JSON.parse(described.json).text;
}

/** Sends numbered items through a queue over a session and posts messages. A failure only pauses the work. */
async function work(cluster, room, count) {
  const parent = `${room}/queues/work`;
  const session = new Session(cluster, room);
  // Numbers of the items acknowledged as sent and as received, and of the messages posted and read back.
  const told = { sent: [], received: [], posted: [], followed: [] };

  const post = (body) => {
    const message = { type: "progress", body: Buffer.from(body) };
    return cluster.ask(cluster.messages, "postMessage", { parent: room, message, requestId: randomUUID() });
  };

  async function send() {
    for (let first = 0; first < count; first += BATCH) {
      const numbers = Array.from({ length: Math.min(BATCH, count - first) }, (_, index) => first + index);
      const item = (number) => ({ parent, items: [{ body: Buffer.from(`${number}`) }] });
      await Promise.all(numbers.map((number) => session.send({ sendItems: item(number) })));
      told.sent.push(...numbers);
      await post(`${first}`);
      told.posted.push(first);
      await sleep(PACE);
    }
  }

  async function consume() {
    for await (const { delivery } of session.follow(parent)) {
      if (!delivery) continue;
      const { results } = await session.send({ ackDeliveries: { parent, deliveries: [delivery.id] } });
      // After a failure an item may be delivered again. Only one acknowledgement per item succeeds.
      if (results[0] === "RESULT_ACKED") told.received.push(Number(delivery.body));
      if (told.received.length === count) return;
    }
  }

  async function follow(afterRevision) {
    const request = { parent: room, afterRevision };
    for await (const { message } of cluster.follow(cluster.messages, "followMessages", request)) {
      if (message?.type !== "progress") continue;
      told.followed.push(Number(message.body));
      if (told.followed.length === Math.ceil(count / BATCH)) return;
    }
  }

  const { revision } = await post("begun");
  await Promise.race([Promise.all([send(), consume(), follow(revision)]), session.running, sleep(DONE_WITHIN)]);
  return { ...told, streams: session.streams };
}

/** Reads a log that has dropped its first message. The reader learns of the gap, and continues after it. */
async function passGap(cluster, parent) {
  await makeRoom(cluster, parent);
  const limit = { name: parent, messageRetention: { maxMessages: 1 }, requestId: randomUUID() };
  const { revision } = await cluster.ask(cluster.rooms, "updateRoom", limit);
  for (const type of ["dropped", "kept"]) {
    await cluster.ask(cluster.messages, "postMessage", { parent, message: { type }, requestId: randomUUID() });
  }
  const firstAfter = async (afterRevision) => {
    for await (const { message } of cluster.follow(cluster.messages, "followMessages", { parent, afterRevision })) {
      return message.type;
    }
  };
  // The room drops the message a moment after the next one has arrived.
  let gap;
  while ((gap = await firstAfter(revision).catch((error) => error)) === "dropped") await sleep(50);
  if (!(gap instanceof HistoryGap)) throw new Error(`a gap was expected, and not: ${gap}`);
  return firstAfter(gap.toRevision);
}

const [room = "first-steps", count = "100"] = process.argv.slice(2);
const cluster = new Cluster(process.env.CONCLAVE_ADDRESS, process.env.CONCLAVE_TOKEN);
const name = `rooms/${room}`;
await makeRoom(cluster, name);
const told = { item: await useQueue(cluster, name), document: await editDocument(cluster, name) };
told.resumed = await passGap(cluster, `${name}-gap`);
console.log(JSON.stringify({ ...told, ...(await work(cluster, name, Number(count))) }));
// Exit explicitly, because the open session would keep the process running.
process.exit();
