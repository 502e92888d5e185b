// Finds every action of the console, by following its links, tabs and rows.

import { go } from "../rig.mjs";

const ROWS_PER_TABLE = 2;
/** The parameters whose values choose a screen. The others choose a record on it. */
const SWITCHES = /^(view|show|tab|direction|kind)$/;

/**
 * Runs in the page. Counts the calls under way, and keeps each one out of bundles.
 * While `window.writes` is a list, it takes each write, which then gets an empty answer and reaches no server.
 * A long write has a socket of its own, and is only counted.
 * `window.beforeWrite` runs once, when the page has decided on a write and before the server gets it.
 */
export function watchCalls(readingMethods) {
    const send = window.fetch;
    const answer = (body, more) => new Response(body, { headers: { "content-type": "application/grpc-web", ...more } });
    const success = Uint8Array.of(0, 0, 0, 0, 0, 128, 0, 0, 0, 15, ...new TextEncoder().encode("grpc-status:0\r\n"));
    window.calls = new Set();
    window.answered = new Set();
    window.WebSocket = class extends WebSocket {
        constructor(url) {
            super(url);
            const method = url.split("/").at(-1);
            if (method !== "Connect" && !readingMethods.includes(method)) window.writes?.push(method);
        }
    };
    window.fetch = async (url, request = {}) => {
        const { pathname } = new URL(url, location.href);
        const method = /^\/conclave\.v1\.\w+\/(\w+)$/.exec(pathname)?.[1];
        if (method === "CallBundle") return answer("", { "grpc-status": "12" });
        // A read-only query has the field `read_only`, which is 4 or 8.
        const readOnly = { ExecuteSql: "32,1,", QueryTables: "64,1," }[method];
        const reads = readingMethods.includes(method) || (readOnly && `${request.body},`.includes(`,${readOnly}`));
        const isWrite = (request.method ?? "GET") !== "GET" && !reads;
        if (isWrite && window.writes) {
            window.writes.push(method ?? `${request.method} ${pathname}`);
            return method ? answer(success) : Response.json({});
        }
        if (isWrite && window.beforeWrite) {
            const { beforeWrite } = window;
            delete window.beforeWrite;
            await beforeWrite();
        }
        const call = { pathname };
        window.calls.add(call);
        return send(url, request).finally(() => window.calls.delete(call) && window.answered.add(pathname));
    };
}

/** Waits until the screen has all its data. A read that repeats itself needs only one answer. */
export function settled(page) {
    return page.evaluate(async () => {
        window.answered.clear();
        for (let calm = 0; calm < 4; calm++) {
            await new Promise((resolve) => setTimeout(resolve, 25));
            const isReading = [...window.calls].some(({ pathname }) => !window.answered.has(pathname));
            if (isReading || document.querySelector("[aria-busy=true]")) calm = 0;
        }
    });
}

/** Goes to a screen, and draws the items of its menus. */
export async function visit(page, url) {
    if (page.url() !== url) await go(page, url);
    await settled(page);
    await page.evaluate(async () => {
        for (const menu of document.querySelectorAll(".frame-screen [role=menu]:empty")) {
            const toggled = new Promise((resolve) => menu.addEventListener("toggle", resolve, { once: true }));
            menu.showPopover();
            await toggled;
            menu.hidePopover();
        }
    });
}

/** Runs in the page. Describes the enabled actions. With `wanted`, returns the button of that one. */
function actionsOnScreen(wanted) {
    const buttons = [...document.querySelectorAll("[data-writes]:enabled:not([aria-disabled])")];
    const actions = buttons.map((button) => {
        const label = (button.ariaLabel ?? button.textContent).trim();
        const place = button.closest("section[aria-label], aside")?.ariaLabel ?? "";
        const isDestructive = button.classList.contains("danger");
        return { id: `${place}: ${label}`, label, kind: button.dataset.writes, isDestructive };
    });
    return wanted ? buttons[actions.findIndex(({ id }) => id === wanted)] : actions;
}

/** Opens an action's screen, and returns its button. */
export async function buttonOf(page, { url, id }) {
    await visit(page, url);
    return (await page.waitForFunction(actionsOnScreen, id)).asElement();
}

/** Returns the addresses to which the screen's links, tabs and first rows lead. */
function addressesOnScreen(page) {
    return page.evaluate((rowCount) => {
        const all = (selector, within = document) => [...within.querySelectorAll(selector)];
        const found = all("a[href]").map((link) => link.href);
        const rows = all("[role=table]").flatMap((table) => all(".table-row[tabindex]", table).slice(0, rowCount));
        const others = all("[role=tab], [title='More tabs'] + [role=menu] button, .teams-task, .teams-agent");
        // The page stays where it is.
        const { pushState, replaceState } = history;
        history.pushState = history.replaceState = (_, __, url) => void found.push(new URL(url, location.href).href);
        for (const element of [...rows, ...others]) element.click();
        Object.assign(history, { pushState, replaceState });
        return found;
    }, ROWS_PER_TABLE);
}

function screenOf(url) {
    const { pathname, searchParams } = new URL(url);
    const isFolder = searchParams.get("path")?.endsWith("/");
    const names = [...searchParams].map(([name, value]) => (SWITCHES.test(name) ? `${name}=${value}` : name));
    return `${pathname}?${names.sort().join("&")}${isFolder ? "/" : ""}`;
}

/** Returns each action with the address of a screen that has it. `follows(url)` bounds the search. */
export async function findActions(page, starts, follows) {
    const screens = new Map(starts.map((url) => [screenOf(url), url]));
    const actions = new Map();
    for (const url of screens.values()) {
        await visit(page, url);
        const path = new URL(url).pathname.replace(/^\/console\/(p\/[^/]+\/)?/, "");
        const before = actions.size;
        for (const action of await page.evaluate(actionsOnScreen)) {
            const name = `${path} ${action.id}`;
            if (!actions.has(name)) actions.set(name, { ...action, url, name });
        }
        // A selection that brings no action leads to no new screen either.
        if (actions.size === before && new URL(url).searchParams.size > 1) continue;
        for (const next of (await addressesOnScreen(page)).filter(follows))
            if (!screens.has(screenOf(next))) screens.set(screenOf(next), next);
    }
    return [...actions.values()];
}
