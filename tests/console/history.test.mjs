// HistoryService and its commands, through a gateway and without a browser.

import { api, assert, cluster, library, project, test, until } from "./rig.mjs";

const { Topic, QueueWrite_Kind: Write } = api;
const past = await project("history");
const [ada, guest] = await Promise.all([
    past.person("Ada"),
    past.person("Guest", {
        scopes: ["state.read=open/*", "sync.read=open/*", "files.read=open/*", "queues.list", "queues.read=open"],
    }),
]);
const { raw } = ada;
const text = (bytes) => bytes && Buffer.from(bytes).toString();
const ms = ({ seconds, nanos }) => Number(seconds) * 1000 + nanos / 1e6;
const total = (counts) => counts.reduce((sum, count) => sum + count, 0);
const kinds = (list) => list.map(({ kind }) => kind.case);
const refused = (call, reason, field) =>
    assert.rejects(call, (error) => error.reason === reason && (!field || error.metadata.field === field));

async function pagesOf(method, request) {
    const pages = [];
    for await (const page of library.pages(method, request)) pages.push(page);
    return pages;
}

/** Creates a room. The builders return writes, for `write` and `commit`. */
async function createRoom(name) {
    const parent = `rooms/${name}`;
    await raw.createRoom({ name: parent });
    const of = (method, value) => ({ case: method, value });
    return {
        parent,
        put: (key, value) => of("putEntry", { name: `${parent}/state/${key}`, value: Buffer.from(value) }),
        remove: (key) => of("deleteEntry", { name: `${parent}/state/${key}` }),
        send: (queue, requestId) =>
            of("sendItems", { parent: `${parent}/queues/${queue}`, items: [{ body: Buffer.from("job") }], requestId }),
        post: (body) => of("postMessage", { parent, message: { type: "chat", body: Buffer.from(body) } }),
        file: (path) => of("putFile", { name: `${parent}/files/${path}`, data: Buffer.from("data") }),
        edit: (path, insert) => of("editText", { name: `${parent}/documents/${path}`, root: "t", edits: [{ insert }] }),
        commit: (...writes) => raw.commit({ parent, writes: writes.map((kind) => ({ kind })) }),
        events: async (request, who = ada) =>
            (await pagesOf(who.raw.listEvents, { parent, ...request })).flatMap((page) => page.events),
    };
}

async function write(...writes) {
    let revision;
    for (const { case: method, value } of writes) ({ revision } = await raw[method](value));
    return revision;
}

const shop = await createRoom("shop");
const jobs = `${shop.parent}/queues/jobs`;
await write(
    shop.put("Status", "paid"),
    shop.send("jobs", "once"),
    shop.send("jobs", "once"),
    shop.edit("notes", "a"),
    shop.file("a.txt"),
);
const [delivery] = (await raw.receiveItems({ parent: jobs })).deliveries;
const ack = { case: "ackDeliveries", value: { parent: jobs, deliveries: [delivery.id] } };
const committed = await shop.commit(ack, shop.put("Status", "invoiced"), shop.send("mails"));
await assert.rejects(shop.commit(shop.send("mails"), ack));
await write(shop.post("hello"), shop.remove("Status"));
const all = await shop.events();

test("events come newest first, with old values, and without retried or refused writes", () => {
    assert.deepEqual(kinds(all), [
        "entryChange",
        "message",
        "queueWrite",
        "entryChange",
        "queueWrite",
        "fileChange",
        "documentUpdate",
        "documentChange",
        "queueWrite",
        "entryChange",
    ]);
    const changes = all.filter(({ kind }) => kind.case === "entryChange").map(({ kind }) => kind.value);
    assert.deepEqual(
        changes.map(({ previousValue, value, created }) => [text(previousValue?.head), text(value?.head), created]),
        [
            ["invoiced", undefined, false],
            ["paid", "invoiced", false],
            [undefined, "paid", true],
        ],
    );
    const { kind, queue, firstItem, attempt } = all[4].kind.value;
    assert.deepEqual(
        [kind, queue, firstItem, attempt, all[4].participant],
        [Write.ACKED, "jobs", delivery.id.item, 1, "Ada"],
    );
    assert.deepEqual(
        all.filter((event) => event.commitRevision === committed.revision),
        all.slice(2, 5),
    );
});

