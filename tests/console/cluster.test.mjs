// ClusterService, and the screens Cluster and Backups. The tests change the hosts, so they have their own cluster.

import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import {
    after,
    api,
    assert,
    clipboard,
    cluster as shared,
    connect,
    freeAddress,
    go,
    gone,
    look,
    open,
    press,
    project,
    see,
    startCluster,
    startProxy,
    temporaryFolder,
    test,
    until,
} from "./rig.mjs";

const { ClusterSeverity: Severity, ClusterHost_Stop: Stop } = api;
const SHARDS = Number(process.env.CONSOLE_SHARDS ?? 32);
const folder = temporaryFolder();
const [repository, keyFile] = [join(folder, "backups"), join(folder, "key")];
writeFileSync(keyFile, "a key of this test, which is long enough");
const cluster = await startCluster({
    shards: SHARDS,
    env: { CONCLAVE_GATEWAY_BACKUP_REPOSITORY: repository, CONCLAVE_GATEWAY_BACKUP_KEY_FILE: keyFile },
});
const shop = await project("default", cluster);
const { raw } = connect(cluster.operatorKey, cluster);
const url = (tab = "") => `${cluster.url}/console/cluster${tab && `/${tab}`}`;
const page = await open(`${url()}#token=${cluster.operatorKey}`);
const dialog = page.getByRole("dialog");
after(() => cluster.stop());

const status = async () => (await raw.getCluster({})).cluster;
const rowOf = (text, on = page) => on.getByRole("row").filter({ hasText: text });
const put = (room, text) => shop.raw.putEntry({ name: `rooms/${room}/state/total`, value: Buffer.from(text) });
const ROOMS = ["checkout", "support-desk", "storefront", "billing", "search"];
await Promise.all(ROOMS.map((room) => shop.raw.createRoom({ name: `rooms/${room}` })));

/** Writes to all rooms, more to the first ones, while `work` runs. */
async function underLoad(work) {
    let isDone = false;
    const writing = (async () => {
        while (!isDone)
            await Promise.all(ROOMS.flatMap((_, last) => ROOMS.slice(0, last + 1).map((room) => put(room, "1"))));
    })();
    await Promise.all([writing, work().finally(() => (isDone = true))]);
}

/** Waits for a status that shows more writes than the background work makes. */
const busy = () =>
    until(async () => {
        const { samples, shards } = await status();
        return samples.at(-1).writeP99Ms > 0 && shards.some((shard) => shard.writesPerSecond > 10);
    });

async function choose(address, item) {
    await press(page, `Actions for ${address}`);
    await page.getByRole("menuitem", { name: item }).click();
}

async function runCopiedCommand(close = () => press(dialog, "Cancel")) {
    await press(dialog, "Copy as command");
    await cluster.sh(await clipboard(page), { CONCLAVE_TOKEN: cluster.operatorKey });
    await close();
    await page.mouse.move(0, 0);
}

const endOfTask = () =>
    until(async () => {
        const { task } = await raw.listBackups({});
        return Boolean(task?.endTime) && task;
    });

test("every method refuses a project's owner, and bad input gets a typed error", async () => {
    for (const { localName } of api.ClusterService.methods) {
        const call = shop.raw[localName]({});
        await assert.rejects(call.next?.() ?? call, { reason: "SCOPE_MISSING", message: /operator/ }, localName);
    }
    const [{ name }] = (await status()).hosts;
    for (const [method, request, reason] of [
        ["getHost", { name: "hosts/ä" }, "FIELD_INVALID"],
        ["drainHost", { name: name.replace(/[\da-f]/g, "0") }, "RECORD_NOT_FOUND"],
        ["drainHost", { name }, "HOST_CHANGE_REFUSED"],
        ["removeHost", { name }, "HOST_CHANGE_REFUSED"],
        ["listBackups", { pageToken: "x" }, "FIELD_INVALID"],
        ["listBackupRooms", { parent: "backups/latest", pageToken: "x" }, "FIELD_INVALID"],
        ["verifyBackup", { name: "backups/../key" }, "RECORD_NOT_FOUND"],
        [
            "restoreRoom",
            { parent: "backups/latest", project: "default", room: "a", newRoom: "_system-a" },
            "NAME_INVALID",
        ],
    ]) {
        await assert.rejects(raw[method](request), { reason }, method);
    }
    await assert.rejects(connect(shared.operatorKey).raw.startBackup({}), { reason: "BACKUPS_UNAVAILABLE" });
});

