// parc's dashboard, with parc's own tokens and as a tab of a room.

import {
    MARKUP,
    assert,
    clipboard,
    cluster,
    gone,
    library,
    look,
    open,
    press,
    project,
    see,
    test,
    until,
} from "./rig.mjs";

const games = await project("games");
const { token, view_token: viewToken } = await games.http("POST", "/parc/rooms", { id: "auction" });
const roomOf = (token) => new library.ParcRoom(cluster.address, "auction", token);
const join = async (id) => (await games.http("POST", "/parc/rooms/auction/agents", { id, role: "bidder" })).token;
const [adaToken, belaToken] = await Promise.all(["ada", "bela"].map(join));
const [owner, ada, bela] = [token, adaToken, belaToken].map(roomOf);
await owner.invoke("_batch_set_state", {
    writes: [
        { key: "bid", value: 120 },
        { key: "_dashboard", merge: { title: "Spring auction", pinned_views: ["highest", "bidders"] } },
    ],
});
await owner.invoke("_register_view", { id: "highest", description: "Highest bid", expr: "state._shared.bid" });
await owner.invoke("_register_view", { id: "bidders", description: "Bidders", expr: "size(agents)" });
const params = { amount: { type: "number", description: "In euros" }, lot: { enum: ["vase", "clock"] } };
await owner.invoke("_register_action", {
    id: "bid",
    description: "Raise the highest bid",
    params,
    writes: [{ key: "bid", value: "params.amount", expr: true }],
});
await bela.invoke("_set_state", { key: "budget", value: 900 });
await bela.invoke("_send_message", { body: MARKUP });

const page = await open(`${cluster.url}/?room=auction#token=${adaToken}`);
const tab = (name, on = page) => on.getByRole("tab", { name }).click();

test("an agent's link shows the room, without private state, and marks nothing as read", async () => {
    await see(page, "Spring auction", "bela", "Highest bid");
    assert.doesNotMatch(page.url(), /token/);
    await tab("State");
    await see(page, "_dashboard");
    await gone(page, "budget");
    await tab("Messages");
    await see(page, MARKUP);
    assert.equal(await ada.evaluate("messages.unread"), 1);
    await page.getByLabel("New message").fill("I will take the vase");
    await press(page, "Send");
    await see(page, "I will take the vase");
    await look(page, "parc-messages");
});

test("an action is a form whose numbers stay exact, and whose command works", async () => {
    await tab("Actions");
    await page.getByRole("row", { name: /Raise the highest/ }).click();
    await page.getByLabel("lot").selectOption({ label: "vase" });
    await page.getByLabel("amount").fill("150");
    await look(page, "parc");
    await press(page, "Copy as command");
    await cluster.sh(await clipboard(page), { CONCLAVE_TOKEN: adaToken });
    assert.equal(await owner.evaluate("views.highest"), 150);
    await page.getByLabel("amount").fill("true");
    await press(page, "Invoke");
    await see(page, "invalid_param_type");
    await page.getByLabel("amount").fill("9007199254740993");
    await press(page, "Invoke");
    await tab("Views");
    await see(page.getByRole("table"), "9007199254740993");
    await tab("Audit");
    await see(page, "invalid_param_type", '"lot": "vase"');
    await look(page, "parc-audit");
});

test("an expression gives its value or its error", async () => {
    await tab("Expressions");
    for (const [expression, answer] of [
        ["1 +", "cel_error"],
        ["self + '!'", '"ada!"'],
    ]) {
        await page.getByRole("textbox", { name: "Expression" }).fill(expression);
        await press(page, "Evaluate");
        await see(page, answer);
    }
    await look(page, "parc-expressions");
});

test("the view token only reads, and only the room token views as another agent", async () => {
    await press(page, "Change token");
    await page.getByLabel("Token", { exact: true }).fill(viewToken);
    await press(page, "Open");
    await tab("Messages");
    await see(page, "Read-only");
    assert(await page.getByLabel("New message").isDisabled());
    await assert.rejects(ada.poll({ view_as: "bela" }), { reason: "identity_mismatch" });
    await assert.rejects(owner.poll({ view_as: "cleo" }), { code: "NOT_FOUND" });
    const { messages, last } = await owner.poll({ latest: true, messages_limit: 1 });
    assert.equal(messages[0].key, `${last.messages}`);
});

test("the room's events fold away heartbeats, and show them on request", async () => {
    const overview = await games.open("rooms/auction");
    const events = overview.getByRole("region", { name: "Events" });
    await see(events, /^Show \d+ heartbeats?$/, "Committed");
    assert.doesNotMatch(await events.innerText(), /(Set|Changed) parc\/presence/);
    const rows = await events.getByRole("row").allInnerTexts();
    const folded = await events.getByRole("button", { name: /heartbeat/ }).innerText();
    await bela.invoke("_heartbeat", { status: "thinking" });
    await gone(events, folded);
    assert.deepEqual(await events.getByRole("row").allInnerTexts(), rows);
    await look(overview, "parc-events");
    await events.getByRole("button", { name: /heartbeat/ }).click();
    await see(events, /^Hide \d+ heartbeats?$/, "parc/presence/");
    await overview.close();
});

test("the owner acts as an agent in the console, and the viewer sees it, with a host lost", async () => {
    const second = await games.open("rooms/auction/actions?tab=state");
    await see(second, "budget");
    await look(second, "parc-state");
    await second.getByLabel("View and act as").selectOption("ada");
    await gone(second, "budget");
    await (await cluster.leaderOf("auction", games.name)).kill();
    await until(() => bela.invoke("_heartbeat"));
    await tab("Messages", second);
    await second.getByLabel("New message").fill("Going once");
    await press(second, "Send");
    await page.getByRole("row", { name: /ada.*Going once/ }).waitFor();
});
