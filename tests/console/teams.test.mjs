// The screens of teams: an owner, a second person and a spectator, beside scripted agents.

import { MARKUP, assert, clipboard, cluster, gone, look, open, press, project, see, test, until } from "./rig.mjs";
import { drag } from "./steps.mjs";
import { agentOf, playStorefront } from "./teams/agents.mjs";

const site = await project("studio");
const [ada, bela] = await Promise.all([site.person("Ada"), site.person("Bela", { scopes: ["mesh"] })]);
const team = ada.client.teams.get("storefront");
const page = await ada.open("teams", { dark: true });
const dialog = page.getByRole("dialog");
const group = (name, on = page) => on.getByRole("group", { name, exact: true });
const card = (name) => page.getByRole("region", { name, exact: true });
const field = (name, on = dialog) => on.getByLabel(name, { exact: true });
let agents, second, spectator;

async function go(path) {
    await page.mouse.move(0, 0);
    await site.go(page, `teams/storefront${path}`);
}

async function fill(action, fields = {}, scope = page) {
    await press(scope, action);
    for (const [name, value] of Object.entries(fields)) await field(name).fill(value);
}

async function submit() {
    await dialog.locator("[type=submit]").press("Enter");
    await dialog.locator("[type=submit]").waitFor({ state: "detached" });
    await page.mouse.move(0, 0);
}

/** Runs the open dialog's command instead of its action. */
async function runCommand() {
    await dialog.getByRole("button", { name: "Copy as command" }).press("Enter");
    const command = await clipboard(page);
    await page.keyboard.press("Escape");
    await page.mouse.move(0, 0);
    return ada.sh(command);
}

async function write(on, text) {
    await field("Message", on).fill(text);
    await on.keyboard.press("Enter");
    await on.mouse.move(0, 0);
}

test("the first steps tick themselves off", async () => {
    await see(page, "No teams yet", "1 of 4 done");
    await look(page, "teams-empty");
    await fill("Create team", { Name: "storefront" });
    await submit();
    await see(page, "2 of 4 done", "No tasks yet", "No messages yet");
    await look(page, "team-empty");
    await fill("Add agent", { Name: "lead", Role: "Plans the work, and asks Ada for decisions" });
    await submit();
    await go("/agents");
    await agentOf(ada.token, team.name, "lead")("status");
    await see(page, "3 of 4 done");
    agents = await playStorefront(team, ada.token);
    await gone(page, "First steps");
    await look(page, "team-agents");
});

test("looking at a team marks no message as read", async () => {
    await go("");
    await see(
        page,
        "3 working, 1 waiting, 1 offline",
        "3 of 10 done",
        "Wrote to you",
        "To you · 1",
        "Not read yet: backend is working",
        "1 failed call",
    );
    await page.getByRole("img", { name: "backend and frontend: 4 messages" }).waitFor();
    await press(page, "Pin");
    await page.mouse.move(0, 0);
    await look(page, "team");
    await press(page, "2 replies");
    await see(page, "Are totals in cents?");
    await press(group("backend"), "backend");
    await see(page, "Last report");
    await look(page, "team-agent");
    assert.deepEqual([(await team.agent("backend")).unread, (await team.inbox()).length], [1, 1]);
    await site.go(page, "teams");
    await see(page, "1 to you");
    await look(page, "teams");
});

test("a reply wakes the agent, under the person's name", async () => {
    await go("?chat=you");
    await press(page, "Reply");
    await write(page, "Ship with the old one.");
    const [{ from, text, reply_to }] = (await agents.answer).messages;
    assert.deepEqual([from, text, reply_to > 0], ["@Ada", "Ship with the old one.", true]);
    await gone(page, "To you · 1");
});

test("a second person and a spectator see changes live, and users' text as text", async () => {
    await go("/people");
    await fill("Add person", { Name: "Bela", Role: MARKUP });
    await runCommand();
    await fill("Spectator link");
    await submit();
    const url = await dialog.locator("pre").textContent();
    await press(dialog, "Done");
    [second, spectator] = await Promise.all([bela.open("teams/storefront"), open(url)]);
    await go("/tasks");
    await fill("Add task", { Title: `-'$(x)' ${MARKUP}` });
    await runCommand();
    await write(second, `Hello ${MARKUP}`);
    for (const on of [second, spectator]) await see(on, `-'$(x)' ${MARKUP}`, `Hello ${MARKUP}`);
    assert.equal(await spectator.locator("textarea, [draggable], a").count(), 0);
    await look(spectator, "team-spectator");
});

test("tasks move by dragging and by keyboard", async () => {
    await drag(page.getByRole("button", { name: "Write the release notes" }), group("Done"));
    await submit();
    await see(group("Done", second), "Write the release notes");
    await page.getByRole("button", { name: "Upgrade the payment library" }).press("Shift+ArrowLeft");
    await runCommand();
    await see(group("Open").locator(":focus"), "Upgrade the payment library");
    await page.keyboard.press("Shift+ArrowRight");
    await field("Assignee").selectOption("tester");
    await submit();
    await go("/tasks?task=t3");
    await fill("Edit task", { Title: "Keep saved cards" });
    await submit();
    await see(card("Task #3"), "Keep saved cards", "tester");
    await look(page, "team-tasks");
});

