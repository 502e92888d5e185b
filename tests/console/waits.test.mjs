// Jobs that wait: their steps, children and signals, a room's open waits, and the jobs of dead letters.

import { range, reject, send } from "./queues/fill.mjs";
import { MARKUP, assert, clipboard, gone, look, press, project, see, test, until } from "./rig.mjs";
import { copiedCommand, dialog, field, openRow, panel, submit, tabTo } from "./steps.mjs";

const LAPTOP = { viewport: { width: 1280, height: 800 } };
const DAY = { seconds: 86_400n };
const KEPT = { keepResult: DAY };
const desk = await project("waits");
const [ada, { raw, room: openRoom }] = await Promise.all([desk.person("Ada"), desk.person("desk", { role: "agent" })]);
const room = await openRoom("help");
const page = await ada.open("rooms/help/queues?show=waits", LAPTOP);
const steps = panel(page).getByRole("list", { name: "Steps and waits" });
const queue = (name) => `rooms/help/queues/${name}`;
const json = (text) => ({ data: Buffer.from(text), contentType: "application/json" });
const stepOf = async ({ name }, step) => (await raw.getJobStep({ name, step })).step;
const valueOf = async ({ name }, step) => {
    const { data, contentType } = (await raw.getJobStep({ name, step })).result;
    return [String(Buffer.from(data)), contentType];
};

/** Leases the next item, and returns the fence of its job. */
async function lease(name) {
    const request = {
        parent: queue(name),
        consumer: "agent-1",
        maxItems: 1,
        wait: { seconds: 20n },
        lease: { seconds: 3600n },
    };
    const [{ id }] = (await raw.receiveItems(request)).deliveries;
    return { name: `rooms/help/jobs/${name}-${id.item}`, attempt: id.attempt, id };
}

/** Sends a job, parks it until a signal comes, and opens its panel. */
async function parked(name, signal = "approval") {
    await send(raw, queue(name), ["refund"], KEPT);
    const job = await lease(name);
    await raw.beginJobWait({ ...job, step: "verdict", signal });
    await raw.parkJob({ ...job, steps: ["verdict"] });
    await desk.go(page, `rooms/help/queues/${name}?show=jobs&job=${name}-${job.id.item}`);
    await see(panel(page), `${name}-${job.id.item}`, "parked", "verdict");
    return job;
}

/** Returns true if a wait for this signal ends at once, because the job has kept one. */
async function hasKept(job, signal) {
    return (await raw.beginJobWait({ ...job, step: "probe", signal })).stepNumber > 0;
}

let ticket;

test("a parked job shows its waits, its steps in order and its children, and links lead there and back", async () => {
    await see(page, "No job is waiting");
    await look(page, "waits-empty");
    await send(raw, queue("tickets"), ["Where is my refund?"], KEPT);
    ticket = await lease("tickets");
    await raw.updateJob({ ...ticket, step: "read", result: json(`{"account": 9007199254740993}`) });
    await raw.updateJob({ ...ticket, step: "charge", failed: true, result: json(`{"message": "card expired"}`) });
    for (const step of ["look-up", "ask-bank"])
        await raw.spawnJob({ ...ticket, step, queue: "research", item: { body: Buffer.from(step) } });
    const child = await lease("research");
    await raw.nackDeliveries({
        parent: queue("research"),
        deliveries: [child.id],
        reject: true,
        reason: "no such order",
    });
    await until(async () => (await stepOf(ticket, "look-up")).number === 3);
    await raw.beginJobWait({ ...ticket, step: "verdict", signal: "approval", timeout: DAY });
    await raw.beginJobWait({ ...ticket, step: "cool-off", timeout: DAY });
    await raw.parkJob({ ...ticket, steps: ["verdict"] });

    await see(page, "the signal “approval”", "the end of a sleep", "the child research-2");
    await look(page, "waits-list");
    await page.getByRole("row").filter({ hasText: "verdict" }).press("Enter");
    await see(panel(page), "parked", /Waits for the signal “approval” until 20/, /Sleeps until 20/);
    await see(steps, "The child research-1 failed");
    assert.deepEqual(await steps.locator(".badge").allInnerTexts(), ["1", "2", "3", "…", "…", "…"]);
    await look(page, "waits");
    await steps.getByLabel("Value of read").press("Enter");
    await steps.getByLabel("Error of look-up").press("Enter");
    await see(steps, "9007199254740993", "no such order");
    await look(page, "job-values");

    await steps.getByRole("link", { name: "research-2" }).press("Enter");
    await see(panel(page), "waiting", "Parent");
    await until(() => panel(page).evaluate((aside) => aside === document.activeElement));
    await panel(page).getByRole("link", { name: "tickets-1" }).press("Enter");
    await see(page, "3 open waits");
    await look(page, "job-parked");
    await panel(page).getByRole("link", { name: "tickets #1" }).click();
    await see(panel(page), "Where is my refund?", "Parked", "the end of a wait");
    await page.getByRole("tab", { name: "Delayed" }).click();
    await see(page.getByRole("row"), "parked");
});