test("pages and searches keep commits whole, and filters select by time, revision and name", async () => {
    const pages = await pagesOf(raw.listEvents, { parent: shop.parent, pageSize: 1 });
    assert.deepEqual(
        pages.map(({ events }) => events.length),
        [1, 1, 3, 1, 1, 1, 1, 1],
    );
    assert.deepEqual(
        pages.flatMap(({ events }) => events),
        all,
    );
    assert.deepEqual(await shop.events({ search: "MAIL" }), all.slice(2, 5));
    assert.deepEqual(
        await shop.events({ maxRevision: all[4].revision, afterRevision: all[6].revision }),
        all.slice(2, 6),
    );
    assert.deepEqual(await shop.events({ subject: "Status" }), [all[0], all[3], all[9]]);
    assert.deepEqual(await shop.events({ topics: [Topic.MESSAGES], participant: "Ada" }), [all[1]]);
    assert.deepEqual(await shop.events({ participant: "Ad" }), []);
    assert.deepEqual(await shop.events({ afterRevision: 2n ** 64n - 1n, maxRevision: 2n ** 64n - 1n }), []);
    for (const { time } of all) {
        assert.deepEqual(
            await shop.events({ endTime: time }),
            all.filter((event) => ms(event.time) < ms(time)),
        );
        assert.deepEqual(
            await shop.events({ startTime: time }),
            all.filter((event) => ms(event.time) >= ms(time)),
        );
    }
    const { series } = await raw.countEvents({ parent: shop.parent });
    assert.deepEqual(
        series.map(({ counts }) => total(counts)),
        [2, 3, 3, 1, 1],
    );
    assert.ok(series.every(({ keptAfterTime }) => !keptAfterTime));
});

test("a restricted caller can neither list, count nor search for what it may not read", async () => {
    const { parent, commit, put, send, post, file, edit, events } = await createRoom("guarded");
    await commit(
        put("open/a", "1"),
        put("secret", "1"),
        send("open"),
        send("secret"),
        post("secret"),
        file("secret.txt"),
    );
    const atRevision = await write(edit("secret", "a"), edit("open/notes", "a"));
    await raw.renameDocument({ name: `${parent}/documents/open/notes`, newName: `${parent}/documents/secret2` });
    await raw.moveFile({ name: `${parent}/files/secret.txt`, newPath: "open/b" });
    assert.deepEqual(kinds(await events({}, guest)), [
        "fileChange",
        "documentChange",
        "documentChange",
        "queueWrite",
        "entryChange",
    ]);
    assert.doesNotMatch(JSON.stringify(await guest.http("GET", `/v1/${parent}/events`)), /secret/);
    assert.deepEqual(await events({ search: "secret" }, guest), []);
    assert.deepEqual(
        (await guest.raw.countEvents({ parent })).series.map(({ counts }) => total(counts)),
        [2, 1, 1, 1],
    );
    await refused(events({ topics: [Topic.MESSAGES] }, guest), "SCOPE_MISSING");
    await refused(guest.raw.listPastEntries({ parent, atRevision }), "SCOPE_MISSING");
    await refused(guest.raw.describePastDocument({ name: `${parent}/documents/secret`, atRevision }), "SCOPE_MISSING");
    const { entries } = await guest.raw.listPastEntries({
        parent,
        atRevision,
        prefix: "open/",
        startKey: "a",
        pageToken: "a",
    });
    assert.deepEqual(
        entries.map(({ key }) => key),
        ["open/a"],
    );
});

