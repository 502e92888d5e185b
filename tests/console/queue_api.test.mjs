// The calls behind the screens of queues and rooms, without a browser.

import { fail, range, reject, send } from "./queues/fill.mjs";
import { api, assert, library, project, test, until } from "./rig.mjs";

const owner = await project("queue-api");
const { raw } = owner;
const room = await owner.room("lab");
const queue = (name) => `rooms/lab/queues/${name}`;
const bodiesOf = (pages) =>
    pages.flatMap(({ items }) => items.map(({ content }) => Buffer.from(content.body).toString()));
const search = async (name, request) => bodiesOf(await all(raw.searchItems, { parent: queue(name), ...request }));
const redrive = async (name, request) =>
    (await all(raw.redriveItems, { parent: queue(name), ...request })).map(({ movedCount }) => Number(movedCount));

async function all(method, request) {
    const pages = [];
    for await (const page of library.pages(method, request)) pages.push(page);
    return pages;
}

test("a search examines a bounded part in each call, and misses nothing", async () => {
    await raw.createQueue({ name: queue("long") });
    await raw.getQueueSeries({ name: queue("long") });
    await send(
        raw,
        queue("long"),
        range(5100, (index) => (index === 4999 || index === 5000 ? `CAFÉ ${index}` : "tea")),
    );
    await send(raw, queue("long"), ["later"], { headers: { shop: "café" }, delay: { seconds: 600n } });
    const pages = await all(raw.searchItems, { parent: queue("long"), text: "café" });
    assert.deepEqual(
        pages.map((page) => bodiesOf([page])),
        [["CAFÉ 4999"], ["CAFÉ 5000"]],
    );
    assert.deepEqual(await search("long", { text: "Café", state: api.ItemState.DELAYED, maxBodyBytes: 4 }), ["late"]);
});

test("dead letters are listed newest first, counted, and redriven by cause in their order", async () => {
    const taxed = range(300, String);
    await reject(raw, queue("jobs"), taxed, "tax: 503");
    await reject(raw, queue("jobs"), ["a", "b", "c"], "");
    const parent = queue("jobs.dead");
    assert.deepEqual(await search("jobs.dead", { deadLetters: true }), [...taxed, "a", "b", "c"].reverse());
    const { causes } = await raw.countDeadLetters({ parent });
    assert.deepEqual(
        causes.map(({ cause, count, consumer }) => [cause, count, consumer]),
        [
            ["rejected:tax: 503", 300n, "biller-1"],
            ["rejected", 3n, "biller-1"],
        ],
    );
    assert.match(await owner.sh("conclave room queue causes lab jobs.dead"), /300 +rejected:tax: 503/);

    const { cause } = causes[0];
    await raw.redriveItems({ parent, cause, requestId: "once" });
    const retried = await raw.redriveItems({ parent, cause, requestId: "once" });
    assert.deepEqual(await search("jobs"), taxed.slice(0, 128));
    // Items that fail again must not keep the redrive going.
    await fail(raw, queue("jobs"), 128, { reject: true, reason: "tax: 503" });
    assert.deepEqual(await redrive("jobs.dead", { cause, pageToken: retried.nextPageToken }), [128, 44]);
    assert.deepEqual(await search("jobs"), taxed.slice(128));
});

test("a redrive by number skips leased, missing and ordinary items, and respects a closed queue", async () => {
    await reject(raw, queue("few"), ["leased", "stays", "returns"], "no");
    await send(raw, queue("few.dead"), ["ordinary"]);
    const first = (await raw.receiveItems({ parent: queue("few.dead") })).deliveries[0].id.item;
    assert.deepEqual(
        await redrive("few.dead", { items: [first, first + 2n, first + 2n, first + 3n, 2n ** 64n - 1n] }),
        [1, 0],
    );
    assert.deepEqual(await search("few"), ["returns"]);
    assert.deepEqual(await redrive("few.dead", { sourceQueue: "jobs" }), [0]);
    await raw.updateQueue({ name: queue("few"), settings: { state: api.QueueSettings_State.CLOSED } });
    await assert.rejects(redrive("few.dead"), library.QueueClosed);
    assert.deepEqual(await search("few.dead"), ["stays", "ordinary"]);
});