test("revoking an operator's key ends its watch", async () => {
    const { key, apiKey } = await raw.createApiKey({ parent: "projects/default", operator: true });
    const watch = connect(key, cluster).raw.watchCluster({});
    assert.equal((await watch.next()).value.cluster.shards.length, SHARDS);
    await raw.revokeApiKey({ name: apiKey.name });
    await assert.rejects(
        async () => {
            for await (const { cluster } of watch) assert.ok(cluster);
        },
        { code: "UNAUTHENTICATED" },
    );
});

test("a healthy cluster shows its verdict, load, disks, shards and gateways", async () => {
    const address = await freeAddress();
    cluster.spawn("gateway", `--listen=${address}`);
    await underLoad(busy);
    await see(page, "the cluster can lose any one host", "Live view");
    for (const host of cluster.hosts) await see(rowOf(host.address), "Serving", "Yes, one host at a time", /\d+%/);
    await look(page, "cluster-healthy");
    const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download report")]);
    assert.equal(JSON.parse(readFileSync(await download.path())).hosts.length, 3);
    await rowOf(cluster.hosts[0].address).press("Enter");
    await see(page.getByLabel("Details"), / of .* free/);
    await look(page, "cluster-host");
    for (const [tab, text] of Object.entries({
        hosts: "Safe to stop?",
        shards: "Shard 1",
        groups: "Group 4097",
        moves: "No replica is moving",
        gateways: address,
        events: "began to keep events",
    })) {
        await go(page, url(tab));
        await see(page, text);
        await look(page, `cluster-${tab}`);
    }
});

test("a backup is taken, and a spoilt room comes back from it", async () => {
    await put("checkout", "9007199254740993");
    await go(page, url("backups"));
    await see(page, "No good backup is on record", "No backups yet");
    await look(page, "backups-empty");
    await press(page, "Back up now");
    await see(page, "Backup of the cluster succeeded", "The last good backup was");
    await put("checkout", "spoilt");
    await rowOf("Complete").click();
    await press(rowOf("default/checkout"), "Restore…");
    await press(dialog, "Restore");
    await see(page, /as checkout-restored succeeded/);
    const { entry } = await shop.raw.getEntry({ name: "rooms/checkout-restored/state/total" });
    assert.equal(Buffer.from(entry.value).toString(), "9007199254740993");
    await look(page, "backups");
    await press(page, "Verify…");
    await runCopiedCommand();
    const { description, error } = await endOfTask();
    assert.deepEqual([description.split(" ")[0], error], ["Check", ""]);
});

test("backups of the command are listed by pages, one task runs at a time, and damage is found", async () => {
    await cluster.sh(`conclave backup create --repository ${repository} --key-file ${keyFile}`);
    const first = await raw.listBackups({ pageSize: 1 });
    const second = await raw.listBackups({ pageSize: 1, pageToken: first.nextPageToken });
    assert.deepEqual([first.backups[0].rooms, second.backups[0].rooms, second.nextPageToken], [6n, 5n, ""]);
    const parent = second.backups[0].name;
    const some = await raw.listBackupRooms({ parent, pageSize: 2 });
    const rest = await raw.listBackupRooms({ parent, pageToken: some.nextPageToken });
    assert.deepEqual([...some.rooms, ...rest.rooms].map(({ room }) => room).sort(), ROOMS.toSorted());

    // Without a worker, a restore cannot finish.
    await cluster.worker.kill();
    const { task } = await raw.restoreRoom({ parent, project: "default", room: "search", newRoom: "found" });
    await assert.rejects(raw.startBackup({}), { reason: "BACKUP_TASK_RUNNING" });
    await raw.cancelBackupTask({ name: task.name });
    assert.match((await endOfTask()).error, /cancelled/);

    const parts = readdirSync(join(repository, "parts"), { recursive: true }).filter((part) => part.includes("/"));
    for (const part of parts) writeFileSync(join(repository, "parts", part), "damage");
    await raw.verifyBackup({ name: parent });
    assert.match((await endOfTask()).error, /cannot be restored/);
    assert.match((await raw.listBackups({})).backups[1].problem, /last check failed/);

    await raw.verifyBackup({ name: first.backups[0].name });
    await endOfTask();
    await page.goto(url());
    await see(page, "The last backup is damaged or partial");
    await look(page, "cluster-damaged-backup");
});

