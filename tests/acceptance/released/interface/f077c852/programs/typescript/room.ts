// Uses each part of a room.

import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { ConditionFailed, FileNotFound, LockLost, Reject, SqlConstraint, ToolFailed, connect } from "conclave-client";
import type { Handler, Room, Statement } from "conclave-client";
import { z } from "zod";

import { all, first } from "./support.js";

export async function state({ state }: Room): Promise<void> {
    for (const value of [null, "12", { a: [1] }, 2n ** 53n + 1n]) {
        await state.put("value", value);
        deepEqual(await state.get("value"), value);
    }
    await state.put("value", Uint8Array.of(255), { ttlMs: 3_600_000 });
    deepEqual([...(await state.get<Uint8Array>("value"))!], [255]);
    await rejects(state.put("value", 1, { ifAbsent: true }), ConditionFailed);
    equal(await state.delete("value"), true);
    equal(await state.entry("value"), undefined);
    equal(await state.add("count/a", 5), 5n);
    equal(await state.update<number>("count/b", (count = 0) => count + 1), 1);
    equal((await first(state.list("count/", { reverse: true, limit: 1 }))).key, "count/b");
    deepEqual(Object.fromEntries(await first(state.watch("count/"))), { "count/a": 5, "count/b": 1 });
    equal(await state.deletePrefix("count/"), 2);
}

export async function commits(room: Room): Promise<void> {
    const book = () =>
        room.commit((tx) => {
            tx.state.add("bookings");
            tx.state.put("seat", "ada", { ifAbsent: true });
            tx.messages.post("booked");
        });
    await book();
    await rejects(book(), ConditionFailed);
    equal(await room.state.get("bookings"), 1);
}

export async function locks(room: Room): Promise<void> {
    await room.lock("report", (fence) => room.state.put("report", "draft", { fence }), { ttlMs: 120_000 });
    const late = room.lock("report", async (fence) => {
        ok(fence.token > 0n && !fence.signal.aborted);
        await room.state.delete("locks/report");
        await room.state.put("report", "late", { fence });
    });
    await rejects(late, LockLost);
    equal(await room.state.get("report"), "draft");
}

export async function queues(room: Room): Promise<void> {
    const queue = room.queue<string>("letters");
    equal((await queue.configure({ maxAttempts: 3, leaseMs: 60_000 })).settings?.maxAttempts, 3);
    equal(await queue.send("a", { messageId: "once", priority: 3 }), 1n);
    await queue.sendMany(["b", "c"], { delayMs: 3_600_000 });
    equal((await first(queue.items("delayed"))).data, "b");
    equal(await queue.purge(), 3);
    await queue.delete();
    equal(await queue.describe(), undefined);
}

export async function workers(room: Room): Promise<void> {
    const stop = new AbortController();
    const bill: Handler<{ cents: number }> = (job, tx) => {
        tx.state.add("revenue", job.data.cents);
        if (job.data.cents < 0) throw new Reject("negative");
        if (job.attempt === 1) throw new Error("busy");
        tx.queue("emails").send(job.headers.shop);
        stop.abort();
    };
    const orders = room.queue("orders", z.object({ cents: z.number() }));
    await orders.configure({ backoffMs: 10 });
    await orders.sendMany([{ cents: -1 }, { cents: 250 }], { headers: { shop: "north" } });
    const errors: unknown[] = [];
    await orders.work(bill, { concurrency: 1, signal: stop.signal, onError: (error) => errors.push(error) });
    ok(errors.some((error) => error instanceof Error && error.message === "busy"));
    equal(await room.state.get("revenue"), 250);
    equal((await first(room.queue("emails").items())).data, "north");
    deepEqual((await first(room.queue("orders.dead").items())).data, { cents: -1 });
}

export async function messages({ messages }: Room): Promise<void> {
    const after: bigint = await messages.post("first");
    await messages.post({ text: "second" }, { type: "chat" });
    const message = await first(messages.follow({ after }));
    deepEqual([message.data, message.type], [{ text: "second" }, "chat"]);
    equal((await messages.last(2))[0].data, "first");
}

