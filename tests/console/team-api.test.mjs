// The API behind the screens of teams, through the TypeScript library.

import { assert, cluster, connect, project, test, until } from "./rig.mjs";
import { agentOf } from "./teams/agents.mjs";

const site = await project("team-api");
const [ada, eve] = await Promise.all(["ada", "eve"].map((name) => site.person(name, { scopes: ["mesh"] })));
const [team, other] = await Promise.all(["shop", "hidden-team"].map((name) => ada.client.teams.create(name)));
await Promise.all([team.addAgent("lead", "Plans"), other.addAgent("far", "")]);
const lead = agentOf(ada.token, "shop", "lead");
const path = "/mesh/v1/meshworks/shop";
const call = (key, method, path) =>
    fetch(cluster.address + path, {
        method,
        headers: { authorization: `Bearer ${key}` },
        body: method === "GET" ? undefined : "{}",
    });

async function viewOf(team, recent) {
    for await (const view of team.watch({ recent })) return view;
}

test("a spectator gets agents, chat and tasks, and nothing else", async () => {
    await Promise.all([
        team.setNote("lead", "k", "hidden"),
        team.setPadEntry("k", "hidden"),
        team.editAgent("lead", { launch_prompt: "hidden" }),
        lead("link", { target_meshwork: other.name }),
    ]);
    const guest = await ada.http("POST", "/mesh/v1/join", {
        invite: (await team.invite("helper")).invite,
        display_name: "hidden",
    });
    await agentOf(guest.key, "shop", "helper")("status");
    await lead("send", { to: "hidden-team/far", text: "hidden" });
    await lead("send", { to: "@owner", text: "Ship it?" });
    await team.addTask({ title: "Ship" });
    const { key } = await team.addSpectatorLink({ days: 1 });

    const read = async (key, route) => {
        let text = "";
        const response = await call(key, "GET", `${path}/${route}`);
        for await (const piece of response.body.pipeThrough(new TextDecoderStream()))
            if ((text += piece).includes("event: live")) break;
        return text;
    };
    for (const route of ["events", "events?recent=0", "board", "messages"]) {
        assert.match(await read(ada.token, route), /hidden/);
        const seen = await read(key, route);
        assert.match(seen, /Ship/);
        assert.doesNotMatch(seen, /hidden|"member"|invites\/|inboxes\/|mesh\.call/);
    }
    const reads = [
        "scratchpad",
        "agents/lead",
        "agents/lead/memory",
        "agents/lead/messages",
        "files",
        "documents",
        "members",
        "invites",
        "spectators",
        "inbox",
    ];
    const requests = [
        ...reads.map((route) => ["GET", route]),
        ...["messages", "tasks", "agents", "invites", "spectators"].map((route) => ["POST", route]),
        ["PATCH", "tasks/t1"],
        ["DELETE", ""],
    ];
    for (const [method, route] of requests)
        assert.equal((await call(key, method, `${path}/${route}`)).status, 403, `${method} ${route}`);
    const spectator = connect(key);
    await assert.rejects(agentOf(key, "shop", "lead")("whoami"), { status: 403 });
    await assert.rejects(spectator.raw.listEntries({ parent: "rooms/shop" }), { code: "PERMISSION_DENIED" });
    await assert.rejects(viewOf(spectator.teams.get(other.name)), { reason: "meshwork_unknown" });
    await assert.rejects(connect(guest.key).teams.get("shop").addSpectatorLink(), { reason: "forbidden" });
    await assert.rejects(team.revokeSpectatorLink(guest.member), { reason: "not_found" });
});

test("a token with mesh.watch only watches, even under the owner's name", async () => {
    const watcher = (await site.person("ada", { scopes: ["mesh.watch"] })).client.teams.get("shop");
    assert.equal((await viewOf(watcher)).membership, "spectator");
    await assert.rejects(watcher.delete(), { reason: "forbidden" });
});

test("the list counts messages to the caller, and marks none", async () => {
    const summary = async () => (await ada.client.teams.list()).find(({ name }) => name === "shop");
    const { last_unread, tasks } = await summary();
    assert.deepEqual([last_unread.text, tasks.open, (await summary()).unread], ["Ship it?", 1, 1]);
    await team.markRead(last_unread.id);
    assert.equal((await summary()).unread, 0);
});

test("only an administrator sees and joins the teams of others", async () => {
    assert.deepEqual(await eve.client.teams.list(), []);
    await assert.rejects(eve.client.teams.get("shop").addPerson("eve"), { reason: "meshwork_unknown" });
    const joined = site.client.teams.get("shop");
    await assert.rejects(joined.addPerson("eve"), { reason: "meshwork_unknown" });
    await joined.addPerson((await site.raw.getCaller({})).caller.participant);
    assert.deepEqual(
        (await site.client.teams.list()).map(({ membership }) => membership),
        ["none", "person"],
    );
    await assert.rejects(joined.addSpectatorLink(), { reason: "forbidden" });
});

test("a watch agrees with the gateway from any start, also within a commit or dropped history", async () => {
    await lead("claim_task");
    await lead("done", { task: "t1", report: "Shipped" });
    const statuses = (agents) => Object.fromEntries(agents.map(({ name, status }) => [name, status]));
    const withoutChangeTime = (task) => ({ ...task, changed: undefined });
    const expected = [statuses((await lead("status")).agents), (await team.tasks("all")).map(withoutChangeTime)];
    const check = async (recent) => {
        const view = await viewOf(team, recent);
        assert.deepEqual([statuses(view.agents()), view.tasks.map(withoutChangeTime)], expected);
        return view.at(0).tasks[0].state;
    };
    const pasts = await Promise.all(Array.from({ length: 16 }, (_, recent) => check(recent)));
    assert.deepEqual([...new Set(pasts)], ["done", "claimed", "open"]);
    const { limits } = await site.raw.describeState({ parent: "rooms/shop" });
    await site.raw.updateStateLimits({ parent: "rooms/shop", limits: { ...limits, maxChanges: 2n } });
    await until(async () => (await team.setNote("lead", "k", "v"), (await check(1000)) === "done"));
});

test("bad input names its field", async () => {
    await assert.rejects(team.addSpectatorLink({ days: 367 }), /days must be a whole number from 1 to 366/);
    await assert.rejects(viewOf(team, -1), /recent must be a whole number/);
    await assert.rejects(team.removeAgent(".."), /is not a name/);
});
