// Drives one Chromium or Firefox, and records what no page may do: throw, break the content policy, or call another host.

import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

import { WAIT_MS, after, temporaryFolder } from "./support.mjs";

const PACKAGES = process.env.CONCLAVE_BROWSER ?? fileURLToPath(new URL("../../browser", import.meta.url));
export const require = createRequire(resolve(PACKAGES, "package.json"));
const AXE = readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");
const WIDE = { width: 1440, height: 900 };
const PHONE = { width: 390, height: 844 };
/** Browsers also report refused and broken calls, which tests cause on purpose. */
const BROKEN_CALL = /^(Failed to load resource|WebSocket|Firefox can’t establish a connection|The connection to ws)/;
/** Firefox asks for an icon for a page that names none, such as that of a signed link, and reports the refusal. */
const REFUSED_ICON = /blocked the loading of a resource \(img-src\) at http:\/\/[^/]+\/favicon\.ico /;
export const IS_FIREFOX = process.argv.includes("--firefox");
export const PICTURES = process.env.CONSOLE_PICTURES;

/** Faults that fail the running test at its end. */
export const faults = [];
/** Open pages. */
export const pages = new Set();
let launched;

export function pathOf(program) {
    const paths = process.env.PATH.split(delimiter).map((folder) => join(folder, program));
    return paths.find(existsSync);
}

export const browser = () => (launched ??= IS_FIREFOX ? launchFirefox() : launchChromium());

export function browserEnvironment() {
    return { PATH: process.env.PATH, HOME: temporaryFolder(), TMPDIR: temporaryFolder(), LANG: "C.UTF-8" };
}

/** Drives Debian's Firefox over WebDriver BiDi. Firefox calls its maker, so it must have no network. */
async function launchFirefox() {
    const firefox = await require("playwright-core").firefox.launch({
        channel: "moz-firefox",
        executablePath: pathOf("firefox-esr"),
        firefoxUserPrefs: { "dom.events.testing.asyncClipboard": true },
        env: browserEnvironment(),
    });
    const internals = firefox._connection.toImpl(firefox);
    activateBeforeKeys(internals);
    adaptToFirefox153(internals);
    return firefox;
}

/** Playwright expects two parts of the protocol that this version lacks: colour schemes, and ids of downloads. */
function adaptToFirefox153({ _browserSession: session, _connection: { _transport: transport } }) {
    const send = session.send.bind(session);
    session.send = async (method, params) => method === "emulation.setMediaFeaturesOverride" || send(method, params);
    const receive = transport.onmessage;
    transport.onmessage = (message) => {
        if (message.method?.startsWith("browsingContext.download")) message.params.download ??= message.params.url;
        receive(message);
    };
}

/** Brings a window to the front before it gets a key, as a person does. Behind another, Enter presses no button. */
function activateBeforeKeys({ _browserSession: session }) {
    const sessions = Object.getPrototypeOf(session);
    const { send } = sessions;
    let front;
    sessions.send = async function (method, params) {
        if (/^browsingContext\.(activate|close|create)$|^browser\./.test(method)) front = undefined;
        if (method === "input.performActions" && params.actions[0].type === "key" && params.context !== front) {
            await send.call(this, "browsingContext.activate", { context: params.context });
            front = params.context;
        }
        return send.call(this, method, params);
    };
}

/** Runs in the page. Playwright fills a field in Firefox by setting its value, which React takes for no change. */
function insertAsEditorsDo() {
    const insert = (text) => void document.execCommand("insertText", false, text);
    Object.defineProperty(window, "__pw_bidiInsertText", { get: () => insert, set() {} });
}

function launchChromium() {
    return require("playwright-core").chromium.launch({
        executablePath: pathOf("chromium"),
        args: [
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
            "--disable-gpu",
            "--disable-software-rasterizer",
            "--font-render-hinting=none",
            "--disable-lcd-text",
        ],
        // Back must take pages from the cache, as it does for people.
        ignoreDefaultArgs: ["--disable-back-forward-cache"],
        env: browserEnvironment(),
    });
}

/**
 * Opens a URL as a new person, with storage of their own, and returns Playwright's page.
 *
 * `allow` lists the URLs of other servers that the page may call. `prepare(page)` runs before the page loads.
 */
