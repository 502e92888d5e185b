import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { execFile, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { ROOT_CONTEXT, context, propagation } from "@opentelemetry/api";
import { ConclaveError, DeletionLocked, Reject, RoomExists, RoomNotFound, connect } from "conclave-client";
import { RoomProvider } from "conclave-client/react";
import { startCluster } from "conclave-client/testing";
import { createElement } from "react";
import { renderToString } from "react-dom/server";

import "./bundles.mjs";
import { checks, runCheck } from "./checks.mjs";
import { all, newName, next, until } from "./checks/support.mjs";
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

test("a string is the address, whatever the environment says", () => {
    assert.throws(() => connect("not an address"), /address/);
});

test("objects may hold bigints, and are no content for a file", async (t) => {
    const client = connect(process.env.CONCLAVE_ADDRESS);
    t.after(() => client.close());
    const room = await client.room(newName(), { create: true });
    await room.state.put("o", { n: await room.state.add("n") });
    assert.deepEqual(await room.state.get("o"), { n: 1 });
    await room.state.put("o", { n: 2n ** 53n + 1n });
    assert.deepEqual(await room.state.get("o"), { n: 2n ** 53n + 1n });
    await assert.rejects(room.files.write("o", { a: 1 }), /use JSON.stringify/);
});

test("TLS needs the cluster's CA", async (t) => {
    const words = ["dev", "--tls", "--hosts=1", "--shards=1", "--listen=127.0.0.1:0"];
    const dev = spawn(process.env.CONCLAVE_BIN, words, { env: {}, stdio: ["ignore", "pipe", "inherit"] });
    t.after(() => dev.kill("SIGKILL"));
    let greeting = "";
    dev.stdout.on("data", (text) => (greeting += text));
    await until(() => greeting.includes("export "));
    const [address, token, ca] = ["address", "token", "ca"].map((name) => greeting.match(`  ${name} +(\\S+)`)[1]);
    const clients = [{}, { ca: readFileSync(ca, "utf8") }].map((tls) => connect({ address, token, tls }));
    t.after(() => Promise.all(clients.map((client) => client.close())));
    await assert.rejects(clients[0].room("secure"), /CONCLAVE_TLS_CA/);
    assert.ok(await (await clients[1].room("secure", { create: true })).queue("jobs").send(1));
});

test("a project is locked, deleted, restored and purged", { timeout: 180_000 }, async (t) => {
    const words = ["dev", "--ephemeral", "--hosts=1", "--shards=1", "--listen=127.0.0.1:0"];
    const dev = spawn(process.env.CONCLAVE_BIN, words, { env: {}, stdio: ["ignore", "pipe", "inherit"] });
    t.after(() => dev.kill());
    let greeting = "";
    dev.stdout.on("data", (text) => (greeting += text));
    await until(() => /#token=\S+\n/.test(greeting));
    const [, address, token] = /(http\S+)\/console\/\S*#token=(\S+)/.exec(greeting);
    const client = connect({ address, token });
    t.after(() => client.close());
    const { projects, raw } = client;
    await until(() => projects.deleted().catch(() => false));
    await raw.createProject({ name: "projects/shop" });

    await projects.lockDeletion("shop");
    await assert.rejects(projects.delete("shop"), DeletionLocked);
    await projects.unlockDeletion("shop");
    const { id } = await projects.delete("shop");
    assert.deepEqual(await all(await projects.deleted(), "id"), [id]);
    await projects.restore("shop", { id, withKeys: true });
    assert.equal((await raw.getProject({ name: "projects/shop" })).project.restoring, false);
    await projects.delete("projects/shop");
    await projects.purge("shop");
    await until(async () => (await projects.deleted()).length === 0);
});

test("the fixture names the remedy for a missing binary", async () => {
    await assert.rejects(startCluster({ binary: "./absent" }), /CONCLAVE_BIN/);
});

test("a CommonJS program loads every entry, and its own listener for SIGTERM stays in charge", async () => {
    const program = `
        for (const entry of ["ai", "api", "react", "testing"]) require("conclave-client/" + entry);
        const client = require("conclave-client").connect();
        process.once("SIGTERM", () => client.close());
        client.room("${newName()}", { create: true }).then(async (room) => {
            await room.document("notes");
            await room.queue("jobs").send(1);
            await room.queue("jobs").work(() => process.kill(process.pid));
            console.log(require.resolve("conclave-client"));
        });`;
    const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=commonjs", "-e", program]);
    assert.match(stdout, /cjs.node\.js/);
});

test("the manifest for git URLs describes the same package", () => {
    const [root, own] = ["../root.json", "node_modules/conclave-client/package.json"].map((path) =>
        JSON.parse(readFileSync(path, "utf8").replaceAll("./clients/typescript/", "./")),
    );
    for (const field of Object.keys(root))
        if (!["description", "files", "scripts"].includes(field)) assert.deepEqual(root[field], own[field]);
});

test("on a server, the provider renders its fallback and fetches no token", () => {
    const client = connect({ address: "/conclave", roomToken: assert.fail });
    assert.equal(renderToString(createElement(RoomProvider, { client, name: "A", fallback: "wait" }, "ready")), "wait");
});

test("rooms that are never closed do not fill nginx, and all go on working", async (t) => {
    const [client, name] = [connect(process.env.NGINX_HTTP), newName()];
    t.after(() => client.close());
    const [idle, joined] = [await client.room(name, { create: true }), await client.room(name)];
    await idle.state.add("visits");
    await joined.tools.offer("kit", { one: () => 1 });
    for (let request = 0; request < 270; request++) await client.room(name);
    assert.deepEqual(
        [idle.status, await idle.state.add("visits"), await idle.tools.call("kit", "one")],
        ["connected", 2n, 1],
    );
});

test("errors of another copy of the library have their classes", () => {
    const copy = createRequire(import.meta.url)("conclave-client");
    const kinds = [RoomNotFound, ConclaveError, RoomExists, Reject, class extends RoomNotFound {}];
    assert.deepEqual(
        kinds.map((kind) => new copy.RoomNotFound("") instanceof kind),
        [true, true, false, false, false],
    );
    assert.ok(new copy.Reject() instanceof Reject);
});
