// A pool of three processes, while rooms come and go, every kind of process is killed, and shards change their groups.

import { fileURLToPath } from "node:url";

import { LIBRARY, Node, after, assert, project, startCluster, test, until } from "../rig.mjs";
import { START_MS } from "../rig/cluster.mjs";

const ROOMS = 10_000;
const SHARDS = 128;
const ROOMS_PER_FAULT = 250;
/** The test needs about ten minutes of processor time, and may share its machine. */
const LIMIT_MS = 3_000_000;
const cluster = await startCluster({ shards: SHARDS });
const { raw, key } = await project("default", cluster);
const command = [process.execPath, fileURLToPath(new URL("worker.mjs", import.meta.url)), LIBRARY];
const env = { CONCLAVE_ADDRESS: cluster.address, CONCLAVE_TOKEN: key };
const workers = [0, 1, 2].map(() => new Node(command, { env }).start());
after(() => Promise.all([cluster.stop(), ...workers.map((worker) => worker.kill())]));

const isDeleted = (room) => room % 10 === 3;
const restart = (node) => node.kill().then(() => node.start());
const FAULTS = [
    (round) => until(() => cluster.sh(`conclave regroup isolate ${round % SHARDS}`)),
    (round) => restartWorker(workers[round % 3]),
    async (round) => restart(await cluster.leaderOf(`chat-${round}`)),
    () => restart(cluster.gateway),
    (round) => until(() => cluster.sh(`conclave regroup rejoin ${round % SHARDS}`)),
];

/** Until its first answer, a client takes a gateway that is down for a wrong address. The next fault must wait. */
async function restartWorker(worker) {
    const { length } = worker.log;
    await restart(worker);
    await until(() => worker.log.includes("ready", length), START_MS);
}

async function inEachRoom(done, visit) {
    const rooms = Array(ROOMS).keys();
    const began = Date.now();
    const run = async () => {
        for (const room of rooms) {
            await visit(`rooms/chat-${room}`, room);
            // Without these lines, minutes of work look like a hang.
            if (room % 1000 === 999) console.log(`    ${room + 1} rooms ${done} after ${Date.now() - began} ms`);
        }
    };
    await Promise.all(Array.from({ length: 8 }, run));
}

test("each job in a remaining room commits exactly once", fillAndCheck, LIMIT_MS);

async function fillAndCheck() {
    await Promise.all(workers.map((worker) => worker.says(/ready/)));
    let faults = Promise.resolve();
    await inEachRoom("filled", async (name, room) => {
        await raw.createRoom({ name });
        const item = { body: Buffer.from(name), contentType: "text/plain" };
        await raw.sendItems({ parent: `${name}/queues/jobs`, items: [item, item] });
        if (isDeleted(room)) await raw.deleteRoom({ name });
        const turn = room / ROOMS_PER_FAULT - 0.5;
        if (!Number.isInteger(turn)) return;
        for (const { log } of workers)
            assert.ok(!/^Node\.js v/m.test(log), `a worker has crashed: ${log.replaceAll("job\n", "").slice(-1000)}`);
        await (faults = faults.then(() => FAULTS[turn % FAULTS.length](Math.floor(turn / FAULTS.length))));
    });
    await until(async () => (await raw.getPool({ name: "pools/jobs" })).roomCount === 0n, 600_000);
    await inEachRoom("checked", async (parent, room) => {
        if (isDeleted(room)) return;
        const { entries } = await raw.listEntries({ parent });
        assert.deepEqual(
            entries.map(({ value }) => String(Buffer.from(value))),
            ["1", "1"],
            parent,
        );
        for (const { key: job } of entries)
            assert.equal(
                String(Buffer.from((await raw.readStream({ name: `${parent}/streams/${job}` })).piece.data)),
                parent,
            );
    });
    for (const { process, log } of workers) assert.ok(process && /^job$/m.test(log), log.slice(-1000));
    console.log(
        `${ROOMS} rooms, ${ROOMS / ROOMS_PER_FAULT} faults, attempts: ${workers.map(({ log }) => log.match(/^job$/gm).length)}`,
    );
}
