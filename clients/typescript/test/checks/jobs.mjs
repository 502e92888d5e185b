import { ConditionFailed, FieldInvalid, Reject, StreamClosed, StreamFailed } from "conclave-client";
import { JobCancelled, JobFailed, JobNotFound, JobTimedOut } from "conclave-client";

import { all, equal, fails, gate, next, range, start, until } from "./support.mjs";

const QUIET = { onError() {} };
const aborted = ({ signal }) =>
    new Promise((resolve) => signal.addEventListener("abort", () => resolve(signal.reason)));
const textOf = (pieces) => pieces.reduce((text, piece) => (piece.restarted ? "" : text) + piece.text, "");

export default {
    async "a pool commits in each job's room, also across a lost connection"({ client, other, line }) {
        const rooms = await Promise.all(range(3).map((n) => client.room(`${other.name}/Chat ${n}`, { create: true })));
        const pool = client.queue("jobs", { rooms: `${other.name}/*` });
        const handles = await Promise.all(rooms.map((room, n) => room.queue("jobs").submit(n)));
        equal((await pool.describe()).total.readyCount, 3n);
        const stop = new AbortController();
        const handler = async (job, tx) => {
            if (job.data === 1) await line("up");
            tx.state.add("sum", job.data + 1);
            return [job.room.id, job.id, await job.room.state.add("runs")].join();
        };
        const working = pool.work(handler, { concurrency: 2, signal: stop.signal });
        for (const [n, room] of rooms.entries())
            equal([await handles[n].result(), await room.state.get("sum")], [`${room.id},${handles[n].id},1`, n + 1]);
        stop.abort();
        await working;
    },

    async "a retry keeps its steps, and starts its stream anew or continues it"({ room, other }) {
        await room.queue("jobs").configure({ maxBackoffMs: 0 });
        let paid = 0;
        void room.queue("jobs").work(async (job) => {
            const price = await job.step("pay", () => ++paid);
            await room.stream(job.id).write((out) => out.append(`${job.attempt};`), { job, resume: job.data });
            if (job.attempt === 1) throw new Error("once");
            return price;
        }, QUIET);
        for (const [resume, ...expected] of [
            [false, "2;", 1],
            [true, "1;2;", 2],
        ]) {
            const handle = await other.queue("jobs").submit(resume);
            equal(
                [textOf(await all(other.stream(handle.id).follow({ job: handle.id }))), await handle.result()],
                expected,
            );
        }
    },

    async "a retry repeats the appends of its finished steps, and a step's name is unique"({ room }) {
        await room.queue("jobs").configure({ maxBackoffMs: 0 });
        let calls;
        void room.queue("jobs").work(async (job) => {
            const write = (produce) => room.stream(job.id).write(produce, { job });
            const run = async (append) => {
                const say = (word) => append(word, (calls += word));
                await job.step("a", () => say("a"));
                await say("b");
                await job.step("c", () => say("c").then(() => job.attempt > 1 || Promise.reject(new Error("once"))));
                await fails(job.step("a", Date.now), Reject, /two steps/);
            };
            if (job.data === "inside") await run((word) => write((out) => out.append(word)));
            else await write((out) => run((word) => out.append(word)));
        }, QUIET);
        for (const writer of ["inside", "outside"]) {
            calls = "";
            const { id } = await room.queue("jobs").submit(writer);
            equal([textOf(await all(room.stream(id).follow({ job: id }))), calls], ["abc", "abcbc"]);
        }
    },

    async "a step may not use the transaction"({ room }) {
        const handle = await start(room, (job, tx) => job.step("a", () => tx.state.put("a", 1)));
        await fails(handle.result(), JobFailed, /after the step/);
    },

    async "a dead letter names its origin, and its redrive keeps key and steps"({ room, raw, parent }) {
        const [keys, origin] = [[], gate()];
        const handle = await start(room, async (job) => {
            await job.step("pay", () => keys.push(job.key));
            if (job.attempt === 1) throw new Reject("no mail");
            return [job.key, job.tries];
        });
        await fails(handle.result(), JobFailed);
        const stop = new AbortController();
        const read = (job) => new Promise(() => stop.abort(origin.open(job.deadLetter)));
        await room.queue("jobs.dead").work(read, { signal: stop.signal, drainMs: 0 });
        const { queue, jobId, reason, attempts, failures } = await origin;
        equal([queue, jobId, reason, attempts, failures[0].reason], ["jobs", handle.id, "rejected", 1, "no mail"]);
        await raw.redriveItems({ parent: `${parent}/queues/jobs.dead` });
        equal([await handle.result(), keys.length], [[keys[0], 1], 1]);
    },

    async "a pool's settings are changed one by one, listed and removed"({ client, room }) {
        const pool = client.queue(room.name);
        await pool.configure({ maxAttempts: 3, backoffMs: 500, perGroup: 5 });
        equal(await pool.configure({ concurrency: 200, perGroup: null }), {
            maxAttempts: 3,
            backoffMs: 500,
            concurrency: 200,
        });
        equal(
            (await all(client.pools())).find(({ name }) => name === room.name),
            { name: room.name, ...(await pool.settings()) },
        );
        for (const changes of [{ concurrency: 0 }, { perSecond: 1.5 }, { concurency: 1 }, {}])
            await fails(pool.configure(changes), FieldInvalid);
        await pool.reset();
        equal(await pool.settings(), {});
    },

    async "a step that returns after its attempt was aborted is not kept"({ room }) {
        await room.queue("jobs").configure({ maxBackoffMs: 0 });
        const outcomes = [];
        const ask = async (job) => (job.attempt === 1 ? aborted(job).then(() => "half") : "whole");
        const handler = (job) => (outcomes[job.attempt] = job.step("ask", () => ask(job)));
        void room.queue("jobs").work(handler, { ...QUIET, timeoutMs: 1000 });
        equal(await (await room.queue("jobs").submit(1)).result(), "whole");
        await fails(outcomes[1], JobTimedOut);
    },

    async "a certain failure ends the job in its first attempt"({ room }) {
        const attempts = [];
        void room.queue("jobs").work(async (job, tx) => {
            attempts.push(job.attempt);
            if (job.data === "step") await job.step("fetch", () => "x".repeat(300_000));
            if (job.data === "writes") for (const number of range(200)) tx.state.put(`key-${number}`, number);
            return { large: "x".repeat(300_000), opaque: new Map([[1, 2]]) }[job.data];
        }, QUIET);
        for (const kind of ["step", "writes", "large", "opaque"])
            await fails((await room.queue("jobs").submit(kind)).result(), JobFailed, /cannot be stored/);
        equal(attempts, [1, 1, 1, 1]);
    },

    async "progress need not be awaited, and its last value counts"({ room }) {
        const handle = await room.queue("jobs").submit(1);
        let ended;
        void room.queue("jobs").work((job) => {
            for (const number of range(50)) job.progress(number);
            ended = job;
        });
        await handle.result();
        ended.progress("ignored");
        await fails(ended.progress("late"), ConditionFailed);
        equal((await handle.status()).progress, 49);
    },

    async "a cancellation reaches the handler and the readers, and fences the commit"({ room, other }) {
        const handle = await other.queue("jobs").submit(1);
        let reason;
        void room.queue("jobs").work(async (job, tx) => {
            const stopped = aborted(job);
            await room.stream("a").write((out) => out.append("part"), { job });
            await job.progress({ done: 1 }).catch(() => {});
            tx.state.put("late", 1);
            reason = await stopped;
        }, QUIET);
        for await (const { progress } of handle.watch()) if (progress?.done) break;
        equal([await handle.cancel(), await handle.cancel()], [true, false]);
        await fails(handle.result(), JobCancelled);
        await fails(all(other.stream("a").follow()), JobCancelled);
        await until(() => reason instanceof JobCancelled);
        await room.close();
        equal([await other.state.get("late"), (await other.stream("a").read()).text], [undefined, "part"]);
        await handle.delete();
        await fails(handle.status(), JobNotFound);
    },

    async "a job that hangs fails at its time limit, and its reader learns it"({ room }) {
        await room.queue("jobs").configure({ maxAttempts: 1 });
        const handle = await room.queue("jobs").submit(1);
        void room.queue("jobs").work(() => new Promise(() => {}), { timeoutMs: 10, ...QUIET });
        await fails(all(room.stream("a").follow({ job: handle.id })), StreamFailed);
        await fails(handle.result(), JobFailed, /more than 10 ms/);
    },

    async "a writer joins appends and halves of characters, and no outage repeats a piece"({
        room,
        line,
        raw,
        parent,
    }) {
        const text = "\ufeffa😀é".repeat(500);
        const read = all(room.stream("a").follow({ wait: true }));
        await room.stream("a").write(async (out) => {
            for (const index of range(text.length)) {
                await out.append(text[index]);
                if (index % 1000 === 2) await line("up");
            }
        });
        equal(textOf(await read), text);
        equal((await raw.getRoom({ name: parent })).room.revision < 20n, true);
        await fails(room.stream("a").append("more"), StreamClosed);
    },

    async "a stream holds values, and is part of a commit"({ room }) {
        await fails(room.stream("a").append({ a: 1 }), FieldInvalid, /application\/json/);
        await room.stream("a", "application/json").append({ line: "a\nb" });
        await room.commit((tx) => {
            tx.stream("a", "application/json").append([2]);
            tx.stream("a").close();
        });
        const { values, state } = await room.stream("a").read();
        equal([values, state, await all(room.streams(), "path")], [[{ line: "a\nb" }, [2]], "complete", ["a"]]);
    },

    async "listings follow the files"({ room, other }) {
        const listings = room.files.listings("in/");
        equal(await next(listings), []);
        await other.files.write("in/a", "1");
        equal(await all(await next(listings), "path"), ["in/a"]);
        await other.files.move("in/a", "out/a");
        equal(await next(listings), []);
    },
};
