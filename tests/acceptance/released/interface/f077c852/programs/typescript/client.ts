// Uses the parts of the library that are outside a room.

import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { type Client, ConclaveError, ParcRoom, QueueNotFound, TeamError, decode, pages } from "conclave-client";
import { ItemState } from "conclave-client/api";
import { startCluster } from "conclave-client/testing";

import { first, newName } from "./support.js";

export async function raw({ raw }: Client): Promise<void> {
    const name = `rooms/${newName()}`;
    const parent = `${name}/queues/jobs`;
    await raw.createRoom({ name });
    const error: unknown = await raw.getQueueStats({ name: parent }).catch((error) => error);
    ok(error instanceof ConclaveError && error instanceof QueueNotFound);
    deepEqual([error.reason, error.code], ["QUEUE_NOT_FOUND", "NOT_FOUND"]);
    await raw.sendItems({ parent, items: [{ body: Buffer.from("[1]"), contentType: "application/json" }] });
    const { items } = await first(pages(raw.listItems, { parent, state: ItemState.READY }));
    deepEqual(decode(items[0].content!.body, items[0].content!.contentType), [1]);
}

export async function teams({ teams }: Client): Promise<void> {
    const team = await teams.create(newName());
    await team.addAgent("backend", "Writes the server");
    await team.addTask({ title: "Add orders", assignee: "backend" });
    await rejects(team.addTask({ title: "Add more", assignee: "absent" }), TeamError);
    const view = await first(team.watch());
    deepEqual([view.agents()[0].status, view.tasks[0].title], ["offline", "Add orders"]);
}

export async function parc(): Promise<void> {
    const address = process.env.CONCLAVE_ADDRESS!;
    const created = await fetch(`${address}/parc/rooms`, { method: "POST", body: "{}" });
    const { id, token } = await created.json();
    const room = new ParcRoom(address, id, token);
    await room.invoke("_set_state", { scope: "_shared", key: "phase", value: "lobby" });
    equal(await room.evaluate("state._shared.phase"), "lobby");
    equal((await room.poll()).state?.find(({ key }) => key === "phase")?.value, "lobby");
}

export async function testing(): Promise<void> {
    const cluster = await startCluster();
    try {
        const room = await cluster.client.room("test", { create: true });
        equal(await room.state.add("runs"), 1n);
    } finally {
        await cluster.stop();
    }
}
