// Searches tables and memories.

import { deepEqual, equal } from "node:assert/strict";
import type { Room } from "conclave-client";

import { all } from "./support.js";

export async function tableSearch({ tables }: Room): Promise<void> {
    await tables.create("texts", { id: "Int64", body: "Utf8", v: "FixedSizeList(2 x Float32)" });
    await tables.createIndex("texts", "body", { kind: "text" });
    for (const body of ["black coffee", "green tea"]) {
        await tables.merge("texts", [{ id: 1, body, v: [1, 0] }], { on: ["id"] });
    }
    const [row, ...others] = await all(tables.search("texts", { text: "tea", vector: [1, 0], filter: "id > 0" }));
    deepEqual([row.id, row.body, others], [1, "green tea", []]);
}

export async function memories(room: Room): Promise<void> {
    const memory = await room.memory("facts", { create: true });
    await memory.ingest("allergic to peanuts", { source: "chats/7", metadata: { user: "ada" } });
    const [best] = await memory.recall("peanuts", { metadata: { user: "ada" } });
    equal(best?.text, "allergic to peanuts");
    equal(await memory.forgetSource("chats/7"), 1);
}
