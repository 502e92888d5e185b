// Uses rooms by an application's own ids, tokens that its backend signs, a pool, and steps of an earlier worker.

import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { type Client, ScopeMissing, connect, roomName, signToken } from "conclave-client";

import { newName } from "./support.js";

// A `CommitRequest` that appends "kept" to the stream `draft`, and has the result {"rows": 3}.
const STEP_WITH_APPENDS = "GiVqIwoNc3RyZWFtcy9kcmFmdBIEa2VwdBoKdGV4dC9wbGFpbigBGiN6ISIfCgt7InJvd3MiOiAzfRIQYXBwbGljYXRpb24vanNvbg==";

export async function pools(client: Client): Promise<void> {
    const group = newName();
    const rooms = await Promise.all([1, 2].map((number) => client.room(`${group}/Chat_${number}`, { create: true })));
    const handles = await Promise.all(rooms.map((room) => room.queue("prompts").submit(room.name)));
    const pool = client.queue<string>("prompts", { rooms: `${group}/*` });
    ok((await pool.describe()).roomCount <= 2n);
    const stop = new AbortController();
    const working = pool.work(
        (job, tx) => {
            tx.state.put("asked", job.data);
            return job.room.id;
        },
        { concurrency: 64, signal: stop.signal },
    );
    for (const [index, room] of rooms.entries()) {
        deepEqual([await handles[index].result(), await room.state.get("asked")], [room.id, room.name]);
    }
    stop.abort();
    await working;
}

export async function tokens(): Promise<void> {
    // Stored rooms are found by this name, so it can never change.
    equal(roomName("Org:42/Chat_7"), "0z091192496079b4eaac4035752b9b85b15525027fd5a5a02aa");
    const apiKey = execFileSync(process.env.CONCLAVE_BIN!, ["keys", "create"], { encoding: "utf8" }).trim();
    const options = { rooms: "Org:43/*", ttlMs: 600_000, apiKey };
    const user = connect({ token: () => signToken(7, ["rooms.write", "state"], options) });
    equal((await user.room("Org:43/Chat_1", { create: true })).id, "Org:43/Chat_1");
    await rejects(user.room("Org:44/Chat_1", { create: true }), ScopeMissing);
    await user.close();
}

/** A worker gets back the steps that an earlier one has stored in the forms of the manual. */
export async function keptSteps(client: Client): Promise<void> {
    const room = await client.room(newName(), { create: true });
    const handle = await room.queue("resumed").submit("half done");
    const parent = `rooms/${room.name}/queues/resumed`;
    const [{ id }] = (await client.raw.receiveItems({ parent })).deliveries;
    const packed = Buffer.from(STEP_WITH_APPENDS, "base64");
    const results = {
        plain: { data: Buffer.from('{"rows": 3}'), contentType: "application/json" },
        appends: { data: packed, contentType: "application/vnd.conclave.step+protobuf" },
    };
    for (const [step, result] of Object.entries(results)) {
        await client.raw.updateJob({ name: `rooms/${room.name}/jobs/${handle.id}`, attempt: 1, step, result });
    }
    await client.raw.nackDeliveries({ parent, deliveries: [id!] });
    const again = () => "run again";
    const working = room
        .queue("resumed")
        .work(async (job) => [await job.step("plain", again), await job.step("appends", again)]);
    deepEqual(await handle.result(), [{ rows: 3 }, { rows: 3 }]);
    equal((await room.stream("draft").read()).text, "kept");
    await room.close();
    await working;
}
