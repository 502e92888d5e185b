// Measures the console's first screen, and the frames of long lists while they scroll. See ../README.md.

import { cluster, project, see } from "../../tests/console/rig.mjs";

const [ITEMS, ENTRIES, AGENTS] = [10_000, 100_000, 200];
const LOADS = 5;
const FRAMES = 600;
/** A fast turn of a mouse wheel: 6,000 px a second. */
const STEP_PX = 100;

const bench = await project("bench");
const room = await bench.room("large");
const quantile = (values, share) =>
    Math.round(values.toSorted((a, b) => a - b)[Math.floor((values.length - 1) * share)]);

const loads = [];
for (let load = 0; load < LOADS; load++) loads.push(await firstScreen());
const times = loads.map(({ ms }) => ms);
console.log(
    `first screen, empty cache: ${loads[0].bytes} bytes; median ${quantile(times, 0.5)} ms, worst ${quantile(times, 1)} ms`,
);

const queue = room.queue("jobs");
await fill(ITEMS, 500, (index) => queue.send({ order: index }));
await fill(ENTRIES, 500, (index) => room.state.put(`order-${index}`, index));
await bench.http("POST", "/mesh/v1/meshworks", { name: "crowd" });
await fill(AGENTS, 1, (index) =>
    bench.http("POST", "/mesh/v1/meshworks/crowd/agents", { name: `agent-${index}`, role: "Works" }),
);

for (const [name, path, text] of [
    [`${ITEMS} items`, "rooms/large/queues/jobs", /"order"/],
    [`${ENTRIES} entries`, "rooms/large/state", /order-\d/],
    [`${AGENTS} agents`, "teams/crowd/agents", /agent-\d/],
]) {
    const page = await bench.open(path);
    await see(page.locator(".rows-scroller"), text);
    const { frames, reachedPx } = await page
        .locator(".rows-scroller", { hasText: text })
        .first()
        .evaluate(scroll, [FRAMES, STEP_PX]);
    const [median, p95, worst] = [0.5, 0.95, 1].map((share) => quantile(frames, share));
    console.log(`${name}, down to ${reachedPx} px: a frame takes ${median} ms, p95 ${p95} ms, worst ${worst} ms`);
    await page.close();
}
await cluster.stop();
process.exit();

/** Returns the time until Home shows the project's room, and the bytes of all responses. */
async function firstScreen() {
    const page = await bench.open("", { prepare: (page) => page.addInitScript(noteArrival) });
    const load = await page.evaluate(async () => {
        const ms = await window.arrival;
        await document.fonts.ready;
        return { ms, bytes: performance.getEntries().reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0) };
    });
    await page.context().close();
    return load;
}

function noteArrival() {
    window.arrival = new Promise((resolve) => {
        const check = () => document.querySelector("main")?.textContent.includes("large") && resolve(performance.now());
        new MutationObserver(check).observe(document, { subtree: true, childList: true });
    });
}

async function fill(count, atOnce, write) {
    for (let done = 0; done < count; done += atOnce) {
        await Promise.all(Array.from({ length: atOnce }, (_, index) => write(done + index)));
    }
}

/** Scrolls by one step in each frame, and starts again at the end. Frames without movement do not count. */
async function scroll(list, [count, stepPx]) {
    const nextFrame = () => new Promise(requestAnimationFrame);
    const frames = [];
    let reachedPx = 0;
    let stalls = 0;
    for (let last = await nextFrame(); frames.length < count;) {
        const before = list.scrollTop;
        list.scrollTop = stalls > 60 ? 0 : before + stepPx;
        stalls = list.scrollTop === before ? stalls + 1 : 0;
        if (stalls > 120) throw new Error("the list does not scroll");
        reachedPx = Math.max(reachedPx, list.scrollTop);
        const now = await nextFrame();
        if (stalls === 0) frames.push(now - last);
        last = now;
    }
    return { frames, reachedPx };
}
