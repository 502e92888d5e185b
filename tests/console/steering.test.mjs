// A team's questions, held messages and tasks that wait, for its owner and for a spectator.

import { assert, gone, look, open, press, project, see, test, until } from "./rig.mjs";
import { dialog, field, panel, returnToTab, submit } from "./steps.mjs";
import { agentOf } from "./teams/agents.mjs";

const site = await project("steering");
const ada = await site.person("Ada");
const team = await ada.client.teams.create("crew");
for (const name of ["lead", "tester"]) await team.addAgent(name, "Works");
const [lead, tester] = ["lead", "tester"].map((name) => agentOf(ada.token, "crew", name));
const page = await ada.open("teams/crew", { viewport: { width: 1280, height: 800 } });
const card = (title, on = page) => on.locator(".teams-task").filter({ hasText: title });
const waitsOf = async (id) => (await team.tasks("all")).find((task) => task.id === id).waits_for;

test("a question that is answered out of order no longer waits", async () => {
    const answer = async (question) => {
        await press(page.locator(".teams-message.asks").filter({ hasText: question }), "Reply");
        await field(page, "Message").fill(`Yes to ${question.length}`);
        await page.keyboard.press("Enter");
        await page.mouse.move(0, 0);
    };
    for (const text of ["May I deploy?", "Shall I buy the domain?"]) await lead("send", { to: "@owner", text });
    await see(page, "To you · 2");
    await answer("Shall I buy the domain?");
    await see(page, "To you · 1");
    await site.go(page, "");
    await returnToTab(page);
    await see(page, "1 message to you in crew", "lead: May I deploy?");
    await site.go(page, "teams/crew");
    await answer("May I deploy?");
    await gone(page, /To you · \d/);
    await until(async () => (await team.inbox()).length === 0);
});

test("a task waits for another, shows that it is stuck, and is freed", async () => {
    await team.addTask({ title: "Design the schema" });
    await press(page, "Add task");
    await submit(page, "Add task", { Title: "Write the migration", "Waits for": "#1" });
    await see(card("Write the migration"), "After #1");
    assert.deepEqual(await waitsOf("t2"), ["t1"]);
    await team.editTask("t1", { state: "cancelled" });
    await see(card("Write the migration"), "Stuck");
    await card("Write the migration").click();
    await see(panel(page), "Design the schema", "Reopen #1");
    await look(page, "team-waiting");
    await press(page, "Edit task");
    assert.equal(await field(dialog(page), "Waits for").inputValue(), "#1");
    await submit(page, "Save", { "Waits for": "" });
    await gone(page, "Stuck");
    await page.keyboard.press("Escape");
});

test("held messages are shown on Home and in the team, and delivered on request", async () => {
    await site.go(page, "teams/crew/people");
    await press(page, "Edit limit");
    await submit(page, "Save", { Replies: "2" });
    await see(page, "held after 2 replies");
    await look(page, "team-hold-limit");
    let { id } = await lead("send", { to: "tester", text: "Thanks" });
    for (const [agent, to] of [
        [tester, "lead"],
        [lead, "tester"],
    ]) {
        await agent("wait", { after: 0, seconds: 0 });
        ({ id } = await agent("send", { to, text: `Thank you, ${to}`, reply_to: id }));
    }
    await lead("send", { to: "tester", text: "One more thing" });
    await site.go(page, "");
    await returnToTab(page);
    await see(page, "The agents of crew wait for you");
    await site.go(page, "teams");
    await see(page, /\d held/);
    await site.go(page, "teams/crew");
    await see(page, "Messages for agents are held", "Held, and not delivered");
    await look(page, "team-held");
    await press(page, "Deliver them");
    await gone(page, "Messages for agents are held");
    assert.equal((await team.hold()).held, undefined);
});

test("a spectator opens a task, an agent, the list and replies, and the link lasts", async () => {
    const { key } = await team.addSpectatorLink();
    const spectator = await open(site.url(`/console/watch#${key}`));
    await spectator.getByRole("button", { name: /replies/ }).click();
    await see(spectator, "Thank you, lead");
    await card("Write the migration", spectator).click();
    await see(panel(spectator), "Task #2");
    await press(spectator, "List");
    await spectator.getByRole("row", { name: /tester/ }).click();
    await see(panel(spectator), "tester");
    await spectator.reload();
    await see(panel(spectator), "tester");
    await look(spectator, "team-spectator-agent");
});
