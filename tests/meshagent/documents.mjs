// The TypeScript SDK and a Yjs editor share a document, also after the SDK has lost edits with its connection.
// The argument is a token for both.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";
import { connect, createServer } from "node:net";
import { setTimeout as pause } from "node:timers/promises";

const require = createRequire(import.meta.url);
const [sdk, Y, WebSocket] = ["@meshagent/meshagent", "yjs", "ws"].map(require);
const [encoding, decoding] = ["lib0/encoding", "lib0/decoding"].map(require);

const token = process.argv[2];
const server = new URL(process.env.MESHAGENT_ROOM_URL);
const roomName = process.env.MESHAGENT_ROOM;
const PATH = "shared.board";
// Message types of y-protocols.
const [SYNC, STEP_1, STEP_2, UPDATE] = [0, 0, 1, 2];

async function until(what, truth) {
  for (const deadline = Date.now() + 40_000; !truth(); await pause(10)) assert(Date.now() < deadline, what);
}

/** Opens the document as y-websocket does, and returns its root. */
function openEditor() {
  const doc = new Y.Doc();
  const socket = new WebSocket(`ws://${server.host}/yjs/${roomName}/${PATH}?token=${token}`);
  const send = (type, bytes) => {
    const encoder = encoding.createEncoder();
    encoding.writeUint8Array(encoder, Uint8Array.of(SYNC, type));
    encoding.writeVarUint8Array(encoder, bytes);
    socket.send(encoding.toUint8Array(encoder));
  };
  socket.on("open", () => send(STEP_1, Y.encodeStateVector(doc)));
  socket.on("message", (message) => {
    if (message[0] !== SYNC) return;
    const bytes = decoding.readVarUint8Array(decoding.createDecoder(message.subarray(2)));
    if (message[1] === STEP_1) send(STEP_2, Y.encodeStateAsUpdate(doc, bytes));
    else Y.applyUpdate(doc, bytes, socket);
  });
  doc.on("update", (update, origin) => origin === socket || send(UPDATE, update));
  return doc.getXmlFragment("xml");
}

const relayed = [];
const relay = createServer((near) => {
  const far = connect(server.port, server.hostname);
  relayed.push(near, far);
  near.pipe(far).pipe(near);
});
await once(relay.listen(0, "127.0.0.1"), "listening");
const url = `ws://127.0.0.1:${relay.address().port}/meshagent/rooms/${roomName}`;
const room = new sdk.RoomClient({ protocolFactory: sdk.WebSocketClientProtocol.createFactory({ url, token }) });
await room.start();

const element = (tagName, property) => new sdk.ElementType({ tagName, properties: [property] });
const elements = [
  element("board", new sdk.ChildProperty({ name: "cards", childTagNames: ["card"] })),
  element("card", new sdk.ValueProperty({ name: "title", type: sdk.SimpleValue.string })),
];
const { root } = await room.sync.open(PATH, { schema: new sdk.MeshSchema({ rootTagName: "board", elements }) });
const editor = openEditor();
const titles = (cards) => cards.map((card) => card.getAttribute("title")).join();
const bothShow = (wanted) => until(wanted, () => titles(root.getChildren()) === wanted && titles(editor.toArray()) === wanted);

const card = root.createChildElement("card", { title: "by the SDK" });
await bothShow("by the SDK");
editor.get(0).setAttribute("title", "by the editor");
await bothShow("by the editor");
card.setAttribute("title", 7);
await bothShow("by the editor");
card.setAttribute("title", "kept");
await bothShow("kept");

const firstId = room.localParticipant.id;
for (const socket of relayed) socket.destroy();
root.createChildElement("card", { title: "lost" });
card.setAttribute("title", "lost");
await until("the SDK reconnects", () => room.isConnected && room.localParticipant.id !== firstId);
// This edit shows the server that the lost ones will not come.
root.createChildElementAt(0, "card", { title: "first" });
await bothShow("first,kept");
card.setAttribute("title", "again");
root.createChildElement("card", { title: "last" });
await bothShow("first,again,last");

console.log("passed");
process.exit(0);
