// The situations in which further buttons appear, such as a dead letter, a waiting job and a full trash.

import { reject, send } from "../queues/fill.mjs";
import { freeAddress, project, until } from "../rig.mjs";
import { openRow } from "../steps.mjs";
import { agentOf } from "../teams/agents.mjs";

const parent = "rooms/lab";
const KEPT = { keepResult: { seconds: 9000n } };
const tickFirstRow = (page) =>
    page
        .getByRole("checkbox", { name: /^Select (?!all)/ })
        .first()
        .check();

/** Adds to the records of `createRecords`. Returns the views that the search does not reach by itself. */
export async function createSituations(site, owner, cluster) {
    const creators = [queues, content, trash, access, team, integrations, parc, hosts];
    const views = await Promise.all(creators.map((create) => create({ ...owner, site, cluster })));
    return views.flatMap((some) => some ?? []).map(([path, reveal]) => ({ url: site.url(path), reveal }));
}

async function queues({ raw }) {
    await reject(raw, `${parent}/queues/bills`, ["bad", "worse"], "no such account");
    await send(raw, `${parent}/queues/waiting`, ["one"], KEPT);
    await send(raw, `${parent}/queues/ended`, ["one"], KEPT);
    await raw.cancelJob({ name: `${parent}/jobs/ended-1` });
    return [
        ["rooms/lab/queues/bills?state=dead&item=1"],
        ["rooms/lab/queues/bills?state=dead", tickFirstRow],
        ["rooms/lab/queues/waiting?show=jobs&job=waiting-1"],
        ["rooms/lab/queues/ended?show=jobs&job=ended-1"],
    ];
}

async function content({ raw, room }) {
    await raw.createDocumentVersion({ name: `${parent}/documents/notes` });
    await raw.ingestMemory({ name: `${parent}/memories/facts`, sources: [{ text: "Paris is big.", source: "chat" }] });
    await (await room("lab")).tools.offer("text", { echo: () => "echo" });
    return [["rooms/lab/memories", (page) => openRow(page, "Paris")]];
}

async function trash({ raw, cluster }) {
    const name = `${parent}/files/old.txt`;
    await raw.putFile({ name, data: Buffer.from("old") });
    await raw.deleteFile({ name });
    await raw.createRoom({ name: "rooms/old" });
    await raw.deleteRoom({ name: "rooms/old" });
    await project("old", cluster);
    await cluster.sh("conclave projects delete old --yes");
    return [["rooms/lab/trash?q=old", tickFirstRow]];
}

async function access({ raw, site }) {
    await raw.createRoomKey({ parent, participant: "Dana", scopes: ["state"] });
    await raw.revokeParticipant({ parent: `projects/${site.name}`, participant: "Emil" });
    return [["/console/p/default"]];
}

async function team({ client, token, http, site, cluster }) {
    const crew = client.teams.get("crew");
    await Promise.all([crew.addAgent("tester", "Tests"), crew.addPerson("bela"), crew.addSpectatorLink()]);
    await http("POST", "/mesh/v1/join", { invite: (await crew.invite("tester")).invite });
    await crew.invite("tester");
    await (await site.person("ada", { scopes: ["mesh"] })).client.teams.create("others");

    const [lead, tester] = ["lead", "tester"].map((name) => agentOf(token, "crew", name, { cluster }));
    await lead("send", { to: "@owner", text: "May I deploy?" });
    await crew.setHoldLimit(2);
    let { id } = await lead("send", { to: "tester", text: "Thanks" });
    for (const [agent, to] of [
        [tester, "lead"],
        [lead, "tester"],
    ]) {
        await agent("wait", { after: 0, seconds: 0 });
        ({ id } = await agent("send", { to, text: `Thank you, ${to}`, reply_to: id }));
    }
    await lead("send", { to: "tester", text: "One more thing" });
    return [["teams/others"]];
}

async function integrations({ raw }) {
    const name = `${parent}/webhooks/audit`;
    await raw.updateService({ name: `${parent}/services/tax`, paused: false });
    const settings = { events: ["file.*"], paused: false };
    await raw.updateWebhook({ name, settings, updateMask: { paths: ["events", "paused"] } });
    await raw.putFile({ name: `${parent}/files/rates.csv`, data: Buffer.from("DE,19") });
    await until(async () => (await raw.listWebhookDeliveries({ parent: name })).deliveries.length > 0);
}

async function parc({ http }) {
    await http("POST", "/parc/rooms", { id: "game" });
    return [["rooms/game/actions?tab=messages"], ["rooms/game/actions?item=_send_message"]];
}

async function hosts({ raw, cluster }) {
    await raw.startBackup({});
    const { backups } = await until(async () => {
        const list = await raw.listBackups({});
        return Boolean(list.task?.endTime) && list;
    });
    const address = await freeAddress();
    cluster.spawn("host", "--data=drained", `--listen=${address}`, `--join=${cluster.hosts[0].address}`);
    const host = async () => (await raw.getCluster({})).cluster.hosts.find((host) => host.address === address);
    await until(async () => raw.drainHost({ name: (await host()).name }));
    await until(async () => (await host()).draining && (await host()).replicas === 0);
    return [[`/console/cluster/backups?backup=${backups[0].name.split("/")[1]}`]];
}
