// Tests that concurrent calls share requests, and that each keeps its own outcome. node.test.mjs runs them.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { after, describe, test } from "node:test";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { propagation } from "@opentelemetry/api";
import { connect, signToken } from "conclave-client";
import { CallBundleResponseSchema as Response } from "conclave-client/api";

import { gate, newName, range } from "./checks/support.mjs";
import { failure, proxied } from "./proxy.mjs";

const direct = connect();
const never = () => new Promise(() => {});
const newRoom = async () => (await direct.raw.createRoom({ name: `rooms/${newName()}` })).room.name;
const add = (raw, room, key, signal) => raw.addToEntry({ name: `${room}/state/${key}`, delta: 1n }, { signal });
const outcome = (call) =>
    call.then(
        ({ sum }) => Number(sum),
        ({ name }) => name,
    );
const sizes = (proxy) => proxy.sent("CallBundle").map(({ calls }) => calls.length);

/** Starts the calls of one bundle, after the first call, which goes alone. Each adds 1 to its own entry. */
const adds = (raw, room, count, signals = []) =>
    ["alone", ...range(count)].map((key) => outcome(add(raw, room, key, signals[key])));

/** Returns a plan that passes the answers of a bundle's first calls, and the others if `then` gives true. */
const firstAnswers = (count, then) =>
    async function* (responses) {
        const answers = (await Array.fromAsync(responses)).flatMap((bytes) => fromBinary(Response, bytes).answers);
        answers.sort((one, other) => one.callIndex - other.callIndex);
        yield toBinary(Response, create(Response, { answers: answers.slice(0, count) }));
        if (await then()) yield toBinary(Response, create(Response, { answers: answers.slice(count) }));
    };

function expired(token) {
    const [head, claims] = token.split(".");
    const old = Buffer.from(JSON.stringify({ ...JSON.parse(Buffer.from(claims, "base64url")), iat: 1, exp: 2 }));
    const signed = `${head}.${old.toString("base64url")}`;
    const [, , secret] = process.env.CONCLAVE_API_KEY.split("_");
    return `${signed}.${createHmac("sha256", secret).update(signed).digest("base64url")}`;
}

function overProtocol(protocol) {
    test("concurrent puts over many rooms take few requests, and all arrive", async (t) => {
        const [rooms, { raw, proxy }] = [await Promise.all(range(10).map(newRoom)), await proxied(t, protocol)];
        const names = range(200).map((number) => `${rooms[number % 10]}/state/${number}`);
        await Promise.all(names.map((name, number) => raw.putEntry({ name, value: Uint8Array.of(number) })));
        assert.deepEqual([proxy.sent("PutEntry").length, sizes(proxy).sort()], [1, [64, 64, 64, 7]]);
        const found = await Promise.all(names.map((name) => raw.getEntry({ name })));
        assert.deepEqual(
            found.map(({ entry }) => entry.value[0]),
            range(200),
        );
    });

    test("a failing, a slow and a cancelled call affect no other", async (t) => {
        const [room, { raw, proxy }] = [await newRoom(), await proxied(t, protocol, { retryForMs: 0 })];
        await direct.raw.putEntry({ name: `${room}/state/0`, value: Buffer.from("no number") });
        const [refusal, released, stop] = [await outcome(add(direct.raw, room, 0)), gate(), new AbortController()];
        proxy.plans.set(
            "CallBundle",
            firstAnswers(2, () => released),
        );
        const calls = adds(raw, room, 4, { 2: stop.signal });
        assert.deepEqual(await Promise.all(calls.slice(0, 3)), [1, String(refusal), 1]);
        stop.abort();
        assert.equal(await calls[3], "AbortError");
        released.open(true);
        assert.equal(await calls[4], 1);
    });

    for (const [how, name] of [
        ["abort", "AbortError"],
        ["close", "Closed"],
        ["timeout", "OutcomeUnknown"],
    ]) {
        test(`after ${how}, the calls and their stream end`, async (t) => {
            const [room, { client, raw, proxy }] = [await newRoom(), await proxied(t, protocol, { retryForMs: 0 })];
            const stop = new AbortController();
            proxy.plans.set("CallBundle", firstAnswers(1, never));
            const timers = t.mock.method(globalThis, "setTimeout");
            const calls = adds(raw, room, 3, { 1: stop.signal, 2: stop.signal });
            assert.deepEqual(await Promise.all(calls.slice(0, 2)), [1, 1]);
            if (how === "abort") stop.abort();
            if (how === "close") await client.close();
            if (how === "timeout")
                for (const {
                    arguments: [fire, ms],
                } of timers.mock.calls)
                    if (ms === 12_000) fire();
            assert.deepEqual(await Promise.all(calls.slice(2)), [name, name]);
            await proxy.requests.find(({ method }) => method === "CallBundle").closed;
        });
    }

    test("a stream that breaks between two answers leaves only the unanswered calls in doubt", async (t) => {
        for (const end of [undefined, new Error("reset"), failure("UNAVAILABLE", "DRAINING")]) {
            for (const [retryForMs, unanswered] of [
                [0, "OutcomeUnknown"],
                [60_000, 1],
            ]) {
                const [room, { raw, proxy }] = [await newRoom(), await proxied(t, protocol, { retryForMs })];
                proxy.plans.set(
                    "CallBundle",
                    firstAnswers(2, () => calls[2].then(() => end && Promise.reject(end))),
                );
                const calls = adds(raw, room, 4);
                assert.deepEqual(await Promise.all(calls), [1, 1, 1, unanswered, unanswered]);
                assert.deepEqual(await Promise.all(adds(direct.raw, room, 4)), [2, 2, 2, 2, 2]);
            }
        }
    });

    test("the calls of a refused bundle go alone, and a lasting refusal pauses bundles", async (t) => {
        for (const [bundles, ...status] of [
            [1, "UNIMPLEMENTED"],
            [1, "FAILED_PRECONDITION", "NOT_YET_AVAILABLE"],
            [1, "PERMISSION_DENIED", "SCOPE_MISSING"],
            [2, "RESOURCE_EXHAUSTED", "OVERLOADED"],
        ]) {
            const [room, { raw, proxy }] = [await newRoom(), await proxied(t, protocol, { retryForMs: 0 })];
            proxy.plans.set("CallBundle", () => [Promise.reject(failure(...status))]);
            assert.deepEqual(await Promise.all(adds(raw, room, 3)), [1, 1, 1, 1]);
            assert.deepEqual(await Promise.all(adds(raw, room, 3)), [2, 2, 2, 2]);
            assert.equal(sizes(proxy).length, bundles);
        }
    });

    test("an expired token is renewed once for all calls", async (t) => {
        const [room, tokens, apiKey] = [await newRoom(), [], process.env.CONCLAVE_API_KEY];
        const token = () =>
            (tokens[tokens.length] = signToken(`ada-${tokens.length}`, ["admin"], { rooms: "*", apiKey }));
        const { raw, proxy } = await proxied(t, protocol, { token });
        proxy.swapped.set(`Bearer ${tokens[0]}`, `Bearer ${expired(tokens[0])}`);
        assert.deepEqual(await Promise.all(adds(raw, room, 20)), Array(21).fill(1));
        assert.deepEqual([tokens.length, sizes(proxy)[0]], [2, 20]);
    });
}

