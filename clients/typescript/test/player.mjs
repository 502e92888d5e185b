// Plays the roles of the scenarios that all libraries share. tests/suites/libraries.rs describes them.

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { LockLost, connect, signToken } from "conclave-client";

const [role, name, argument] = process.argv.slice(2);
if (role === "watch") {
    console.log("ready");
    await once(process.stdin, "data");
}
const apiKey = process.env.CONCLAVE_TOKEN;
const token = apiKey.startsWith("ck_")
    ? () => signToken("player", ["admin"], { rooms: "*", ttlMs: 5000, apiKey })
    : apiKey;
const client = connect({ token: role === "watch" ? () => readFile(argument, "utf8") : token });
const room = await client.room(name);
const jobs = room.queue("jobs", (job) => {
    if (!Number.isInteger(job.id)) throw new Error("id must be an integer");
    return job;
});

const roles = {
    send: () => jobs.sendMany(Array.from({ length: Number(argument) }, (_, id) => ({ id }))),

    async work() {
        const handle = async (job, tx) => {
            if (job.data.hold_ms) await sleep(job.data.hold_ms, undefined, { signal: job.signal });
            tx.state.add(`effects/${job.data.id}`);
            tx.queue("done").send(job.data.id);
        };
        const onError = (error) => console.error(error.message);
        process.stdin.resume().on("end", () => room.close());
        await jobs.work(handle, { concurrency: 64, leaseMs: Number(argument), onError });
    },

    async lock() {
        const write = async (lock) => {
            console.log("held");
            await once(process.stdin, "data");
            await room.state.put("report", argument, { fence: lock });
        };
        try {
            await room.lock("report", write, { ttlMs: 2000 });
            console.log("written");
        } catch (error) {
            if (!(error instanceof LockLost)) throw error;
            console.log("lost");
        }
    },

    async watch() {
        for await (const config of room.state.watch("config/")) console.log(JSON.stringify(Object.fromEntries(config)));
    },
};

await roles[role]();
await client.close();
