// Finds every action of the console, by following its links, tabs and rows.

import { api, assert, getOption, go } from "../rig.mjs";

const ROWS_PER_TABLE = 2;
/** The parameters whose values choose a screen. The others choose a record on it. */
const SWITCHES = /^(view|show|tab|direction|kind)$/;
/** The screens of `createRecords` from which the search starts. */
const STARTS = [
    "",
    "rooms/lab",
    "teams/crew",
    "teams/crew?agent=lead",
    "teams/crew/tasks?task=t1",
    "rooms/lab/tables?table=rows&version=1",
    "/console/cluster",
    "/console/cluster/backups",
];
/** Parts of a query after which equal labels name other buttons. */
const VARIANTS = /\bdatabase(?==)|view=(incoming|projects)/g;
/** Screens that repeat others, or are read-only. */
const SKIPPED = /[?&]at=|queues\/(?!jobs)|rooms\/(?!lab)|teams\/(?!crew)|audit\?|replay/;

export const METHODS = Object.values(api).flatMap((part) => (part?.kind === "service" ? part.methods : []));
export const READING_METHODS = METHODS.filter(
    (method) => getOption(method, api.rules).effect === api.MethodRules_Effect.READ,
).map(({ name }) => name);
/** The options of `open` for a page that this module drives. */
export const WATCHED = { prepare: (page) => page.addInitScript(watchCalls, READING_METHODS) };

/**
 * Runs in the page. Counts the calls under way, and keeps each one out of bundles.
 * While `window.writes` is a list, it takes each write, which then gets an empty answer and reaches no server.
 * A long write has a socket of its own, and is only counted.
 * `window.beforeWrite` runs once, when the page has decided on a write and before the server gets it.
 */
function watchCalls(readingMethods) {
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
        for (const menu of document.querySelectorAll("[role=menu]:empty")) {
            const toggled = new Promise((resolve) => menu.addEventListener("toggle", resolve, { once: true }));
            menu.showPopover();
            await toggled;
            menu.hidePopover();
        }
    });
}

/** Runs in the page. Describes the enabled actions. With `wanted`, returns the button of that one. */
function actionsOnScreen(wanted) {
    // A button that sends typed text is disabled without any.
    const buttons = [...document.querySelectorAll("[data-writes]:enabled:not([aria-disabled]), [data-writes=typed]")];
    const actions = buttons.map((button) => {
        const label = (button.ariaLabel ?? button.textContent).trim();
        const place = button.closest("section[aria-label], aside")?.ariaLabel ?? "";
        const isDestructive = button.classList.contains("danger");
        const isEverywhere = !button.closest(".frame-screen, dialog");
        return { id: `${place}: ${label}`, label, kind: button.dataset.writes, isDestructive, isEverywhere };
    });
    return wanted ? buttons[actions.findIndex(({ id }) => id === wanted)] : actions;
}

/** Opens an action's screen, and returns its button. */
export async function buttonOf(page, { url, id, reveal }) {
    await visit(page, url);
    await reveal?.(page);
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

/** Names a screen. The tabs of a team share their buttons. */
function nameOf(url) {
    const { pathname, search } = new URL(url);
    const path = pathname.replace(/^\/console\/(p\/[^/]+\/)?/, "").replace(/^(teams\/\w+)\/.*/, "$1");
    return [path, ...(search.match(VARIANTS) ?? [])].join("?");
}

/**
 * Returns each action with the address of a screen that has it.
 * `views` are further screens, each a `url`, and perhaps a function `reveal(page)` that makes buttons appear.
 */
export async function findActions(page, site, views = []) {
    const screens = new Map(STARTS.map((path) => [screenOf(site.url(path)), site.url(path)]));
    const follows = (url) => url.startsWith(site.url()) && !SKIPPED.test(url);
    const actions = new Map();
    const collect = async ({ url, reveal }) => {
        for (const action of await page.evaluate(actionsOnScreen)) {
            const name = `${action.isEverywhere ? "" : nameOf(url)} ${action.id}`;
            // All queues have the same buttons in their heads.
            const key = action.id.startsWith(": ") ? name.replace(/queues\/\w+/, "queues/") : name;
            if (!actions.has(key)) actions.set(key, { ...action, url, reveal, name });
        }
    };
    await page.getByRole("link", { name: "Rooms" }).first().waitFor();
    for (const url of screens.values()) {
        await visit(page, url);
        const before = actions.size;
        await collect({ url });
        // A selection that brings no action leads to no new screen either.
        if (actions.size === before && new URL(url).searchParams.size > 1) continue;
        for (const next of (await addressesOnScreen(page)).filter(follows))
            if (!screens.has(screenOf(next))) screens.set(screenOf(next), next);
    }
    for (const view of views) {
        await visit(page, view.url);
        await view.reveal?.(page);
        await settled(page);
        const before = actions.size;
        await collect(view);
        assert.ok(actions.size > before, `${view.url} has no further action`);
    }
    await visit(page, site.url());
    return [...actions.values()];
}