test("memory and scratchpad are edited, and a conflict shows both texts", async () => {
    await go("/memory?of=backend&key=style");
    await fill("Edit note", { Text: MARKUP });
    await submit();
    assert.equal((await agents.backend("recall", { key: "style" })).value, MARKUP);
    await see(card("Memory"), MARKUP);
    await look(page, "team-memory");
    await go("/scratchpad?key=orders-api");
    await see(page, "9007199254740993", "backend");
    await look(page, "team-scratchpad");
    await fill("Edit entry", { Text: "by Ada" });
    await agents.frontend("scratchpad_set", { key: "orders-api", value: "by frontend" });
    await press(dialog, "Save");
    await see(dialog, "− by frontend", "+ by Ada");
    await press(dialog, "Overwrite");
    await dialog.waitFor({ state: "detached" });
    assert.equal((await team.padEntry("orders-api")).by, "@Ada");
});

test("the replay shows the past, read-only, and plays", async () => {
    await go("/replay");
    await see(page, "wrote the scratchpad entry");
    await look(page, "team-replay");
    await go("/replay?kind=failed");
    await page.getByText("failed with task_taken").waitFor();
    await go("/replay?q=claimed+%231+Seed");
    await page.getByText("claimed #1 Seed").click();
    await page.getByRole("link", { name: "Show the team at this step" }).click();
    await see(page, "0 of 1 done", "Read-only");
    assert.ok(await field("Message", page).isDisabled());
    await press(page, "Play");
    await see(group("Done"), "Seed data");
    await press(page, "Back to now");
    await see(page, "4 of 11 done");
});

test("all views stay live through the loss of the room's leader and of the gateway", async () => {
    await (await cluster.leaderOf(team.name, site.name)).kill();
    await cluster.gateway.kill();
    await see(spectator, "Reconnecting", "Order history page");
    cluster.gateway.start();
    await team.send("@Bela", "Still here?");
    for (const on of [page, second, spectator]) await see(on, "Still here?", "Live view");
    await second.close();
});

test("revoking closes a spectator's view, and ends a guest", async () => {
    await go("/people");
    await fill("Invite", { Agent: "reviewer" });
    const [invite] = /mc_inv_\w+/.exec(await runCommand());
    await ada.http("POST", "/mesh/v1/join", { invite, display_name: "Chen" });
    await see(page, "Chen", "used");
    await look(page, "team-people");
    await fill("Revoke", {}, card("Spectator links"));
    await runCommand();
    await see(spectator, "This link has ended");
    assert.doesNotMatch(await spectator.textContent("body"), /storefront|backend/);
    await fill("Revoke", {}, card("Guests"));
    await submit();
    assert.deepEqual(await team.guests(), []);
});

test("the socket refuses a bad first message", async () => {
    const url = `${cluster.url.replace("http", "ws")}/mesh/v1/meshworks/storefront/events`;
    const errors = await spectator.evaluate((url) => {
        const errorAfter = (first) =>
            new Promise((resolve) => {
                const socket = new WebSocket(url);
                socket.onopen = () => socket.send(first);
                socket.onmessage = ({ data }) => resolve(JSON.parse(data).error);
            });
        return Promise.all(['{"key":"wrong"}', "{}", new Uint8Array(1), "x".repeat(40_000)].map(errorAfter));
    }, url);
    assert.deepEqual(errors, ["unauthorized", ...Array(3).fill("invalid_arguments")]);
});

test("an administrator joins a team; nodes keep their places, and above 30 agents there is a list", async () => {
    const crowd = await bela.client.teams.create("crowd");
    const add = async (from, to) => {
        for (let n = from; n <= to; n++) await crowd.addAgent(`agent-${n}`, "Crawls");
    };
    await add(1, 12);
    await site.go(page, "teams/crowd");
    await press(page, "Join team");
    const place = await group("agent-7").boundingBox();
    await crowd.removeAgent("agent-2");
    await add(13, 31);
    await see(group("Graph"), "agent-31");
    const { x, y } = await group("agent-7").boundingBox();
    // The page's new scroll bar takes a few pixels in Firefox. The next cell is 150 pixels away.
    assert.ok(y === place.y && Math.abs(x - place.x) < 10, `it moved from ${place.x}, ${place.y} to ${x}, ${y}`);
    await look(page, "team-30");
    await page.mouse.move(0, 0);
    const last = 201;
    await add(32, last);
    await see(page, `${last - 1} offline`);
    await page.getByRole("table", { name: "Agents" }).evaluate((list) => list.scrollTo(0, list.scrollHeight));
    await see(page, `agent-${last}`);
    await until(async () => (await page.getByRole("row").count()) < 30);
    await look(page, "team-crowd");
});