describe("bundles", { timeout: 120_000 }, () => {
    after(() => direct.close());
    describe("over gRPC", () => overProtocol("grpc"));
    describe("over gRPC-Web", () => overProtocol("web"));

    test("lone, large and waiting calls go alone, and traces stay apart", async (t) => {
        const [room, { raw, proxy }] = [await newRoom(), await proxied(t, "grpc")];
        await add(raw, room, "a");
        await Promise.all([
            ...adds(raw, room, 2),
            raw.putEntry({ name: `${room}/state/b`, value: new Uint8Array(4096) }),
            raw.getEntry({ name: `${room}/state/a`, forUpdate: true }),
        ]);
        assert.deepEqual(sizes(proxy), [2]);
        proxy.requests.length = 0;
        const traces = [..."01123"];
        t.mock.method(propagation, "inject", (_, headers) => (headers.traceparent = traces.shift()));
        await Promise.all(range(5).map(() => raw.getRoom({ name: room })));
        const seen = proxy.requests.map(({ method, headers }) => `${headers.traceparent} ${method}`);
        assert.deepEqual(seen.sort(), ["0 GetRoom", "1 CallBundle", "2 GetRoom", "3 GetRoom"]);
    });

    test("a pool's plain ack has no id, and is repeated when its outcome is unknown", async (t) => {
        const [room, { client, proxy }] = [await direct.room(newName(), { create: true }), await proxied(t, "grpc")];
        await room.queue("jobs").send(1);
        const lose = (responses) =>
            Array.fromAsync(responses).then(() => Promise.reject(failure("UNAVAILABLE", "OUTCOME_UNKNOWN")));
        proxy.plans.set("AckDeliveries", (responses) => [lose(responses)]);
        const [stop, onError] = [new AbortController(), t.mock.fn()];
        await client.queue("jobs", { rooms: room.name }).work(() => stop.abort(), { signal: stop.signal, onError });
        assert.deepEqual(
            proxy.sent("AckDeliveries").map(({ requestId }) => requestId),
            ["", ""],
        );
        assert.deepEqual([(await room.queue("jobs").describe()).size, onError.mock.callCount()], [0n, 0]);
    });

    test("the timeout of a job's wait is not that of its call", async (t) => {
        const [room, timers] = [await newRoom(), t.mock.method(globalThis, "setTimeout")];
        const wait = { name: `${room}/jobs/absent-1`, attempt: 1, step: "a", timeout: { seconds: 30n * 86_400n } };
        await assert.rejects(direct.raw.beginJobWait(wait), /NotFound/);
        assert.ok(timers.mock.calls.every(({ arguments: [, ms] }) => ms <= 60_000));
    });
});