test("a reader sees the wait, and the locked buttons name the scope", async () => {
    const reader = await desk.person("Bela", { scopes: ["rooms.read", "queues.list", "queues.read", "queues.send"] });
    const other = await reader.open("rooms/help/queues?show=waits&job=tickets-1", { phone: true });
    for (const name of ["Signal…", "Signed link…"])
        assert.match(await other.getByRole("button", { name }).getAttribute("title"), /queues\.signal=tickets/);
    await other.close();
});

test("a double click gives one signal, whose JSON keeps its bytes, and bad JSON is refused", async () => {
    const value = `{"refund": 9007199254740993, "note": "${MARKUP}"}`;
    await desk.go(page, "rooms/help/queues?show=waits&job=tickets-1&wait=verdict");
    await see(steps, "cool-off");
    await press(page, "Signal…");
    await see(dialog(page), "This ends the wait “verdict”");
    await field(dialog(page), "Format").selectOption("JSON");
    await field(dialog(page), "Value").fill("yes");
    await press(dialog(page), "Give signal");
    await see(dialog(page), "not valid JSON");
    await field(dialog(page), "Value").fill(value);
    await dialog(page).getByLabel("Also if").check();
    await look(page, "signal");
    // Both submissions come before the button can be disabled.
    await dialog(page)
        .locator("form")
        .evaluate((form) => [form.requestSubmit(), form.requestSubmit()]);
    await see(steps, "Got the signal “approval” from Ada");
    assert.deepEqual(await valueOf(ticket, "verdict"), [value, "application/json"]);
    await dialog(page).waitFor({ state: "detached" });
    ticket = await lease("tickets");
    assert.equal(await hasKept(ticket, "approval"), false);
});

test("a signal is given by keyboard alone, as text", async () => {
    const job = await parked("keys", MARKUP);
    await see(steps, MARKUP);
    const button = page.getByRole("button", { name: "Signal…" });
    await tabTo(page, button);
    await page.keyboard.press("Enter");
    await tabTo(page, field(dialog(page), "Value"));
    await page.keyboard.type("42");
    await tabTo(page, dialog(page).getByRole("button", { name: "Give signal" }));
    await page.keyboard.press("Enter");
    await see(steps, "from Ada");
    assert.deepEqual(await valueOf(job, "verdict"), ["42", "text/plain"]);
});

test("a form whose signal another person has given keeps its draft, and gives nothing", async () => {
    const job = await parked("races");
    await press(page, "Signal…");
    await field(dialog(page), "Value").fill("no");
    await raw.signalJob({ name: job.name, signal: "approval", value: json(`"yes"`) });
    await press(dialog(page), "Give signal");
    await see(dialog(page), "The wait “verdict” has ended since you opened this form");
    await raw.signalJob({ name: job.name, signal: "early" });
    await field(dialog(page), "Signal").fill("early");
    await press(dialog(page), "Give signal");
    await see(dialog(page), "has had the signal “early” already");
    assert.equal(await hasKept(await lease("races"), "approval"), false);
    await raw.cancelJob({ name: job.name });
    await see(dialog(page), "This job has ended");
    assert.equal(await field(dialog(page), "Value").inputValue(), "no");
    await page.keyboard.press("Escape");
    await raw.deleteJob({ name: job.name });
    await see(panel(page), "This job has no record");
});

