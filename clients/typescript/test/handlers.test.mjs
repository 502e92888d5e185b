// Tests handlers in a `TestRoom`, without a cluster.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { describe, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { ROOT_CONTEXT, SpanStatusCode, context, propagation, trace } from "@opentelemetry/api";
import { JobFailed, RateLimited, Retry, StepFailed, WaitTimedOut, connect, signToken } from "conclave-client";
import { TestRoom } from "conclave-client/testing";
import { z } from "zod";

import { gate, inState, range, start } from "./checks/support.mjs";
import waits from "./checks/waits.mjs";

const DAY = 86_400_000;
const failOnce = (job) => assert.notEqual(job.tries, 1);
const warningsOf = (t) => {
    const { mock } = t.mock.method(console, "warn", () => {});
    return () => mock.calls.map((call) => call.arguments[0]).join("\n");
};

describe("in a TestRoom", () => {
    for (const [name, check] of Object.entries(waits)) test(name, { timeout: 60_000 }, () => check(new TestRoom()));
});

test("time moves through sleeps, timeouts and delays, and only when the test says so", async () => {
    const [fixture, log] = [new TestRoom(), []];
    const handle = await start(fixture.room, async (job, tx) => {
        await job.sleep("cool-off", DAY);
        await assert.rejects(job.waitFor("approval", { timeoutMs: 3 * DAY }), WaitTimedOut);
        if (log.push(job.tries) === 1) throw new Retry({ delayMs: DAY });
        tx.messages.post("done");
    });
    await fixture.advance(4 * DAY - 1);
    assert.deepEqual([(await handle.status()).waits[0].name, log], ["approval", []]);
    await fixture.advance(DAY);
    assert.deepEqual([(await handle.status()).state, log], ["waiting", [1]]);
    await fixture.advance(1);
    assert.deepEqual([(await handle.status()).state, log], ["complete", [1, 2]]);
    assert.deepEqual(
        fixture.writes.map((write) => write.case),
        ["postMessage"],
    );
    await assert.rejects(fixture.room.files.read("a"), /use `startCluster`/);
    await fixture.room.close();
});

test("waits do not lengthen the pause after a failure", async () => {
    const fixture = new TestRoom();
    const handler = async (job) => {
        for (const n of range(8)) await job.sleep(`pause-${n}`, 1);
        failOnce(job);
    };
    const handle = await start(fixture.room, handler, { maxBackoffMs: DAY });
    await fixture.advance(8 + 1250);
    assert.equal((await handle.status()).state, "complete");
});

test("a sleep wins its race against a step that still runs", async () => {
    const [fixture, began] = [new TestRoom(), gate()];
    const handle = await start(fixture.room, async (job) => {
        const sleep = job.sleep("deadline", DAY).then(() => "late");
        await job.step("first", Date.now);
        return Promise.race([sleep, job.step("long", () => new Promise(() => began.open()))]);
    });
    await began;
    fixture.jump(DAY);
    assert.equal(await handle.result(), "late");
});

test("the loser of a race does not park the work that follows it", async () => {
    const fixture = new TestRoom();
    const handle = await start(fixture.room, async (job) => {
        const approval = (async () => await job.waitFor("approval"))();
        await Promise.race([approval, job.sleep("deadline", DAY)]);
        await delay(1);
        await job.progress("late");
        await { then: (resolve) => setTimeout(resolve, 1) };
        await job.step("note", Date.now);
        return delay(1, "done");
    });
    await fixture.advance(DAY);
    assert.equal((await handle.status()).result, "done");
});

const reply = (job, n, timeoutMs) => job.waitFor(`reply-${n}`, { signal: "reply", timeoutMs });
const tagged = (promise) => promise.then((value) => ({ value }));
const races = {
    race: (wait, sleep) => Promise.race([wait, sleep]),
    any: (wait, sleep) => Promise.any([wait, sleep]),
    "derived promises": (wait, sleep) => Promise.race([tagged(wait).catch(String), tagged(sleep)].map(finished)),
    "a chain": (wait, sleep, job) => Promise.race([job.step("ask", Date.now).then(() => wait), sleep]),
    "a new promise": (wait, sleep) => new Promise((resolve) => [wait, sleep].forEach((one) => one.then(resolve))),
};
const finished = (promise) => promise.finally(() => {});

