import { Closed, FieldInvalid, Reject, TooLarge } from "conclave-client";

import { all, equal, fails, range, until } from "./support.mjs";

export default {
    async "a worker gets the body of a large webhook, and deletes its file"({ room }) {
        const [file, seen, stop] = [`.webhooks/${"0".repeat(36)}`, [], new AbortController()];
        await room.files.write(file, '{"commits": 300}');
        const headers = { "webhook-file": file };
        await room.queue("jobs").send({ file, content_type: "application/json" }, { headers });
        await room.queue("jobs").send("passed on", { headers });
        await room.queue("jobs").work((job) => void (seen.push(job.data) === 2 && stop.abort()), {
            signal: stop.signal,
        });
        equal([seen, await all(room.files.list())], [[{ commits: 300 }, "passed on"], []]);
    },

    async "a stopped worker hands over a job that outlasts its drain"({ room, raw, parent }) {
        const stop = new AbortController();
        await room.queue("jobs").configure({ maxAttempts: 1 });
        await room.queue("jobs").send(1);
        await room.queue("jobs").work(() => new Promise(() => stop.abort()), { signal: stop.signal, drainMs: 0 });
        const { queue } = await raw.getQueue({ name: `${parent}/queues/jobs` });
        equal([queue.readyCount, queue.totals.dead], [1n, 0n]);
    },

    async "a failed job waits before its next attempt"({ room }) {
        const times = [];
        await room.queue("jobs").send(1);
        void room.queue("jobs").work(() => Promise.reject(times.push(performance.now())), { onError() {} });
        await until(() => times.length > 1);
        equal(times[1] - times[0] > 700, true);
    },

    async "batched sends keep their order, and a bad item fails alone"({ room }) {
        const queue = room.queue("jobs");
        const sent = range(150).map((id) => queue.send(id));
        const refused = [
            fails(queue.send(new Uint8Array(300 << 10)), TooLarge),
            fails(queue.send(new Uint8Array(4 << 20)), TooLarge, /as a file/),
            fails(queue.send(0, { priority: 10 }), FieldInvalid, /priority/),
            fails(queue.send(undefined), FieldInvalid, /JSON/),
        ];
        await Promise.all([...refused, queue.send(150), room.commit((tx) => tx.queue("jobs").send(151))]);
        equal(
            await Promise.all(sent),
            range(150).map((id) => BigInt(id + 1)),
        );
        equal(await all(queue.items(), "data"), range(152));
        equal(await queue.purge(), 152);
        await queue.configure({ maxItems: 2 });
        const results = await Promise.allSettled(range(3).map((id) => queue.send(id)));
        equal(
            results.map((result) => result.reason?.reason ?? "sent"),
            ["sent", "sent", "QUEUE_FULL"],
        );
        await queue.purge();
        await queue.delete();
        equal(await all(room.queues()), []);
    },

    async "sends with equal options share a request, and other options fail alone"({ room }) {
        const queue = room.queue("jobs");
        const sendWith = (priority) => queue.sendMany(range(20), { priority });
        const before = await room.messages.post("before");
        await Promise.all([sendWith(1), fails(sendWith(10), FieldInvalid, /priority/), sendWith(2)]);
        // Each request takes one revision.
        equal((await room.messages.post("after")) - before < 20n, true);
        equal((await queue.describe()).size, 40n);
    },

    async "a failed attempt writes nothing, and leaves its reason in the dead letter"({ room }) {
        await room.queue("jobs").send(1);
        const keys = new Set();
        let late;
        const handle = (job, tx) => {
            keys.add(job.key);
            (late = tx).state.add("effects");
            if (job.attempt === 1) throw new Error("€".repeat(100));
            if (job.attempt === 3) throw new Reject("never");
            tx.state.require("absent", 1n);
        };
        void room.queue("jobs").work(handle, { onError() {} });
        await until(() => room.queue("jobs.dead").describe());
        const [{ failures }] = await all(room.queue("jobs.dead").items(), "deadLetter");
        equal(
            failures.map(({ reason }) => reason.split(":")[0]),
            ["€".repeat(85), "conditions[0].entry", "never"],
        );
        equal([keys.size, await room.state.get("effects")], [1, undefined]);
        await fails((async () => late.state.add("effects"))(), Closed);
    },

    async "stopping finishes the running jobs and releases the others"({ room, other }) {
        await room.queue("jobs").sendMany(range(10));
        const stop = new AbortController();
        const leases = (count) => until(async () => (await other.queue("jobs").describe()).leasedCount === count);
        let mayFinish = false;
        let started = 0;
        const handle = () => {
            started++;
            return until(() => mayFinish);
        };
        const working = room.queue("jobs").work(handle, { concurrency: 2, prefetch: 3, signal: stop.signal });
        await until(() => started === 2);
        await leases(5n);
        stop.abort();
        await leases(2n);
        mayFinish = true;
        await working;
        const { readyCount, totals } = await other.queue("jobs").describe();
        equal([readyCount, totals.acked], [8n, 2n]);
    },

    async "stopping releases the items that have not reached the worker"({ room, other, line }) {
        const leased = async () => (await other.queue("jobs").describe()).leasedCount;
        const stop = new AbortController();
        await room.queue("jobs").send(1);
        const handle = async () => {
            await line("deaf");
            await other.queue("jobs").send(2);
            await until(async () => (await leased()) === 2n);
            stop.abort();
            await line("up");
        };
        await room.queue("jobs").work(handle, { concurrency: 2, signal: stop.signal });
        equal(await leased(), 0n);
    },

    async "a running job is not started again when the session resumes"({ room, line }) {
        await room.queue("jobs").send(1);
        const started = [];
        const handle = async ({ data }) => {
            if (started.push(data) > 1) return;
            await line("up");
            await room.queue("jobs").send(2);
            await until(() => started.includes(2));
        };
        void room.queue("jobs").work(handle, { concurrency: 3 });
        await until(async () => (await room.queue("jobs").describe()).totals.acked === 2n);
        equal(started, [1, 2]);
    },
};