export async function presence({ presence, messages, name: roomName }: Room): Promise<void> {
    const { name } = await presence.join({ attributes: { colour: "red" } });
    equal((await first(presence.list())).attributes.colour, "red");
    const heard = first(messages.listen());
    const client = connect();
    const sender = await client.room(roomName);
    // An ephemeral message is lost until the listener has started.
    do await sender.messages.send("psst", { to: [name] });
    while (!(await Promise.race([heard, setTimeout(100)])));
    equal((await heard).data, "psst");
    await client.close();
    await presence.leave();
    await first(presence.watch(), (people) => people.length === 0);
}

export async function documents(room: Room): Promise<void> {
    const notes = await room.document("notes");
    notes.doc.getText("text").insert(0, "hello");
    notes.awareness.setLocalState({ cursor: 5 });
    await notes.saved();
    await notes.close();
    const copy = await room.document("notes", { create: false });
    equal(copy.doc.getText("text").toString(), "hello");
    await copy.delete();
    deepEqual(await all(room.documents()), []);
}

export async function files(room: Room): Promise<void> {
    const text = "0123456789".repeat(28_000);
    const { revision, etag } = await room.files.write("digits.txt", new Blob([text]));
    await room.files.move("digits.txt", "reports/digits.txt");
    equal(Buffer.concat(await all(room.files.stream("reports/digits.txt"))).toString(), text);
    equal(new TextDecoder().decode(await room.files.read("reports/digits.txt", { offset: 2, length: 3 })), "234");
    equal((await first(room.files.list("reports/"))).sizeBytes, 280_000n);
    equal((await first(room.files.watch("", { after: revision }))).kind, "moved");
    equal(await room.files.delete("reports/digits.txt", { ifEtag: etag }), true);
    await rejects(room.files.text("digits.txt"), FileNotFound);
    const staged = await room.files.stage("staged.txt", "staged");
    equal(await room.files.stat("staged.txt"), undefined);
    await room.commit((tx) => tx.files.finish(staged));
    equal(await (await fetch(await room.files.url("staged.txt"))).text(), "staged");
}

export async function databases(room: Room): Promise<void> {
    const bank = await room.database("bank", { create: true });
    await bank.execute("CREATE TABLE account (name TEXT, cents INTEGER CHECK (cents >= 0))");
    const result = await bank.execute("INSERT INTO account VALUES (?, 500)", ["ada"]);
    deepEqual([result.changes, result.lastInsertRowid], [1, 1]);
    const sql = "UPDATE account SET cents = cents - :cents";
    const withdrawal: Statement = { sql, parameters: { cents: 200 }, expectedChanges: 1 };
    await bank.transaction([withdrawal]);
    await rejects(bank.transaction([withdrawal, withdrawal]), SqlConstraint);
    deepEqual(await all(bank.query<{ cents: number }>("SELECT cents FROM account")), [{ cents: 300 }]);
    equal((await first(room.databases())).name, (await bank.describe()).name);
    await bank.delete();
}

export async function tables({ tables, name }: Room): Promise<void> {
    const sale = { cents: 250, tags: ["tea"], at: new Date(1e12) };
    equal(await tables.insert("sales", [sale]), 1);
    deepEqual(await all(tables.query("SELECT * FROM sales WHERE cents > $least", { least: 1 })), [sale]);
    equal(await tables.execute("DELETE FROM sales WHERE cents = $1", [250]), 1);
    equal((await first(tables.list())).name, `rooms/${name}/tables/sales`);
}

export async function tools({ tools }: Room): Promise<void> {
    const offer = await tools.offer("math", {
        add: ({ a, b }: { a: number; b: number }) => a + b,
        fail: () => Promise.reject(new Error("no luck")),
        async *count(to: number) {
            for (let n = 1; n <= to; n++) yield n;
        },
    });
    equal(await tools.call("math", "add", { a: 2, b: 40 }), 42);
    deepEqual(await all(tools.stream("math", "count", 2)), [1, 2]);
    await rejects(tools.call("math", "fail"), ToolFailed);
    equal((await first(tools.list())).name, "math");
    await offer.withdraw();
}