test("the state at each revision is the state that was read then, or its key is reported as unknown", async () => {
    const { parent, commit, put, remove } = await createRoom("model");
    let seed = 7;
    const random = (below) => (seed = (seed * 48_271) % 2_147_483_647) % below;
    const change = () =>
        random(3) ? put(`k${random(9)}`, `${seed}`.repeat(1 + random(2) * 80)) : remove(`k${random(9)}`);
    const states = [];
    for (let round = 0; round < 10; round++) {
        await commit(change(), change(), change(), change());
        states.push(await raw.listEntries({ parent }));
    }
    const compare = async ({ revision, entries }) => {
        const pages = await pagesOf(raw.listPastEntries, { parent, atRevision: revision, pageSize: 1 + random(5) });
        const unknown = pages.flatMap((page) => page.unknownKeys);
        const known = pages.flatMap((page) => page.entries);
        assert.deepEqual(
            known,
            entries.filter(({ key }) => !unknown.includes(key)),
        );
        assert.equal(known.length + unknown.length, entries.length);
        return unknown.length;
    };
    assert.equal(total(await Promise.all(states.map(compare))), 0);
    await raw.updateStateLimits({ parent, limits: { maxChanges: 16n } });
    assert.ok(total(await Promise.all(states.slice(5).map(compare))) > 0);
    await refused(compare(states[0]), "REVISION_TOO_OLD", "at_revision");
    assert.ok((await raw.countEvents({ parent, topics: [Topic.STATE] })).series[0].keptAfterTime);
});

test("a large value is an excerpt in the list, and whole at its revision", async () => {
    const { parent, put, events } = await createRoom("large");
    const large = "x".repeat(256 << 10);
    const atRevision = await write(put("a", large));
    await write(put("a", "small"));
    const { head, sizeBytes } = (await events())[0].kind.value.previousValue;
    assert.deepEqual([head.length, Number(sizeBytes)], [512, large.length]);
    assert.equal(text((await raw.listPastEntries({ parent, atRevision, key: "a" })).entries[0].value), large);
});

test("a page ends after 10,000 examined events, although none matched", async () => {
    const { parent, commit, post, put } = await createRoom("long");
    await write(put("needle", "1"));
    await Promise.all(Array.from({ length: 80 }, () => commit(...Array.from({ length: 128 }, () => post("hay")))));
    const pages = await pagesOf(raw.listEvents, { parent, search: "needle" });
    assert.deepEqual(
        pages.map(({ events }) => events.length),
        [0, 1],
    );
});

test("a document is exact until it is compacted, and then has its nearest version", async () => {
    const { parent, edit, put } = await createRoom("texts");
    const name = `${parent}/documents/notes`;
    const at = (atRevision) => raw.describePastDocument({ name, atRevision });
    const before = await write(put("a", "1"));
    const first = await write(edit("notes", "a"));
    const { version } = await raw.createDocumentVersion({ name });
    const second = await write(edit("notes", "b"));
    await write(edit("notes", "c"));
    assert.deepEqual(JSON.parse((await at(second)).json), { t: "ab" });
    assert.deepEqual(JSON.parse(await ada.sh(`conclave room history document texts notes --at ${first}`)), { t: "a" });
    await refused(at(before), "DOCUMENT_NOT_FOUND");
    await write(edit("notes", "x".repeat(100_000)));
    await until(async () => (await at(second)).version?.version === version);
    assert.deepEqual(JSON.parse((await at(second)).json), { t: "a" });
    await refused(at(first), "VERSION_NOT_FOUND");
});

test("bad input names its field", async () => {
    for (const [method, request, reason, field] of [
        ["listEvents", { pageToken: "7" }, "FIELD_INVALID", "page_token"],
        ["listEvents", { pageSize: 1001 }, "FIELD_INVALID", "page_size"],
        ["listEvents", { topics: [99] }, "FIELD_INVALID", "topics"],
        ["listEvents", { endTime: { nanos: -1 } }, "FIELD_INVALID", "end_time"],
        ["listEvents", { search: "x".repeat(513) }, "TOO_LARGE", "search"],
        ["countEvents", { step: {} }, "FIELD_INVALID", "step"],
        ["countEvents", { stepCount: 1001 }, "FIELD_INVALID", "step_count"],
        ["listPastEntries", {}, "FIELD_INVALID", "at_revision"],
        ["listPastEntries", { atRevision: 2n ** 63n }, "CURSOR_AHEAD", "at_revision"],
    ]) {
        await refused(raw[method]({ parent: shop.parent, ...request }), reason, field);
    }
});

test("a new leader lists the same events, also the writes to queues", async () => {
    await (await cluster.leaderOf("shop", past.name)).kill();
    assert.deepEqual(await shop.events(), all);
    assert.match(
        await ada.sh("conclave room history events shop --topic state"),
        /Ada +entry_written +Status +paid -> invoiced/,
    );
    assert.match(await ada.sh(`conclave room history state shop --at ${all[5].revision}`), /Status +paid/);
});
