// Signing in, the frame, and the rules that hold on every screen.

import { readFileSync } from "node:fs";

import { MARKUP, assert, clipboard, cluster, gone, look, open, press, project, see, test, until } from "./rig.mjs";

const STATE = "rooms/checkout/state";
const shop = await project("frame");
const [ada, bela] = await Promise.all([
    shop.person("Ada"),
    shop.person("Bela", { room: "checkout", scopes: ["state.read=*", "messaging.list"] }),
]);
const room = await ada.room("checkout");
const put = (key, value) => ada.raw.putEntry({ name: `${STATE}/${key}`, value: Buffer.from(value) });
const get = async (key) => Buffer.from((await ada.raw.getEntry({ name: `${STATE}/${key}` })).entry.value);
await put("total", "seven");
const page = await open(shop.url(STATE));
const dialog = page.getByRole("dialog");
const panel = page.getByRole("complementary", { name: "Details" });
const heading = (name) => page.getByRole("heading", { name, level: 1 }).waitFor();
let reader;

async function signIn(token, scope = page) {
    await scope.getByLabel("Key or token").fill(token);
    await press(scope, "Sign in");
}

async function choose(menu, name) {
    await press(page, menu);
    await page.getByRole("menuitem", { name, exact: true }).click();
}

async function find(text, name) {
    await page.keyboard.press("Control+k");
    await dialog.getByRole("combobox").fill(text);
    await dialog.getByRole("option", { name, selected: true }).waitFor();
}

async function downloaded() {
    const [file] = await Promise.all([page.waitForEvent("download"), press(panel, "Download")]);
    return readFileSync(await file.path());
}

test("the form explains a bad token, and a good one leads to the wanted screen", async () => {
    await heading("Sign in to Conclave");
    assert.equal(await page.getByRole("alert").count(), 0);
    await signIn("a.b.c");
    await see(page.getByRole("alert"), /token/i);
    await look(page, "sign-in");
    await signIn(` ${ada.token} `);
    await see(page, "seven", "Live view", "1 here");
    assert.ok(!(await page.evaluate(() => JSON.stringify(localStorage) + document.cookie)).includes(ada.token));
});

test("a token leaves the address also if no redirect follows", async () => {
    const direct = await ada.open("rooms");
    await see(direct, "checkout");
    assert.equal(new URL(direct.url()).hash, "");
    await direct.close();
});

test("a link's token leaves the address, decides what is shown, and a locked action names its scope", async () => {
    reader = await bela.open("/console/");
    await see(reader, "seven");
    assert.equal(reader.url(), shop.url(STATE));
    await see(page, "2 here");
    assert.equal(await reader.getByRole("link", { name: /Queues|Access|Cluster/ }).count(), 0);
    await reader.getByRole("button", { name: "Add entry" }).press("Enter");
    await see(reader, "Needs the scope state");
});

test("rows keep their places under the pointer, and an idle screen does not animate", async () => {
    const row = page.getByRole("row", { name: /total/ });
    await row.hover();
    const before = await row.boundingBox();
    await put("earlier", "first");
    await put("total", "eight");
    await see(page, "1 new row", "eight");
    assert.deepEqual(await row.boundingBox(), before);
    await page.mouse.move(0, 0);
    await see(page, "earlier");
    assert.equal(await page.evaluate(() => document.getAnimations().length), 0);
});

test("the keyboard filters, opens and closes, and Back restores a key with dots", async () => {
    const key = "a/../50% & #?";
    await put(key, MARKUP);
    await page.keyboard.press("/");
    await page.keyboard.type("50%");
    await gone(page, "earlier");
    await page.getByRole("row", { name: /50%/ }).press("Enter");
    await see(panel, MARKUP);
    await page.keyboard.press("Escape");
    await panel.waitFor({ state: "detached" });
    await page.goBack();
    await see(panel, key);
    assert.deepEqual(Object.fromEntries(new URL(page.url()).searchParams), { q: "50%", key });
});

test("a large integer, 256 KiB and binary data survive view, edit and download", async () => {
    const large = `${'{"id":9007199254740993,"text":"'.padEnd((256 << 10) - 2, "word ")}"}`;
    const cases = [
        ["large", large, '"id": 9007199254740993', large.replace("word", "ward"), "utf8"],
        ["binary", [0xff, 0, 13, 10], "ff 00 0d 0a", "/gANCg==", "base64"],
    ];
    for (const [key, value, shown, edited, encoding] of cases) {
        await put(key, value);
        await shop.go(page, `${STATE}?key=${key}`);
        await see(panel, shown);
        assert.ok((await downloaded()).equals(Buffer.from(value)));
        await press(panel, "Edit");
        assert.ok((await dialog.getByLabel("Value").inputValue()) === Buffer.from(value).toString(encoding));
        await dialog.getByLabel("Value").fill(edited);
        await press(dialog, "Save");
        await dialog.waitFor({ state: "detached" });
        assert.ok((await get(key)).equals(Buffer.from(edited, encoding)));
    }
});