for (const [name, race] of Object.entries(races))
    test(`a signal between a sleep's end and the wake reaches the next wait: ${name}`, async () => {
        const fixture = new TestRoom();
        const handle = await start(fixture.room, async (job) => {
            await race(reply(job, 0), job.sleep("pause", DAY), job);
            return reply(job, 1);
        });
        await fixture.settle();
        fixture.jump(DAY);
        await handle.signal("reply", "late");
        await fixture.settle();
        assert.equal((await handle.status()).result, "late");
    });

const listeners = {
    await: async (wait) => await wait,
    return: async (wait) => wait,
    all: (wait) => Promise.all([wait]).then(([value]) => value),
    "shared function": (wait, sleep) => Promise.all([sleep.then(String), wait.then(String)]).then(([, value]) => value),
    "shared resolving function": (wait, sleep, { resolve } = Promise.withResolvers()) =>
        Promise.all([sleep.then(resolve), wait.then(resolve)]).then(() => wait),
};

for (const [name, listen] of Object.entries(listeners))
    test(`a wait that loses a race keeps its signal for another listener: ${name}`, async () => {
        const fixture = new TestRoom();
        const handle = await start(fixture.room, async (job) => {
            const [wait, sleep] = [reply(job, 0), job.sleep("pause", DAY)];
            const other = listen(wait, sleep);
            await Promise.race([wait, sleep]);
            return other;
        });
        await fixture.advance(DAY);
        await handle.signal("reply", "yes");
        assert.equal(await handle.result(), "yes");
    });

test("a wait that is awaited again after a reminder keeps its signal and its timeout", async () => {
    const fixture = new TestRoom();
    const answered = await start(fixture.room, async (job) => {
        const wait = reply(job, 0, 3 * DAY);
        await Promise.race([wait, job.sleep("pause", DAY)]);
        await job.step("remind", () => job.data === 1 && job.room.job(job.id).signal("reply", "yes"));
        await delay(1);
        return await wait;
    });
    const ignored = await fixture.room.queue("jobs").submit(2);
    await fixture.advance(3 * DAY - 1);
    assert.deepEqual([(await answered.status()).result, (await ignored.status()).state], ["yes", "parked"]);
    await fixture.advance(1);
    assert.match((await ignored.status()).error, /has not come in time/);
});

test("a sleep or child that has lost a race neither parks nor wakes the job", async () => {
    const [fixture, outside] = [new TestRoom(), gate()];
    const handle = await start(fixture.room, async (job) => {
        const child = await job.spawn("child", "unserved", 1);
        await Promise.race([job.sleep("limit", DAY), child.result(), job.join([child]), job.step("quick", Date.now)]);
        if (job.attempt === 1) setTimeout(outside.open, 5);
        await outside;
        await job.step(`reached in ${job.attempt}`, Date.now);
        await job.waitFor("go");
    });
    const { waits } = await inState(handle, "parked");
    assert.deepEqual([waits.length, waits[0].name], [1, "go"]);
    assert.ok((await handle.steps()).some(({ name }) => name === "reached in 1"));
});

test("a replay withdraws no wait whose signal the handler has got", async () => {
    const fixture = new TestRoom();
    const handle = await start(fixture.room, async (job) => {
        const [other, wait] = [reply(job, "other"), reply(job, 0)];
        await Promise.race([wait, job.step("quick", Date.now)]);
        if (job.tries > 1) await delay(20);
        const first = await wait;
        failOnce(job);
        return [first, await other];
    });
    for (const value of [1, 2]) {
        await fixture.settle();
        await handle.signal("reply", value);
    }
    assert.deepEqual(await handle.result(), [1, 2]);
});

