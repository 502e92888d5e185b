// Uses jobs, their steps, and streams.

import { deepEqual, equal, rejects } from "node:assert/strict";
import { once } from "node:events";
import { JobCancelled, JobFailed, JobNotFound, Reject } from "conclave-client";
import { StreamClosed, StreamFailed, StreamNotFound } from "conclave-client";
import type { Handler, JobHandle, Room } from "conclave-client";

import { all } from "./support.js";

/** Works on a queue until the jobs have ended. */
async function work<T>(room: Room, queue: string, handler: Handler<T>, ...jobs: JobHandle[]): Promise<void> {
    const stop = new AbortController();
    const working = room.queue<T>(queue).work(handler, { signal: stop.signal, timeoutMs: 120_000, onError() {} });
    await Promise.race([working, Promise.allSettled(jobs.map((job) => job.result()))]);
    stop.abort();
    await working;
}

export async function results(room: Room): Promise<void> {
    const double: Handler<number> = async (job, tx) => {
        if (job.data < 0) throw new Reject("negative");
        await job.progress("thinking");
        tx.state.add("answers");
        return job.data * 2;
    };
    const queue = room.queue<number>("numbers");
    const handle = await queue.submit<number, string>(21, { keepResultMs: 3_600_000 });
    deepEqual([handle.id.split("-")[0], (await handle.status()).state], ["numbers", "waiting"]);
    const rejected = await queue.submit(-1);
    await work(room, "numbers", double, handle, rejected);
    equal(await room.job<number>(handle.id).result(), 42);
    const [{ state, progress, result }] = await all(handle.watch());
    deepEqual([state, progress, result, await room.state.get("answers")], ["complete", "thinking", 42, 1]);
    await rejects(rejected.result(), JobFailed);
    equal(await handle.cancel(), false);
    await handle.delete();
    await rejects(handle.status(), JobNotFound);
}

export async function cancellation(room: Room): Promise<void> {
    const handle = await room.queue("slow").submit("forever");
    let reason: unknown;
    const linger: Handler<string> = async (job, tx) => {
        tx.state.put("lingered", true);
        await Promise.all([once(job.signal, "abort"), handle.cancel()]);
        reason = job.signal.reason;
    };
    await work(room, "slow", linger, handle);
    await rejects(handle.result(), JobCancelled);
    deepEqual([reason instanceof JobCancelled, await room.state.get("lingered")], [true, undefined]);
}

export async function steps(room: Room): Promise<void> {
    const calls: number[] = [];
    const answer: Handler<string> = (job) =>
        job.room.stream(`answers/${job.id}`).write(
            async (out) => {
                const kept = await job.step("greet", async () => {
                    calls.push(job.attempt);
                    await out.append("Hello, ");
                    return 7;
                });
                if (job.attempt === 1) throw new Error("busy");
                await out.append(job.data);
                return kept;
            },
            { job },
        );
    await room.queue("prompts").configure({ backoffMs: 10 });
    const handle = await room.queue("prompts").submit("Ada");
    const following = all(room.stream(`answers/${handle.id}`).follow({ job: handle.id }));
    await work(room, "prompts", answer, handle);
    const text = (await following).reduce((text, piece) => (piece.restarted ? "" : text) + piece.text, "");
    deepEqual([text, await handle.result(), calls], ["Hello, Ada", 7, [1]]);
}

export async function streams(room: Room): Promise<void> {
    const tools = room.stream<{ tool: string }>("tools", "application/json");
    await tools.write((out) => out.append({ tool: "search" }), { ttlMs: 3_600_000 });
    deepEqual((await all(tools.follow())).flatMap((piece) => piece.values), [{ tool: "search" }]);
    await rejects(tools.append({ tool: "late" }), StreamClosed);

    const log = room.stream<string>("log");
    const offset: bigint = await log.append("one ");
    await room.commit((tx) => tx.stream("log").append("two"));
    deepEqual([offset, (await log.read()).text], [4n, "one two"]);
    await log.close({ error: "no more" });
    await rejects(all(log.follow({ offset })), StreamFailed);
    await log.delete();
    await rejects(log.read(), StreamNotFound);
}