test("a redrive of large items continues after its byte limit", async () => {
    for (const letter of "abcde") await reject(raw, queue("large"), [letter.repeat(256 << 10)], "no");
    assert.deepEqual(await redrive("large.dead"), [3, 2]);
});

test("queues.read looks at its queue and changes nothing", async () => {
    const reader = (await owner.person("reader", { scopes: ["queues.read=jobs.dead", "rooms.list"] })).raw;
    const parent = queue("jobs.dead");
    const [{ item }] = (await reader.listItems({ parent })).items;
    await Promise.all([
        reader.getItem({ parent, item }),
        reader.searchItems({ parent }),
        reader.countDeadLetters({ parent }),
    ]);
    const lacks = (scope) => (error) => error.metadata.needs === scope;
    for (const method of ["receiveItems", "redriveItems", "purgeItems"])
        await assert.rejects(reader[method]({ parent }), lacks("queues.receive"));
    await assert.rejects(reader.searchItems({ parent: queue("jobs") }), lacks("queues.read"));
    await assert.rejects(reader.listRooms({ problemsOnly: true }), lacks("queues.list"));
    assert.deepEqual((await reader.listRooms({ withSummary: true })).rooms[0].summary.problems, []);
});

test("bad input names its field", async () => {
    for (const [method, field, request] of [
        ["searchItems", "text", { text: "a".repeat(257) }],
        ["searchItems", "state", { state: 1, deadLetters: true }],
        ["searchItems", "page_token", { pageToken: "1-2" }],
        ["countDeadLetters", "page_token", { pageToken: "9-2" }],
        ["countDeadLetters", "source_queue", { sourceQueue: "a/b" }],
        ["redriveItems", "cause", { cause: "tax" }],
        ["redriveItems", "items", { items: range(129, BigInt) }],
        ["getQueueSeries", "period", { period: { seconds: 86_401n } }],
    ]) {
        await assert.rejects(
            raw[method]({ parent: queue("jobs"), name: queue("jobs"), ...request }),
            (error) => error.metadata.field === field,
        );
    }
});

test("a summary has the room's totals and its problems, the worst first", async () => {
    await raw.createRoom({ name: "rooms/calm" });
    await raw.createQueue({ name: queue("tiny"), settings: { maxItems: 1n } });
    await send(raw, queue("tiny"), ["one"]);
    await Promise.all(["jobs", "large"].map((name) => raw.purgeItems({ parent: queue(name) })));
    await room.presence.join({});
    await room.state.put("total", 7);
    const { rooms } = await raw.listRooms({ problemsOnly: true });
    assert.deepEqual(
        rooms.map(({ name }) => name),
        ["rooms/lab"],
    );
    const [{ summary }] = rooms;
    assert.deepEqual([summary.queueCount, summary.entryCount, summary.participantCount], [8n, 1n, 1n]);
    assert.ok(summary.storedBytes > 15_000n);
    assert.deepEqual(
        summary.lastActivityTime,
        (await raw.getEntry({ name: "rooms/lab/state/total" })).entry.updateTime,
    );
    assert.deepEqual(
        summary.problems.map(({ kind, queue, itemCount }) => `${api.QueueProblem_Kind[kind]} ${queue} ${itemCount}`),
        ["FULL tiny 1", "DEAD_LETTERS jobs 131", "DEAD_LETTERS few 3", "NO_CONSUMER long 5100", "STOPPED few 1"],
    );
    assert.match(await owner.sh("conclave rooms summary --problems"), /jobs: dead letters \(131\)/);
});

test("statistics name a consumer that holds nothing", async () => {
    const stream = raw.consumeItems({ parent: queue("quiet"), consumer: "patient" });
    await stream.next();
    await until(async () =>
        (await raw.getQueueStats({ name: queue("quiet") })).stats.idleConsumers.includes("patient"),
    );
    await stream.return();
});

test("a series samples the changes of a queue, and ends at the present", async () => {
    const name = queue("long");
    // A new leader starts without samples, so the queue keeps changing until they show it.
    await until(async () => {
        await send(raw, name, ["more"]);
        const { samples } = await raw.getQueueSeries({ name });
        assert.equal(samples.at(-1).readyCount, (await raw.getQueue({ name })).queue.readyCount);
        return samples.at(-2)?.sent > samples[0].sent;
    });
});