test("a new host is drained, resumed, drained again and removed", async () => {
    await go(page, url());
    const address = await freeAddress();
    const added = cluster.spawn("host", "--data=host-3", `--listen=${address}`, `--join=${cluster.hosts[0].address}`);
    const host = async () => (await status()).hosts.find((host) => host.address === address);
    await until(async () => (await host()).replicas > 0);
    await underLoad(() => see(page, address).then(() => look(page, "cluster-moving")));
    await choose(address, "Drain…");
    await press(dialog, "Drain");
    await dialog.waitFor({ state: "detached" });
    await choose(address, "Undo drain…");
    // This dialog closes by itself once the host no longer drains.
    await runCopiedCommand(() => dialog.waitFor({ state: "detached" }));
    assert.equal((await host()).draining, false);
    await raw.drainHost({ name: (await host()).name });
    await see(rowOf(address), "Drained", "Yes, it holds no replicas");
    await press(page, `Remove ${address}…`);
    await see(dialog, "no data is lost");
    await press(dialog, "Remove");
    await page.mouse.move(0, 0);
    await gone(page.getByRole("table"), address);
    await added.kill();
});

test("after the loss of one host, the others are not safe to stop", async () => {
    const [first, , third] = cluster.hosts;
    await go(page, url());
    await third.kill();
    await see(page, `${SHARDS} shards cannot lose another host`, `${third.address} stopped answering`);
    await see(rowOf(third.address), "Down", "Yes, it serves nothing");
    await see(rowOf(first.address), `No, ${SHARDS} shards would stop`);
    await underLoad(() => busy().then(() => look(page, "cluster")));
});

test("with two of three hosts down, the screen stays live", async () => {
    // A host that hangs makes each status wait for a timeout.
    cluster.hosts[0].process.kill("SIGSTOP");
    await see(page, "No room is served", "start the hosts that are down", "Live view");
    const { verdict, hosts } = await status();
    assert.equal(verdict.severity, Severity.CRITICAL);
    assert.ok(hosts.every(({ stop }) => stop === Stop.UNSAFE));
});

test("a gateway that starts with two of three hosts down only lets an operator look at the cluster", async () => {
    await cluster.gateway.kill();
    const address = `http://${await freeAddress()}`;
    cluster.spawn("gateway", `--listen=${new URL(address).host}`, "--page");
    const as = (key) => connect(key, { address }).raw;
    assert.equal((await until(() => as(cluster.operatorKey).getCaller({}))).caller.operator, true);
    const once = (token) => connect(token, { address }, { retryForMs: 0 }).raw;
    const others = Promise.allSettled([
        once(shop.key).getCaller({}),
        once(`${cluster.operatorKey}x`).getCaller({}),
        once(cluster.operatorKey).createToken({ parent: "projects/default", participant: "ada", scopes: ["admin"] }),
    ]);
    const listing = as(cluster.operatorKey).listBackups({});
    const second = await open(`${await startProxy(address)}/console/cluster`);
    await second.getByLabel("Key or token").fill(cluster.operatorKey);
    await press(second, "Sign in");
    await see(second, "No room is served", "The last backup was", "Live view");
    await look(second, "cluster-down");
    assert.equal((await listing).backups.length, 2);
    for (const { reason: error } of await others) assert.equal(error?.reason, "NO_LEADER");
});

test("the screen that lost its gateway keeps its data, shows its age, and calls no host safe", async () => {
    await see(page, /data from \d+ \w+ ago/, /Last verdict, .* No room is served/);
    await see(rowOf(cluster.hosts[1].address), "Unknown, the status is old");
    await look(page, "cluster-stale");
});

test("the screen follows the recovery", async () => {
    await cluster.hosts[0].kill();
    cluster.gateway.start();
    await see(page, "Live view");
    for (const host of cluster.hosts) host.start();
    await see(page, "the cluster can lose any one host");
    await go(page, url("events"));
    await see(page, `${cluster.hosts[0].address} is serving`);
});

test("a host's row and panel name the state of its disk", async () => {
    const [host] = cluster.hosts;
    await host.kill();
    host.command.push("--disk-reserve-mib=100000000");
    host.start();
    await page.setViewportSize({ width: 1280, height: 800 });
    await go(page, url("hosts"));
    await see(rowOf(host.address), "Full");
    await look(page, "cluster-disks");
    const phone = await open(`${url("hosts")}#token=${cluster.operatorKey}`, { phone: true });
    await see(rowOf(host.address, phone), "Disk full");
    await rowOf(host.address).getByRole("cell").first().click();
    await see(page, /It is full \(\d+ MiB free/);
    await look(page, "cluster-disk");
});
