// A team after a fork, and after the restore of its whole cluster. Both make the room's revisions jump.

import { after, assert, gone, look, open, press, project, see, startCluster, test, until } from "./rig.mjs";
import { field, openRow, submit } from "./steps.mjs";
import { agentOf } from "./teams/agents.mjs";

const cluster = await startCluster({ hosts: 1, shards: 1 });
after(() => cluster.stop());
const site = await project("default", cluster);
const ada = await site.person("Ada");
const team = await ada.client.teams.create("crew");
await team.addAgent("lead", "Plans");
await team.addTask({ title: "First task" });
await team.send("*", "First message");
const page = await ada.open("teams/crew", { viewport: { width: 1280, height: 800 } });

/** The person adds a task and writes to an agent. The agent reads that, finishes the task, and answers. */
async function workIn(name, title) {
    const lead = agentOf(ada.token, name, "lead", { cluster });
    await press(page, "Add task");
    await submit(page, "Add task", { Title: title });
    await field(page, "Recipient").selectOption("lead");
    await field(page, "Message").fill(`Please do ${title}`);
    await press(page, "Send");
    await page.mouse.move(0, 0);
    await until(async () => (await lead("wait", { after: 0, seconds: 0 })).messages.at(-1).text.endsWith(title));
    const task = (await ada.client.teams.get(name).tasks()).find((task) => task.title === title).id;
    await lead("claim_task", { task });
    await lead("done", { task, report: "Finished" });
    await lead("send", { to: "@owner", text: `I have done ${title}` });
    await see(page.getByRole("group", { name: "Done", exact: true }), title);
    await see(page, `I have done ${title}`, "To you · 1", "Live view");
}

test("the fork of a team opens with its past, works, and leaves the original alone", async () => {
    await ada.sh("conclave rooms fork crew crew-copy");
    await site.go(page, "teams");
    await openRow(page, "crew-copy");
    await see(page, "First task", "First message", "Live view");
    await workIn("crew-copy", "Task of the fork");
    await look(page, "team-fork");
    await site.go(page, "teams/crew-copy/replay");
    await see(page, "claimed #2 Task of the fork");
    await site.go(page, "teams/crew");
    await see(page, "0 of 1 done", "First message");
    await gone(page, "Task of the fork");
});

test("an open team returns to the backup when its cluster is restored, and works", async () => {
    const spectator = await open(site.url(`/console/watch#${(await team.addSpectatorLink()).key}`));
    await cluster.sh("conclave backup create");
    await team.addTask({ title: "Lost task" });
    await team.send("*", "Lost message");
    for (const on of [page, spectator]) await see(on, "Lost task", "Lost message");

    await cluster.stop();
    await cluster.sh(`rm -r host-0; conclave backup restore --data=host-0 --listen=${cluster.hosts[0].address}`);
    await cluster.heal();
    // After this write, the room's revision lies beyond the one at which the pages resume.
    await team.send("*", "Restored");
    for (const on of [page, spectator]) {
        await see(on, "Restored", "First task", "First message", "0 of 1 done", "Live view");
        await gone(on, /Lost (task|message)/);
    }
    await workIn("crew", "Task after the restore");
    await see(spectator, "I have done Task after the restore");
    await spectator.close();
});

test("a team and its fork open anew in the restored cluster, with their replays", async () => {
    await page.reload();
    await see(page, "1 of 2 done", "First message", "I have done Task after the restore", "Live view");
    await look(page, "team-restored");
    await site.go(page, "teams/crew/replay");
    await see(page, "claimed #2 Task after the restore");
    assert.doesNotMatch(await page.getByRole("main").innerText(), /Lost/);
    await site.go(page, "teams/crew-copy");
    await see(page, "1 of 2 done", "I have done Task of the fork", "Live view");
});