export async function open(url, { dark = false, phone = false, allow = [], prepare, ...options } = {}) {
    const context = await (
        await browser()
    ).newContext({
        viewport: phone ? PHONE : WIDE,
        colorScheme: dark ? "dark" : "light",
        locale: "en-US",
        timezoneId: "UTC",
        permissions: IS_FIREFOX ? [] : ["clipboard-read", "clipboard-write"],
        ...options,
    });
    after(() => context.close());
    if (IS_FIREFOX) await context.addInitScript(insertAsEditorsDo);
    context.setDefaultTimeout(WAIT_MS);
    context.setDefaultNavigationTimeout(3 * WAIT_MS);
    const hosts = ["", ...[url, ...allow].map((url) => new URL(url).host)];
    const checkHost = (call) =>
        hosts.includes(new URL(call.url()).host) || faults.push(`foreign request: ${call.url()}`);
    context.on("request", checkHost);
    context.on("weberror", (event) => {
        const error = event.error();
        if (BROKEN_CALL.test(error.message) || REFUSED_ICON.test(error.message)) return;
        faults.push(`page error: ${error.stack || error}`);
    });
    context.on("console", (message) => {
        const isNetwork = BROKEN_CALL.test(message.text());
        if (message.type() === "error" && !isNetwork) faults.push(`logged error: ${message.text()}`);
    });
    context.on("page", (page) => pages.add(page.on("websocket", checkHost).on("close", () => pages.delete(page))));
    const page = await context.newPage();
    await prepare?.(page);
    await page.goto(url);
    return page;
}

/** Goes to a URL of the console without loading the page again. */
export function go(page, url) {
    return page.evaluate((url) => {
        history.pushState(null, "", url);
        dispatchEvent(new PopStateEvent("popstate"));
    }, url);
}

const visible = (scope, text) => scope.getByText(text).filter({ visible: true }).first();

/** Waits until a page or a locator shows all texts, which are parts of texts or regular expressions. */
export async function see(scope, ...texts) {
    for (const text of texts) await visible(scope, text).waitFor();
}

export const gone = (scope, text) => visible(scope, text).waitFor({ state: "detached" });
/** Finds a button by its name, or a menu by its title. */
export const press = (scope, name) =>
    scope
        .getByRole("button", { name, exact: true })
        .or(scope.getByTitle(name, { exact: true }).and(scope.locator("[aria-haspopup]:visible")))
        .click();
export const clipboard = (page) => page.evaluate(() => navigator.clipboard.readText());

/** Records axe's serious and critical findings. */
export async function axe(page, name = page.url()) {
    if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(AXE);
    const found = await page.evaluate(async () => {
        // Colours in transition have no meaningful contrast.
        for (const animation of document.getAnimations()) {
            if (Number.isFinite(animation.effect.getComputedTiming().endTime)) animation.finish();
        }
        const { violations } = await window.axe.run({ resultTypes: ["violations"], preload: false, selectors: false });
        return violations
            .filter(({ impact }) => impact === "serious" || impact === "critical")
            .map(({ id, nodes }) => `${id}, ${nodes.length} times: ${nodes[0].html}\n${nodes[0].failureSummary}`);
    });
    faults.push(...found.map((fault) => `axe on ${name}: ${fault}`));
}

/** Saves NAME.png, if pictures are wanted. */
export async function picture(page, name) {
    // In Firefox, a screenshot adds a style element, which breaks the content policy.
    if (!PICTURES || IS_FIREFOX) return;
    await page.evaluate(() => document.querySelector(".toast")?.togglePopover(false));
    await page.screenshot({ path: join(PICTURES, `${name}.png`), caret: "initial", timeout: 3 * WAIT_MS });
}

/** Runs axe, checks that the screen fits its window, and takes a picture: in both themes, and on a phone. */
export async function look(page, name) {
    await inspect(page, name);
    const size = page.viewportSize();
    const isDark = await page.evaluate(() => matchMedia("(prefers-color-scheme: dark)").matches);
    const [own, other] = isDark ? ["dark", "light"] : ["light", "dark"];
    await setTheme(page, other);
    await inspect(page, `${name}-${other}`);
    await setTheme(page, own);
    await page.setViewportSize(PHONE);
    await inspect(page, `${name}-phone`);
    await page.setViewportSize(size);
}

function setTheme(page, colorScheme) {
    if (!IS_FIREFOX) return page.emulateMedia({ colorScheme });
    return page.evaluate((theme) => (document.documentElement.dataset.theme = theme), colorScheme);
}

async function inspect(page, name) {
    const excess = await page.evaluate(async () => {
        await new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)));
        return document.documentElement.scrollWidth - innerWidth;
    });
    if (excess > 0) faults.push(`${name} is ${excess} px wider than its window`);
    if (!process.env.CONSOLE_NO_AXE) await axe(page, name);
    await picture(page, name);
}
