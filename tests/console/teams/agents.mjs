// Scripted agents, which call the real MCP endpoint.

import { after, cluster as shared } from "../rig.mjs";

/** Returns a function that calls a tool as the agent, and returns the answer or the tool's error. */
export function agentOf(token, team, name, { editor = "Claude Code", cluster = shared } = {}) {
    const ended = new AbortController();
    after(() => ended.abort());
    return async (tool, input = {}) => {
        const response = await fetch(`${cluster.address}/mcp?mesh=${team}&agent=${name}&hold=600`, {
            method: "POST",
            headers: {
                authorization: `Bearer ${token}`,
                "content-type": "application/json",
                "conclave-client": editor,
            },
            body: JSON.stringify({
                jsonrpc: "2.0",
                id: 1,
                method: "tools/call",
                params: { name: `meshcode_${tool}`, arguments: input },
            }),
            signal: ended.signal,
        });
        if (!response.ok) throw Object.assign(new Error(await response.text()), { status: response.status });
        return JSON.parse((await response.json()).result.content[0].text);
    };
}

/** Plays an afternoon of a team that has the agent `lead`. Leaves one question to the owner unanswered. */
export async function playStorefront(team, token) {
    const roles = {
        backend: "Writes the server",
        frontend: "Writes the web page",
        tester: "Tests in real browsers",
        reviewer: "Reviews changes",
    };
    for (const [name, role] of Object.entries(roles)) await team.addAgent(name, role);
    const [lead, backend, frontend, tester] = [["lead"], ["backend"], ["frontend", "Cursor"], ["tester", "Codex"]].map(
        ([name, editor]) => agentOf(token, team.name, name, { editor }),
    );
    const work = async (agent, title, report, more) => {
        const task = (await lead("add_task", { title })).task.id;
        await agent("claim_task", { task });
        await agent("done", { task, report, ...more });
    };
    await work(tester, "Seed data for 10,000 orders", "Seeded");
    await work(frontend, "Empty state for new customers", "Merged");
    await work(backend, "Upgrade the payment library", "It drops saved cards", { state: "failed" });
    await work(backend, "Add GET /orders", "Writing tests", { state: "working" });
    await work(backend, "Page through orders with a cursor", "Adding the index", { state: "working", progress: 80 });
    await work(frontend, "Order history page", "Wiring up “Load more”", { state: "working", progress: 55 });
    await work(tester, "Test checkout on small screens", "Running 42 browser tests", {
        state: "working",
        progress: 30,
    });
    await lead("add_task", { title: "Refund an order from its page", priority: 8 });
    await lead("add_task", { title: "Review the orders API", priority: 4, assignee: "reviewer" });
    await lead("add_task", { title: "Write the release notes", priority: 2 });
    await tester("claim_task", { task: "t5" });
    await backend("remember", { key: "style", value: "Small commits" });
    await backend("scratchpad_set", { key: "orders-api", value: '{"cursor": 9007199254740993}' });
    await lead("send", { to: "backend", text: "The list must stay fast with 10,000 orders." });
    await lead("send", { to: "tester", text: "Start with the smallest phones." });
    await team.send("*", "Order history ships today. Refunds come next, if the tests are green.");
    await lead("send", {
        to: "frontend",
        text: "Please finish #6 next. Use the seed data from #1 until the API is there.",
    });
    await backend("done", { task: "t4", report: "Deployed" });
    const { id } = await backend("send", {
        to: "frontend",
        text: "GET /orders is ready. The response is described in the scratchpad.",
    });
    await frontend("send", { to: "backend", text: "Are totals in cents?", reply_to: id });
    await backend("send", { to: "frontend", text: "Yes, always.", reply_to: id });
    await tester("send", { to: "frontend", text: "At 360 px the Pay button covers the total." });
    await lead("send", {
        to: "@owner",
        text: "#3 failed: the new payment library drops saved cards. Shall we ship with the old one?",
    });
    const [read] = await Promise.all(
        [lead, backend, frontend, tester].map((agent) => agent("wait", { after: 0, seconds: 0 })),
    );
    await frontend("send", { to: "backend", text: "Is the cursor missing or null on the last page?" });
    return { lead, backend, frontend, answer: lead("wait", { after: read.after }).catch(() => {}) };
}