test("a signed link and the copied commands give the signal", async () => {
    const job = await parked("links", "-o k");
    await press(page, "Signed link…");
    await field(dialog(page), "Value").fill("x".repeat(1025));
    await press(dialog(page), "Create link");
    await see(dialog(page), "longer than 1 KiB");
    await field(dialog(page), "Value").fill("it's $HOME");
    assert.match(await ada.sh(await copiedCommand(page)), /^http/);
    await look(page, "signal-link-form");
    await press(dialog(page), "Create link");
    await see(dialog(page), "can give the signal “-o k” once");
    await look(page, "signal-link");
    await press(dialog(page), "Copy link");
    const link = await clipboard(page);
    await press(dialog(page), "Done");
    const guest = await page.context().newPage();
    await guest.goto(link);
    await guest.getByRole("button").click();
    await see(steps, "from Ada");
    await guest.close();
    assert.deepEqual(await valueOf(job, "verdict"), ["it's $HOME", "text/plain"]);

    const second = await parked("commands", "-o k");
    await press(page, "Signal…");
    await field(dialog(page), "Value").fill("-it's $HOME");
    await ada.sh(await copiedCommand(page));
    assert.equal((await valueOf(second, "verdict"))[0], "-it's $HOME");
    await page.keyboard.press("Escape");
});

test("a dead letter links to its job, which keeps its id and steps through a redrive", async () => {
    await send(raw, queue("refunds"), ["order 7"], KEPT);
    const job = await lease("refunds");
    await raw.updateJob({ ...job, step: "pay", result: json("1") });
    await raw.nackDeliveries({
        parent: queue("refunds"),
        deliveries: [job.id],
        reject: true,
        reason: "no mail server",
    });
    await reject(raw, queue("refunds"), ["without a record"], "unknown");
    await desk.go(page, "rooms/help/queues/refunds?state=dead");
    await openRow(page, "without a record");
    await see(panel(page), "refunds #2", "Rejected");
    await openRow(page, "order 7");
    await see(panel(page), "refunds #1", "refunds-1");
    await look(page, "dead-letter");
    await press(panel(page), "Redrive this one");
    await see(dialog(page), "keeps its id");
    await look(page, "redrive");
    await page.keyboard.press("Escape");
    await panel(page).getByRole("link", { name: "refunds-1" }).click();
    await see(panel(page), "failed", "no mail server", "pay");
    await panel(page).getByRole("link", { name: "Dead letters of refunds" }).click();
    await press(page, "Redrive all…");
    await see(dialog(page), "2 items will return");
    await submit(page, "Redrive all");
    await page.goBack();
    await see(panel(page), "refunds-1", "waiting", "pay");
});

test("the one parked job among many is found by its state, and a long journal unfolds", async () => {
    await send(raw, queue("many"), ["first"], KEPT);
    const job = await lease("many");
    await send(raw, queue("many"), range(600, String), { ...KEPT, delay: DAY });
    await Promise.all(range(105, (index) => raw.updateJob({ ...job, step: `step-${index}`, result: json("1") })));
    await parked("many");
    await press(panel(page), "Close");
    await field(page, "State of the jobs").selectOption("Parked");
    await see(page.getByRole("table"), "many-602");
    assert.equal(await page.getByRole("row").count(), 2);
    await field(page, "State of the jobs").selectOption("Running");
    await openRow(page, "many-1");
    await see(panel(page), "105 steps");
    assert.equal(await steps.getByRole("listitem").count(), 100);
    await press(panel(page), "Show 5 earlier steps");
    assert.deepEqual(
        await steps.locator(".badge").allInnerTexts(),
        range(105, (index) => String(index + 1)),
    );
    await field(page, "State of the jobs").selectOption("Failed");
    await see(page, "No job has this state");
    await press(panel(page), "Close");
    await look(page, "jobs-no-match");
});

test("a handler's stream links to its job, whose step shows its result, and a signal completes it", async () => {
    const handle = await room.queue("answers").submit("question");
    void room.queue("answers").work(async (job) => {
        await job.step("draft", async () => {
            await room.stream("answer").write((out) => out.append("Dear customer"), { job });
            return "drafted";
        });
        return job.waitFor("approval");
    });
    await until(async () => (await handle.status()).state === "parked");
    await desk.go(page, "rooms/help/streams?path=answer");
    await panel(page).getByRole("link", { name: "answers-1" }).click();
    await steps.getByLabel("Value of draft").click();
    assert.equal(await steps.locator("pre").innerText(), `"drafted"`);
    await press(page, "Signal…");
    await submit(page, "Give signal", { Value: "approved" });
    assert.equal(await handle.result(), "approved");
    await see(panel(page), "complete", "Result");
    await page.reload();
    await see(panel(page), "complete");
    await gone(panel(page), "Signal…");
    await look(page, "job-complete");
});

test("the scope for signals is among the common ones", async () => {
    const owner = await desk.open("rooms/help/people");
    await press(owner, "Create key");
    await press(dialog(owner), "Read and write");
    assert.match(await field(dialog(owner), "Scopes").inputValue(), /^queues\.signal$/m);
});