test("a race keeps a winner that the handler reaches late", async () => {
    const [{ room }, slow, winners] = [new TestRoom(), gate(), []];
    const handle = await start(room, async (job) => {
        const late = delay(20).then(() => job.step("late", () => "late"));
        const steps = [job.step("slow", () => slow.then(() => "slow")), late];
        winners.push(await Promise.race(steps));
        slow.open();
        await Promise.all(steps);
        failOnce(job);
    });
    await handle.result();
    assert.deepEqual(winners, ["late", "late"]);
});

test("a handler that goes back to an earlier wait parks at once", async (t) => {
    const [fixture, warnings] = [new TestRoom(), warningsOf(t)];
    const handle = await start(fixture.room, async (job) => {
        const branches = ["a", "b"].map(async (name) => await job.waitFor(name));
        await job.step("mail", Date.now);
        await delay(1);
        return Promise.all(branches);
    });
    for (const name of ["b", "a"]) {
        await inState(handle, "parked");
        await handle.signal(name, name);
    }
    assert.deepEqual([await handle.result(), warnings()], [["a", "b"], ""]);
});

test("a wait that times out before it is awaited is no unhandled rejection", async () => {
    const fixture = new TestRoom();
    const handle = await start(fixture.room, async (job) => {
        const approval = job.waitFor("approval", { timeoutMs: DAY });
        await job.sleep("pause", 2 * DAY);
        return approval.catch((error) => error.name);
    });
    await fixture.advance(2 * DAY);
    assert.equal(await handle.result(), "WaitTimedOut");
});

test("a join wakes only for its last child", async () => {
    const { room } = new TestRoom();
    const handle = await start(room, async (job) => {
        const children = await Promise.all(range(20).map((n) => job.spawn(`child-${n}`, "children", n)));
        return [await job.join(children), await job.join([]), job.attempt];
    });
    await inState(handle, "parked");
    void room.queue("children").work((job) => job.data);
    assert.deepEqual(await handle.result(), [range(20), [], 2]);
});

test("a run that has parked does nothing more", async () => {
    const [fixture, errors, runs] = [new TestRoom(), [], []];
    const handler = (job, tx) =>
        fixture.room.stream("a").write((out) => runs.push({ job, tx, out }) && job.waitFor("go"), { job });
    const handle = await start(fixture.room, handler, {}, { onError: (error) => errors.push(error) });
    await fixture.settle();
    const [{ job, tx, out }] = runs;
    tx.state.put("late", 1);
    await Promise.all([out.append("late"), job.progress("late")]);
    for (const late of [job.step("late", assert.fail), job.spawn("child", "jobs", 2), job.sleep("pause", 0)])
        late.finally(() => errors.push("settled"));
    await handle.signal("go");
    await fixture.settle();
    const { state, progress } = await handle.status();
    const { text } = await fixture.room.stream("a").read();
    assert.deepEqual([state, progress, text, errors, fixture.writes], ["complete", undefined, "", [], []]);
});

test("a step beside other output is kept, and the retry says what it cannot repeat", async (t) => {
    const [{ room }, warnings, refunds] = [new TestRoom(), warningsOf(t), []];
    const handle = await start(room, async (job) => {
        const produce = async (out) => {
            const [began, shown] = [gate(), gate()];
            const refund = job.step("refund", async () => {
                began.open();
                await shown;
                await out.append("refunded", refunds.push(job.attempt));
            });
            await Promise.race([began, refund]);
            await out.append("shipped");
            shown.open();
            await refund;
        };
        await room.stream("events", "application/json").write(produce, { job });
        failOnce(job);
    });
    await handle.result();
    assert.deepEqual([refunds, (await room.stream("events").read()).values.sort()], [[1], ["refunded", "shipped"]]);
    assert.match(warnings(), /callbacks of the step "refund"/);
});

test("a step that finishes just after its neighbour has failed is kept", async () => {
    const [{ room }, refunds] = [new TestRoom(), []];
    const handle = await start(room, (job) => {
        const lookup = job.step("lookup", () => failOnce(job));
        const afterLookup = () => lookup.catch(() => delay(20));
        return Promise.all([lookup, job.step("refund", () => afterLookup().then(() => refunds.push(job.attempt)))]);
    });
    await handle.result();
    assert.deepEqual(refunds, [1]);
});

