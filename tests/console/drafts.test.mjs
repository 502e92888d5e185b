// A person's typing, another person's change and a sign-out all last.

import { assert, cluster, connect, freeAddress, gone, look, open, press, project, see, test, until } from "./rig.mjs";
import { choose, dialog, field, openRow, panel, refuseBundles, submit } from "./steps.mjs";

const shop = await project("drafts");
const [ada, bela] = await Promise.all([shop.person("Ada"), shop.person("Bela")]);
const { raw } = bela;
const parent = "rooms/checkout";
const room = await bela.room("checkout");
const viewport = { width: 1280, height: 800 };
const page = await ada.open("rooms/checkout", { viewport });
const show = (path) => shop.go(page, `${parent}/${path}`);
const named = (path) => ({ name: `${parent}/${path}` });
const editor = page.locator(".cm-content");
const textOf = async (path) => JSON.parse((await raw.describeDocument(named(`documents/${path}`))).json).text;
const warnsOnLeaving = () => page.evaluate(() => !dispatchEvent(new Event("beforeunload", { cancelable: true })));
const sizeOf = async (queue) => (await raw.getQueue(named(`queues/${queue}`))).queue.size;

async function openDocument(path) {
    await raw.editText({ ...named(`documents/${path}`), root: "text", edits: [{ insert: "Start" }] });
    await show(`documents?path=${path}`);
    await see(editor, "Start");
    await editor.press("Control+End");
}

/** Runs `work` while the gateway is down. */
async function offline(work) {
    await cluster.gateway.kill();
    try {
        await work();
    } finally {
        await cluster.heal();
    }
}

test("a quota takes 1.5 GB, and keeps its cap on spending", async () => {
    await shop.sh("conclave quota set --room checkout --model-tokens-per-day 5000");
    const owner = await shop.open("rooms/checkout/settings", { viewport });
    await see(owner, "Model tokens per day", "5,000");
    await press(owner, "Edit quota");
    await submit(owner, "Save", { "Stored data": "1.5 GB" });
    const [{ storedBytes, modelTokensPerDay }] = (await shop.raw.listQuotas({})).quotas;
    assert.deepEqual([storedBytes, modelTokensPerDay], [1_500_000_000n, 5000n]);
    await owner.close();
});

test("a rule that becomes public keeps its folder and its settings, and the form names what it publishes", async () => {
    const target = { case: "files", value: { folder: "site", index: "start.html", cors: true } };
    const { route } = await raw.createRoute({ parent, domain: "drafts.localhost", rules: [{ path: "/", target }] });
    await show("routes?route=drafts.localhost");
    await press(page, "Set rule…");
    await field(dialog(page), "Path").fill("/");
    await field(dialog(page), "Public").check();
    await see(dialog(page), "Every visitor can read all files of the folder site");
    await look(page, "route-public");
    await submit(page, "Save");
    assert.deepEqual((await raw.getRoute(route)).route.rules, [{ ...route.rules[0], public: true }]);
});

test("a new name in a spec renames the service, and replaces no other", async () => {
    const spec = (name) => JSON.stringify({ metadata: { name }, external: { url: cluster.address } });
    for (const name of ["tax", "mail"])
        await raw.createService({ parent, source: { text: spec(name) }, paused: true, gatewayUrl: cluster.address });
    await show("services?service=tax");
    await choose(page, "Service actions", "Edit spec");
    await field(dialog(page), "Spec").fill(spec("mail"));
    await press(dialog(page), "Deploy");
    await dialog(page).getByRole("alert").waitFor();
    await submit(page, "Deploy", { Spec: spec("duty") });
    assert.deepEqual((await raw.listServices({ parent })).services.map(({ title }) => title).sort(), ["duty", "mail"]);
});

