// Runs test files in one process, so that they share a cluster and a browser: node run.mjs [--firefox] [AREA…]

import { readdirSync } from "node:fs";
import { setTimeout } from "node:timers/promises";

import { cluster } from "./rig.mjs";
import { browser, faults, pages, picture } from "./rig/browser.mjs";
import { nodes } from "./rig/cluster.mjs";
import { cleanups, tests } from "./rig/support.mjs";

const TEST_MS = 900_000;
const ONLY = new RegExp(process.env.CONSOLE_ONLY ?? "");
const all = readdirSync(new URL(".", import.meta.url)).flatMap((file) => /(.*)\.test\.mjs$/.exec(file)?.[1] ?? []);
const chosen = process.argv.slice(2).filter((word) => word !== "--firefox");
let failures = 0;

process.on("unhandledRejection", (error) => faults.push(`unhandled: ${error?.stack ?? error}`));

for (const area of chosen.length > 0 ? chosen : all) {
    const isLoaded = await attempt(`${area}: setup`, () => import(`./${area}.test.mjs`));
    for (const { name, run, limitMs } of tests.splice(0)) {
        if (isLoaded && ONLY.test(name)) await attempt(`${area}: ${name}`, run, limitMs);
    }
    await attempt(`${area}: cleanup`, async () => {
        await cluster.heal();
        await Promise.allSettled(cleanups.splice(0).map(async (cleanup) => cleanup()));
        for (const node of nodes) faults.push(...(node.log.match(/.*panicked.*\n.*/) ?? []));
    });
}
await (await browser()).close();
await cluster.stop();
console.log(`${failures} failed`);
process.exit(failures > 0 ? 1 : 0);

/** Runs one step and reports it. Returns false if it threw. */
async function attempt(name, run, limitMs = TEST_MS) {
    const began = Date.now();
    let hasThrown = false;
    try {
        await Promise.race([run(), setTimeout(limitMs).then(() => Promise.reject(new Error("it took too long")))]);
    } catch (error) {
        hasThrown = true;
        const places = String(error?.stack).match(/[\w-]+\.test\.mjs:\d+/g) ?? [error?.stack];
        faults.push(`${places.join(" ")}: ${error?.message ?? error}`);
    }
    const found = new Set(faults.splice(0));
    console.log(`${found.size > 0 ? "FAIL" : "ok"} ${name} (${Date.now() - began} ms)`);
    for (const fault of found) console.log(fault.slice(0, 1200).replace(/^/gm, "    "));
    if (found.size > 0) failures++;
    if (hasThrown) await Promise.allSettled([...pages].slice(-2).map(describe));
    return !hasThrown;
}

async function describe(page, index) {
    const text = await page.locator("main, body").last().innerText();
    console.log(`    ${page.url().split("#")[0]} shows: ${text.replace(/\s+/g, " ").slice(0, 700)}`);
    await picture(page, `failure-${failures}-${index}`);
}
