import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { describe, test } from "node:test";
import { ROOT_CONTEXT, context, propagation } from "@opentelemetry/api";
import { connect } from "conclave-client";
import { startCluster } from "conclave-client/testing";

import { checks, runCheck } from "./checks.mjs";
import { newName, next } from "./checks/support.mjs";
import { rig } from "./rig.mjs";

describe("in Node", { concurrency: 4 }, () => {
    for (const name of Object.keys(checks)) {
        test(name, { timeout: 90_000 }, () => runCheck(name, async (action, ...values) => rig[action](...values)));
    }
});

test("a job runs in the trace of its sender", async (t) => {
    const [storage, key] = [new AsyncLocalStorage(), Symbol("traceparent")];
    const active = () => storage.getStore() ?? ROOT_CONTEXT;
    context.setGlobalContextManager({ active, with: (inner, work) => storage.run(inner, work) });
    propagation.setGlobalPropagator({
        inject: (from, headers) => from.getValue(key) && (headers.traceparent = from.getValue(key)),
        extract: (into, headers) => into.setValue(key, headers.traceparent),
    });
    const traceparent = `00-${"1".repeat(32)}-${"2".repeat(16)}-01`;
    const client = connect();
    t.after(() => client.close());
    const room = await client.room(newName(), { create: true });
    void room.queue("jobs").work((_, tx) => tx.messages.post("done"));
    await context.with(ROOT_CONTEXT.setValue(key, traceparent), () => room.queue("jobs").send(1));
    assert.equal((await next(room.messages.follow())).headers.traceparent, traceparent);
});

test("the fixture names the remedy for a missing binary", async () => {
    await assert.rejects(startCluster({ binary: "./absent" }), /CONCLAVE_BIN/);
});