test("Overwrite keeps the other person's expiry, and a deletion needs a second look", async () => {
    await room.state.put("total", 1);
    await show("state?key=total");
    await press(page, "Edit");
    await field(dialog(page), "Value").fill("2");
    await raw.putEntry({ ...named("state/total"), value: Buffer.from("3"), ttl: { seconds: 9000n } });
    const { expireTime } = (await raw.getEntry(named("state/total"))).entry;
    await press(dialog(page), "Save");
    await see(dialog(page), /The expiry at .* stays/);
    await submit(page, "Overwrite");
    const { entry } = await raw.getEntry(named("state/total"));
    assert.deepEqual([Buffer.from(entry.value).toString(), entry.expireTime], ["2", expireTime]);
    await press(panel(page), "Delete…");
    await see(panel(page), "Changed by Ada");
    await until(async () => (await panel(page).getByText("Changed by").count()) === 2);
    await room.state.put("total", 4);
    await press(dialog(page), "Delete");
    await see(dialog(page), "2 → 4");
    await look(page, "deletion-conflict");
    await submit(page, "Delete anyway");
    assert.equal(await room.state.get("total"), undefined);
});

test("a form whose record is deleted leaves its text to copy", async () => {
    await show("services?service=mail");
    await choose(page, "Service actions", "Edit spec");
    await field(dialog(page), "Spec").fill("an hour of work");
    assert.ok(await warnsOnLeaving());
    await raw.deleteService(named("services/mail"));
    await see(page, "Your text was not saved");
    assert.equal(await field(dialog(page), "Spec").inputValue(), "an hour of work");
    await look(page, "orphaned-text");
    await submit(page, "Discard");
    assert.ok(!(await warnsOnLeaving()));
});

test("an SQL draft and an unsent message survive a look elsewhere", async () => {
    await raw.queryTables({ parent, sql: "CREATE TABLE rates (n BIGINT)" });
    await show("tables?table=rates&view=sql");
    await field(page, "SQL").fill("SELECT 6 * 7");
    await page.getByRole("tab", { name: "Columns" }).click();
    await show("messages");
    await field(page, "Message").fill("Half a thought");
    await show("tables?table=rates&view=sql");
    assert.equal(await field(page, "SQL").inputValue(), "SELECT 6 * 7");
    await press(page, "Run query");
    await see(page, /^42$/);
    assert.ok(await warnsOnLeaving());
    await show("messages");
    await press(page, "Post");
    await see(page.getByRole("table"), "Half a thought");
    await until(async () => !(await warnsOnLeaving()));
});

test("Edit and resend keeps its draft and sends nothing after another person has resent", async () => {
    const queue = `${parent}/queues/bills`;
    await raw.sendItems({ parent: queue, items: [{ body: Buffer.from("bad") }] });
    const { deliveries } = await raw.receiveItems({ parent: queue, maxItems: 1 });
    await raw.nackDeliveries({ parent: queue, deliveries: deliveries.map(({ id }) => id), reject: true });
    await show("queues/bills.dead");
    await openRow(page, "bad");
    await press(page, "Edit and resend");
    await field(dialog(page), "Body").fill("mended");
    await raw.purgeItems({ parent: `${queue}.dead` });
    await see(dialog(page), "so nothing is sent");
    assert.equal(await field(dialog(page), "Body").inputValue(), "mended");
    await submit(page, "Cancel");
});

test("Run now acts once for two presses of Enter", async () => {
    const settings = { queue: "runs", timing: { case: "cron", value: "0 3 29 2 *" } };
    await raw.createSchedule({ ...named("schedules/nightly"), settings });
    await show("schedules?schedule=nightly");
    await page.getByRole("button", { name: "Run now" }).evaluate(async (button) => {
        button.click();
        await new Promise((resolve) => setTimeout(resolve, 180));
        button.click();
    });
    await see(page, "The item is in its queue");
    await page.getByRole("button", { name: "Run now" }).hover();
    assert.equal(await sizeOf("runs"), 1n);
});

test("a write whose dialog is closed says that it goes on", async () => {
    const other = await ada.open("rooms/checkout/tables?table=rates&view=sql", { prepare: refuseBundles });
    await field(other, "SQL").fill("DELETE FROM rates");
    await press(other, "Run as write…");
    const { promise: released, resolve: release } = Promise.withResolvers();
    await other.route("**/QueryTables", (route) => released.then(() => route.continue()));
    await press(dialog(other), "Run as write");
    await submit(other, "Leave it running");
    await see(other, "cannot be cancelled");
    release();
    await see(other, "“Run as write” is done");
    await other.close();
});

