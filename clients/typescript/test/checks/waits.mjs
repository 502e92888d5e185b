// Checks of jobs that wait. They use only `room`, so they run against a cluster and in a `TestRoom`.

import { JobCancelled, JobEnded, JobFailed, JobParked, Reject, Retry, WaitTimedOut } from "conclave-client";

import { all, equal, fails, gate, inState, range, start } from "./support.mjs";

const failOnce = (job) => {
    if (job.tries === 1) throw new Error("once");
};
const decline = (job, calls) => {
    calls.push("card");
    if (job.tries === 1) throw new RangeError("declined");
};

const reply = (job, n) => job.waitFor(`reply-${n}`, { signal: "reply" });
const give = (job, value) => job.step(`give-${value}`, () => job.room.job(job.id).signal("reply", value));

export default {
    async "a parked job holds no slot, uses no attempt, and commits once"({ room }) {
        const [paid, reasons] = [[], []];
        const handler = async (job, tx) => {
            if (job.data === "other") return "free";
            job.signal.addEventListener("abort", () => reasons.push(job.signal.reason instanceof JobParked));
            tx.state.add("commits");
            await job.step("pay", () => paid.push(job.key));
            const verdict = await job.waitFor("approval").catch(() => "swallowed");
            await job.sleep("pause", 0);
            return [verdict, job.tries, job.attempt > 1];
        };
        const handle = await start(room, handler, { maxAttempts: 1 });
        const { waits } = await inState(handle, "parked");
        equal([waits[0].name, waits[0].kind, await all(room.waits(), "job")], ["approval", "signal", [handle.id]]);
        equal(await (await room.queue("jobs").submit("other")).result(), "free");
        await handle.signal("approval", { ok: true });
        equal(await handle.result(), [{ ok: true }, 1, true]);
        equal([paid.length, reasons[0], await room.state.get("commits")], [1, true, 1]);
        equal(
            (await handle.steps()).map(({ name, kind, state, value }) => [name, kind, state, value]),
            [
                ["pay", "work", "complete", 1],
                ["approval", "signal", "complete", { ok: true }],
                ["pause", "sleep", "complete", undefined],
            ],
        );
        await fails(handle.signal("approval"), JobEnded);
    },

    async "early signals are kept in their order, and a wait times out"({ room }) {
        const handle = await room.queue("jobs").submit(1);
        for (const word of ["a", "b"]) await handle.signal("word", word);
        void room.queue("jobs").work(async (job) => {
            const words = [];
            for (const n of range(2)) words.push(await job.waitFor(`word-${n}`, { signal: "word" }));
            await fails(job.waitFor("never", { timeoutMs: 0 }), WaitTimedOut);
            return words;
        });
        equal(await handle.result(), ["a", "b"]);
    },

    async "parents share one slot with their children, and learn each end"({ room }) {
        const started = [];
        const handle = await start(room, async (job) => {
            if (job.data === "fail") throw new Reject("no source");
            if (job.data === "wait") return job.waitFor("never");
            if (job.data !== 1) return started.push(job.data) && job.data * 2;
            const children = [];
            for (const data of [2, "fail", "wait", 3]) children.push(await job.spawn(`to-${data}`, "jobs", data));
            equal(await children[0].result(), 4);
            await job.step("cancel", () => room.job(children[2].id).cancel());
            await fails(children[1].result(), JobFailed, /no source/);
            return (await job.join(children)).map((one) => (one instanceof Error ? one.name : one));
        });
        equal(
            [await handle.result(), started],
            [
                [4, "JobFailed", "JobCancelled", 6],
                [2, 3],
            ],
        );
    },

    async "cancelling a parent cancels its child"({ room }) {
        const handle = await start(room, async (job) => (await job.spawn("child", "unserved", 1)).result());
        const [{ child }] = (await inState(handle, "parked")).waits;
        await handle.cancel();
        await fails(room.job(child).result(), JobCancelled);
    },

    async "a failure that the handler has moved past is repeated"({ room }) {
        const [calls, caught] = [[], []];
        const handle = await start(room, async (job) => {
            for (const n of range(3)) {
                await job.step("card", () => decline(job, calls)).catch((error) => caught.push(`${error}`));
                await job.sleep(`pause-${n}`, 0);
            }
            await job.step("wallet", () => calls.push("wallet"));
            failOnce(job);
        });
        await handle.result();
        equal([calls, [...new Set(caught)]], [["card", "card", "card", "wallet"], ["RangeError: declined"]]);
    },

    async "failures that end the attempt are tried again, also after a clean-up or beside each other"({ room }) {
        const calls = [];
        const handle = await start(room, async (job) => {
            const charge = (name) => job.step(name, () => decline(job, calls));
            if (job.data === 1) await charge("card").finally(() => job.step("log", () => calls.push("log")));
            else if ((await Promise.allSettled(["a", "b", "c"].map(charge))).some(({ reason }) => reason))
                throw new Error("some have failed");
            return job.tries;
        });
        equal([await handle.result(), calls], [2, ["card", "log", "card"]]);
        equal(await (await room.queue("jobs").submit(2)).result(), 2);
    },

    async "a race keeps its winner"({ room }) {
        const [slow, winners] = [gate(), []];
        const handle = await start(room, async (job) => {
            const steps = [job.step("slow", () => slow.then(() => "slow")), job.step("fast", () => "fast")];
            winners.push(await Promise.race(steps));
            slow.open();
            await Promise.all(steps);
            failOnce(job);
        });
        await handle.result();
        equal(winners, ["fast", "fast"]);
    },

    async "a signal wins its race against a running step"({ room }) {
        const [began, slow, winners] = [gate(), gate(), []];
        const handle = await start(room, async (job) => {
            const long = job.step("long", () => (began.open(), slow.then(() => "step")));
            winners.push(await Promise.race([long, job.waitFor("stop")]));
            slow.open();
            await long;
            failOnce(job);
        });
        await began;
        await handle.signal("stop", "signal");
        await handle.result();
        equal(winners, ["signal", "signal"]);
    },

    async "a signal after a lost race reaches the next wait, in each round and each replay"({ room }) {
        const handle = await start(room, async (job) => {
            const replies = [];
            for (const n of range(3)) {
                replies.push(await Promise.race([reply(job, `lost-${n}`), job.step(`quick-${n}`, () => "none")]));
                await give(job, n);
                replies.push(await reply(job, n));
                await job.waitFor(`go-${n}`);
            }
            return replies;
        });
        for (const n of range(3)) {
            for await (const { waits } of handle.watch()) if (waits[0]?.name === `go-${n}`) break;
            await handle.signal(`go-${n}`);
        }
        equal(await handle.result(), ["none", 0, "none", 1, "none", 2]);
    },

    async "signals that several losers hold keep their order, and a withdrawn wait begins anew"({ room }) {
        const handle = await start(room, async (job) => {
            const older = job.data === "older" ? reply(job, "c") : undefined;
            const losers = [reply(job, "a"), reply(job, "b")];
            await Promise.race([...losers, job.step("quick", () => "none")]);
            for (const value of [1, 2]) await give(job, value);
            const replies = [await (older ?? reply(job, "c")), await reply(job, "d")];
            await give(job, 3);
            replies.push(await losers[0]);
            failOnce(job);
            return replies;
        });
        equal(await handle.result(), [1, 2, 3]);
        equal(await (await room.queue("jobs").submit("older")).result(), [1, 2, 3]);
    },

    async "a wait beside a longer chain keeps its signal"({ room }) {
        const handle = await start(room, (job) => {
            const chain = give(job, 1).then(() => give(job, 2).then(() => reply(job, 1)));
            return Promise.all([reply(job, 0), chain]).finally(() => failOnce(job));
        });
        equal(await handle.result(), [1, 2]);
    },

    async "a child that ended unobserved wins a later race"({ room }) {
        const winners = [];
        void room.queue("children").work(() => "child");
        const handle = await start(room, async (job) => {
            const child = await job.spawn("child", "children", 1);
            await job.step("meanwhile", () => room.job(child.id).result());
            const step = job.step("step", () => "step");
            winners.push(await Promise.race([step, child.result()]));
            await step;
            failOnce(job);
        });
        await handle.result();
        equal(winners, ["child", "child"]);
    },

    async "a branch that opens writers repeats nothing when another branch wakes the job"({ room }) {
        const handle = await start(room, async (job) => {
            const write = async () => {
                for (const word of "abc") await room.stream("a").write((out) => out.append(word), { job });
            };
            await Promise.all([write(), job.waitFor("go")]);
        });
        await inState(handle, "parked");
        await handle.signal("go");
        await handle.result();
        equal((await room.stream("a").read()).text, "abc");
    },

    async "a branch that appends late in the replay leaves its text once"({ room }) {
        for (const parksAgain of [false, true]) {
            const queue = room.queue(`late-${parksAgain}`);
            const handler = (job) => {
                const [noted, woken] = [gate(), gate()];
                const produce = async (out) => {
                    const note = Promise.resolve(job.attempt > 1 && woken).then(() => out.append("note "));
                    const pause = job.waitFor("go").then(woken.open);
                    await Promise.all([pause, job.step("slow", () => noted), note.then(() => noted.open(1))]);
                    if (parksAgain) await job.waitFor("again");
                    await out.append("the end");
                };
                return room.stream(job.id).write(produce, { job });
            };
            void queue.work(handler, { onError() {} });
            const handle = await queue.submit(1);
            await inState(handle, "parked");
            await handle.signal("go");
            if (parksAgain) {
                for await (const { waits } of handle.watch()) if (waits[0]?.name === "again") break;
                await handle.signal("again");
            }
            await handle.result();
            equal((await room.stream(handle.id).read()).text, "note the end");
        }
    },

    async "a stream outlasts waits without repetitions, and restarts only after a failure"({ room }) {
        const seen = [];
        const handle = await start(room, async (job) => {
            const produce = async (out) => {
                await out.append("a");
                await job.step("b", () => out.append("b"));
                await job.waitFor("first");
                seen.push(out.length);
                await out.append("c");
                if (job.data === "fail") failOnce(job);
                await job.step("d", () => out.append("d"));
                await job.waitFor("second");
                await out.append("e");
            };
            await room.stream(job.id).write(produce, { job, resume: job.data === "resume" });
        });
        for (const one of [
            handle,
            ...(await Promise.all(["fail", "resume"].map((data) => room.queue("jobs").submit(data)))),
        ]) {
            for (const [signal, before] of [
                ["first", "ab"],
                ["second", "abcd"],
            ]) {
                await inState(one, "parked");
                equal((await room.stream(one.id).read()).text, before);
                await one.signal(signal);
            }
            await one.result();
            const { text, state } = await room.stream(one.id).read();
            equal([text, state], ["abcde", "complete"]);
        }
        equal(seen.slice(0, 2), [2, 4]);
    },

    async "a handler that no longer reaches its wait starts its stream anew"({ room }) {
        let version = "old";
        const handle = await start(
            room,
            (job) => {
                const produce = (out) => out.append(version).then(() => version === "old" && job.waitFor("go"));
                return room.stream("a").write(produce, { job });
            },
            { maxAttempts: 1 },
        );
        await inState(handle, "parked");
        version = "new";
        await handle.signal("go");
        await handle.result();
        equal((await room.stream("a").read()).text, "new");
    },

    async "a step that cannot keep its appends runs once, and only a restarted stream fails"({ room }) {
        let runs = 0;
        const handler = async (job) => {
            const produce = (out) => job.step("large", () => out.append("b".repeat(300_000), runs++));
            await room.stream(job.id).write(produce, { job });
            if (job.data === "fail") failOnce(job);
            await job.waitFor("go");
        };
        const handles = [await start(room, handler), await room.queue("jobs").submit("fail")];
        const streams = [];
        for (const handle of handles) {
            await inState(handle, "parked");
            await handle.signal("go");
            await handle.result();
            const { state, text } = await room.stream(handle.id).read();
            streams.push([state, text.length]);
        }
        equal([runs, ...streams], [2, ["complete", 300_000], ["failed", 0]]);
    },

    async "a spared retry uses no attempt"({ room }) {
        const handler = (job) => {
            if (job.attempt < 4) throw new Retry({ delayMs: 0, spare: true });
            if (job.attempt === 4) throw new Error("wrapped", { cause: new Retry({ delayMs: 0 }) });
            return job.tries;
        };
        equal(await (await start(room, handler, { maxAttempts: 2 })).result(), 2);
    },

    async "misuse, and ends that every attempt would meet, fail the job at once"({ room }) {
        const cases = [
            [/two steps or waits named "a"/, (job) => Promise.all([job.sleep("a", 1), job.waitFor("a")])],
            [/two steps or waits named "a"/, (job) => job.step("a", Date.now).then(() => job.sleep("a", 1))],
            [/needs a name/, (job) => job.waitFor("")],
            [/number of milliseconds/, (job) => job.sleep("a")],
            [/await each `spawn`/, (job) => job.join([job.spawn("a", "unserved", 1)])],
            [/must be JSON/, (job) => job.spawn("a", "unserved", new Map())],
            [/has not come in time/, (job) => job.waitFor("a", { timeoutMs: 0 })],
            [/cannot be stored/, (job) => job.step("a", () => new Map()).catch(() => job.step("b", Date.now))],
            [/has ended or belongs to another job/, (job) => room.stream("ended").write(() => {}, { job })],
        ];
        await room.stream("ended").write(() => {});
        const tries = new Set();
        await start(room, (job) => tries.add(job.tries) && cases[job.data.at]?.[1](job));
        for (const [at, [pattern]] of cases.entries())
            await fails((await room.queue("jobs").submit({ at })).result(), JobFailed, pattern);
        equal([...tries], [1]);
    },
};