test("the text of a failed step's writer is replaced in the retry, as it was at first", async () => {
    const { room } = new TestRoom();
    const handle = await start(room, async (job) => {
        const ask = (model, end) =>
            job.step(model, () => room.stream("a").write((out) => out.append(model).then(end), { job }));
        await ask("first", assert.fail).catch(() => ask("second"));
        failOnce(job);
        await job.waitFor("go");
    });
    await inState(handle, "parked");
    await handle.signal("go");
    await handle.result();
    const { text, state } = await room.stream("a").read();
    assert.deepEqual([text, state], ["second", "complete"]);
});

test("a retried outer step keeps its nested results and branches", async () => {
    const [{ room }, calls] = [new TestRoom(), []];
    const handle = await start(room, async (job) => {
        const call = (name, fails) => job.step(name, () => assert.ok(calls.push(name) && !fails));
        const outer = async (mailFails) => {
            await call("card", true).catch(() => call("wallet"));
            await call("mail", mailFails);
        };
        await job.step("order", () => outer(true)).catch(() => job.step("order", () => outer(false)));
    });
    await handle.result();
    assert.deepEqual(calls, ["card", "wallet", "mail", "mail"]);
});

test("a repeated failure has its class, name, properties and cause", async () => {
    class Declined extends Error {}
    const [Listed, Unknown] = [class Listed extends Error {}, class Unknown extends Error {}];
    const thrown = [
        Object.assign(new Declined("no", { cause: new TypeError("inner") }), { status: 402, socket: new Map() }),
        new RateLimited("slow down", { retryAfterMs: 5 }),
        new DOMException("late", "TimeoutError"),
        new AggregateError([new URIError("one")], "all"),
        "text",
        // A second class of one name makes this process as ignorant as another one.
        ...[class Listed extends Error {}, Listed, class Unknown extends Error {}, Unknown].map(
            (type) => new type("x"),
        ),
    ];
    const [{ room }, caught] = [new TestRoom(), []];
    const handle = await start(
        room,
        async (job) => {
            for (const [n, error] of thrown.entries())
                caught[n] = await job
                    .step(`step-${n}`, () => Promise.reject(error), { errors: [Listed] })
                    .catch((error) => error);
            await job.step("fallback", Date.now);
            if (job.tries > 1) throw caught.at(-1);
            failOnce(job);
        },
        { maxAttempts: 3 },
    );
    await assert.rejects(handle.result(), /list the error's class in `errors` of the step "step-8"/);
    const [declined, limited, late, aggregate, text, , listed, , unknown] = caught;
    assert.ok(declined !== thrown[0] && declined instanceof Declined && declined.cause instanceof TypeError);
    assert.deepEqual([declined.message, { ...declined }], ["no", { status: 402 }]);
    assert.deepEqual([limited instanceof RateLimited, limited.name, limited.retryAfterMs], [true, "RateLimited", 5]);
    assert.deepEqual([late instanceof DOMException, late.name, text], [true, "TimeoutError", "text"]);
    assert.ok(aggregate.errors[0] instanceof URIError && listed instanceof Listed && unknown instanceof StepFailed);
});

test("a changed handler finds its steps by name, and may not change their kinds", async () => {
    const [{ room }, calls] = [new TestRoom(), []];
    let names = ["a", "removed", "b"];
    const handle = await start(room, async (job) => {
        for (const name of names) await job.step(name, () => calls.push(name));
        for (const name of ["first", "second"]) await job.waitFor(name);
    });
    await inState(handle, "parked");
    names = ["b", "added", "a"];
    await handle.signal("first");
    await inState(handle, "parked");
    assert.deepEqual(calls, ["a", "removed", "b", "added"]);
    names = ["first"];
    await handle.signal("second");
    await assert.rejects(handle.result(), /"first" as signal, and the handler now uses it as work/);
});

test("a wait inside a step, or a value that does not fit its schema, fails the job at once", async () => {
    const [{ room }, tries] = [new TestRoom(), new Set()];
    const inside = await start(room, (job) => {
        tries.add(job.tries);
        return job.data === 1 ? job.step("a", () => job.sleep("b", 1)) : job.waitFor("n", { schema: z.number() });
    });
    const misfit = await room.queue("jobs").submit(2);
    await misfit.signal("n", "seven");
    await assert.rejects(inside.result(), /a step cannot sleep/);
    await assert.rejects(misfit.result(), JobFailed);
    assert.deepEqual([...tries], [1]);
    assert.throws(() => new Retry({ delayMs: NaN }), /delayMs/);
});

test("parents that fill all slots and await their own queue get an error, and their children a turn", async (t) => {
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const [fixture, warnings, errors] = [new TestRoom(), warningsOf(t), []];
    const queue = fixture.room.queue("jobs");
    const handler = async (job) => {
        if (job.data === "child") return "done";
        return fixture.room.job(await job.step("start", async () => (await queue.submit("child")).id)).result();
    };
    const parents = await Promise.all(range(2).map(() => queue.submit("parent")));
    void queue.work(handler, { concurrency: 2, onError: (error) => errors.push(error.name) });
    for (let turns = 0; errors.length === 0 && turns < 1000; turns++) {
        await new Promise(setImmediate);
        t.mock.timers.tick(100);
    }
    await fixture.advance(1999);
    assert.deepEqual([errors, (await parents[0].status()).state], [["Deadlock", "Deadlock"], "waiting"]);
    await fixture.advance(1);
    assert.deepEqual(await Promise.all(parents.map((parent) => parent.result())), ["done", "done"]);
    assert.match(warnings(), /job\.spawn/);
});

test("each attempt and each new step has a span with its error, and a child continues its parent's trace", async (t) => {
    const [storage, spans] = [new AsyncLocalStorage(), []];
    const startSpan = (name, _, outer = context.active()) => {
        const parent = trace.getSpan(outer);
        const span = { path: parent ? `${parent.path} > ${name}` : name, isRecording: () => true };
        for (const method of ["setAttribute", "setAttributes", "recordException"]) span[method] = () => {};
        span.setStatus = ({ code, message }) => (span.error = code === SpanStatusCode.ERROR && message);
        span.end = () => spans.push(span.error ? `${span.path}: ${span.error}` : span.path);
        return span;
    };
    const startActiveSpan = (name, work, span = startSpan(name)) =>
        context.with(trace.setSpan(context.active(), span), () => work(span));
    trace.setGlobalTracerProvider({ getTracer: () => ({ startSpan, startActiveSpan }) });
    context.setGlobalContextManager({
        active: () => storage.getStore() ?? ROOT_CONTEXT,
        with: (inner, work) => storage.run(inner, work),
        disable() {},
    });
    propagation.setGlobalPropagator({
        inject: (from, headers) => (headers.path = trace.getSpan(from)?.path ?? "request"),
        extract: (into, { path }) => trace.setSpan(into, { path }),
    });
    t.after(() => [trace, context, propagation].forEach((api) => api.disable()));

    const fixture = new TestRoom();
    await start(fixture.room, async (job) => {
        await job.step("pay", () => job.tries > 1 || Promise.reject(new Error("declined")));
        await (await job.spawn("child", "mails", 1)).result();
    });
    await fixture.settle();
    void fixture.room.queue("mails").work(() => {});
    await fixture.settle();
    assert.deepEqual(spans.sort(), [
        "request > process jobs",
        "request > process jobs",
        "request > process jobs > process mails",
        "request > process jobs > step pay",
        "request > process jobs > step pay: declined",
        "request > process jobs: declined",
    ]);
});

test("a prefix that is too long for ids with a slash gets one warning", async (t) => {
    const [client, warnings] = [connect("127.0.0.1:1"), warningsOf(t)];
    await client.close();
    for (const rooms of ["organisation-*", "organisation-*", "organisation*", "organisation-42/*"])
        client.queue("a", { rooms });
    signToken("ada", [], { rooms: "organisation-t*", apiKey: "ck_a_b" });
    await assert.rejects(client.rooms({ namePrefix: "organisation-r" }).next(), /closed/);
    assert.deepEqual(warnings().match(/(?<=prefix ")[^"]+/g), ["organisation-", "organisation-t", "organisation-r"]);
});