test("sending again after a lost answer makes one item", async () => {
    const loseAnswers = () => {
        const send = window.fetch;
        window.fetch = async (url, request) => {
            const response = await send(url, request);
            if (window.losesAnswers) throw new TypeError("the answer was lost");
            return response;
        };
    };
    const other = await ada.open("rooms/checkout/queues/runs", { prepare: (page) => page.addInitScript(loseAnswers) });
    await press(other, "Send item");
    await other.evaluate(() => (window.losesAnswers = true));
    await press(dialog(other), "Send item");
    await see(dialog(other), "may or may not have taken effect");
    await other.evaluate(() => (window.losesAnswers = false));
    await submit(other, "Send item");
    assert.equal(await sizeOf("runs"), 2n);
    await other.close();
});

test("every character arrives while another person renames the document", async () => {
    const typed = " and sixty characters more, which are typed during a renaming.";
    await openDocument("plan");
    const typing = page.keyboard.type(typed, { delay: 40 });
    await until(async () => (await textOf("plan")).length > 10);
    await raw.renameDocument({ ...named("documents/plan"), newName: `${parent}/documents/agreed` });
    await typing;
    await page.waitForURL(/path=agreed/);
    await until(async () => assert.equal(await textOf("agreed"), `Start${typed}`));
});

test("an edit and a document outlast the gateway, also on another screen", async () => {
    await openDocument("notes");
    await offline(async () => {
        await page.keyboard.type(" offline");
        await show("schedules?schedule=nightly");
        await gone(page, "Start offline");
        assert.ok(await warnsOnLeaving());
        await choose(page, "Schedule actions", "Edit");
        await field(dialog(page), "Queue").fill("later");
        await press(dialog(page), "Save");
        await dialog(page).getByRole("alert").waitFor();
    });
    await submit(page, "Save");
    assert.equal((await raw.getSchedule(named("schedules/nightly"))).schedule.settings.queue, "later");
    await until(async () => assert.equal(await textOf("notes"), "Start offline"));
    await until(async () => !(await warnsOnLeaving()));
});

test("text typed offline follows a renaming, and can be copied after a deletion", async () => {
    const listen = await freeAddress();
    const second = cluster.spawn("gateway", `--listen=${listen}`);
    const elsewhere = connect(bela.token, { address: `http://${listen}` }).raw;
    await until(() => elsewhere.getCaller({}));
    await openDocument("old");
    await offline(async () => {
        await page.keyboard.type(" one");
        await elsewhere.renameDocument({ ...named("documents/old"), newName: `${parent}/documents/new` });
    });
    await until(async () => assert.equal(await textOf("new"), "Start one"));
    await see(page, "Saved at revision");
    await editor.press("Control+End");
    await offline(async () => {
        await page.keyboard.type(" two");
        await elsewhere.deleteDocument(named("documents/new"));
    });
    await second.kill();
    await see(page, "Your last edits were not saved", "Copy text");
    await show("state");
    assert.equal(await field(dialog(page), "text").inputValue(), "Start one two");
    await submit(page, "Discard");
});

test("a tab that was on another site during a sign-out comes back signed out", async () => {
    const away = await open(`${shop.url("rooms")}#token=${ada.token}`);
    const here = await away.context().newPage();
    await see(away, "checkout");
    await here.goto(shop.url("rooms"));
    await see(here, "checkout");
    await away.goto(`${cluster.url}/console/assets/licences.txt`);
    await choose(here, "Account", "Sign out");
    await see(here, "Sign in to Conclave");
    await away.evaluate(() => history.back());
    await see(away, "Sign in to Conclave");
    await here.reload();
    await see(here, "Sign in to Conclave");
    for (const tab of [away, here])
        assert.doesNotMatch(await tab.evaluate(() => JSON.stringify(sessionStorage)), /token/);
});