test("a copied command keeps quotes and dollars, also on a page without the clipboard API", async () => {
    const text = `-it's "$HOME" \\ \`date\` !`;
    await find("add ent", "Add entry");
    await page.keyboard.press("Enter");
    await dialog.getByLabel("Key").fill(text);
    await dialog.getByLabel("Value").fill(`${text}\n`);
    await page.evaluate(() => void Object.defineProperty(navigator, "clipboard", { configurable: true }));
    await press(dialog, "Copy as command");
    await see(page, "Copied");
    await page.evaluate(() => delete navigator.clipboard);
    await look(page, "action");
    await ada.sh(await clipboard(page));
    assert.equal(String(await get(text)), `${text}\n`);
    await page.keyboard.press("Escape");
});

test("a destructive action says what is lost, and the past is read-only", async () => {
    await press(panel, "Delete…");
    await see(dialog, "is lost");
    await press(dialog, "Cancel");
    await shop.go(page, `${STATE}?at=2`);
    await see(page, "The room at revision 2");
    assert.ok(await page.getByRole("button", { name: "Add entry" }).isDisabled());
    await press(page, "Back to now");
});

test("the commands under Connect write to the room", async () => {
    await press(page, "Connect");
    await press(dialog, "Shell");
    const commands = await dialog.locator("pre").allTextContents();
    await press(dialog, "Close");
    // The proxy for CONSOLE_ASSETS does not pass gRPC on.
    await shop.sh(commands.join("\n").replace(cluster.url, cluster.address));
    await see(reader, "greeting");
});

test("Ctrl K finds rooms and queues, and a phone reaches a pin through its menu", async () => {
    await Promise.all([ada.room("support-desk"), room.queue("invoices").send(1)]);
    await choose("Room menu", "Pin to the sidebar");
    await find("in", "invoices");
    await look(page, "go-to");
    await page.keyboard.press("Enter");
    await heading("invoices");
    await find("desk", "support-desk");
    await page.keyboard.press("Enter");
    await heading("support-desk");
    const wide = page.viewportSize();
    await page.setViewportSize({ width: 390, height: 844 });
    await press(page, "Menu");
    await page.getByRole("link", { name: "checkout" }).click();
    await heading("checkout");
    await page.setViewportSize(wide);
});

test("without a gateway the data stays and shows its age, and then is live again", async () => {
    await shop.go(page, STATE);
    await see(page, "eight");
    await cluster.gateway.kill();
    await see(page, /Reconnecting · data from/, "eight");
    await cluster.heal();
    await put("total", "nine");
    for (const person of [page, reader]) await see(person, "nine", "Live view");
});

test("a revoked person is told so", async () => {
    await shop.sh("conclave participants revoke Bela");
    await see(reader, "Your sign-in has ended");
    await reader.close();
});

test("many tabs share the sign-in and the theme, stay live, and sign out together", async () => {
    const tabs = [page];
    // Four tabs already have more streams than Chromium has HTTP connections to one host.
    while (tabs.length < 10) {
        tabs.push(await page.context().newPage());
        await tabs.at(-1).goto(shop.url(STATE));
        await see(tabs.at(-1), "total");
    }
    await put("total", "for all tabs");
    for (const tab of tabs) await see(tab, "for all tabs");
    for (const tab of tabs.splice(2)) await tab.close();
    await press(page, "Switch to the dark theme");
    await tabs[1].locator("html[data-theme=dark]").waitFor();
    await choose("Account", "Sign out");
    for (const tab of tabs) {
        await see(tab, "Sign in to Conclave");
        assert.deepEqual(await tab.evaluate(() => Object.keys(sessionStorage)), ["conclave.era"]);
    }
    await tabs[1].close();
});

test("a link of the form /#room= creates its room, and opens its document", async () => {
    await page.goto(shop.url(`/#room=fresh&document=plan&token=${ada.token}`));
    await heading("fresh");
    assert.ok(page.url().startsWith(shop.url("rooms/fresh/documents?path=plan")));
    await until(() => ada.raw.describeDocument({ name: "rooms/fresh/documents/plan" }));
});

test("an operator creates and opens a project, and each project keeps its own credential", async () => {
    await choose("Switch project", "Use another key");
    await signIn(cluster.operatorKey, dialog);
    await page.waitForURL(/\/p\/default$/);
    await choose("Switch project", "Create project");
    await dialog.getByLabel("Name").fill("frame-two");
    await press(dialog, "Create project");
    await press(page, "Open as operator");
    await press(dialog, "Open as operator");
    await heading("Home");
    await see(page.getByTitle("Switch project"), "frame-two");
    await choose("Switch project", "frame");
    await see(page.getByTitle("Account"), "Ada");
});
