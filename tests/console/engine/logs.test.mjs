// The log of a service in a container. Run it inside tests/containers/engine.sh.

import { MARKUP, assert, cluster, look, project, see, temporaryFolder, test } from "../rig.mjs";
import { openRow, panel } from "../steps.mjs";

Object.assign(cluster.env, {
    DOCKER_HOST: process.env.DOCKER_HOST,
    CONCLAVE_CONTAINERS_BACKEND: "docker",
    CONCLAVE_CONTAINERS_FOLDER: temporaryFolder(),
    CONCLAVE_CONTAINERS_GATEWAY_URL: cluster.address,
});
assert.equal(cluster.env.DOCKER_HOST, "unix:///run/engine.sock", "this needs the engine of engine.sh");
for (const node of [cluster.gateway, cluster.worker]) {
    await node.kill();
    Object.assign(node.options.env, cluster.env);
}
await cluster.heal();
const logs = await project("logs");
const ada = await logs.person("Ada");
await ada.room("checkout");

test("a container's log grows live, as text, and is kept after its removal", async () => {
    const command = `sh -c 'echo "${MARKUP}"; for n in $(seq 600); do echo tick $n; sleep 0.5; done'`;
    const text = JSON.stringify({ metadata: { name: "clock" }, container: { image: "localhost/busybox:1", command } });
    await ada.raw.createService({ parent: "rooms/checkout", source: { text } });
    // A new network interface would abort Chromium's requests, so the container starts first.
    await ada.sh("conclave services wake checkout clock");
    const page = await ada.open("rooms/checkout/services?service=clock");
    const log = panel(page).getByRole("log");
    await see(log, MARKUP);
    await see(log, `tick ${(await log.innerText()).split("\n").length}`);
    await look(page, "services-log");

    await logs.go(page, "rooms/checkout/logs");
    await see(page.getByRole("table", { name: "Entries" }), "clock: tick");
    await openRow(page.getByRole("table", { name: "Containers" }), "clock", page);
    await see(page.getByRole("log"), MARKUP);
    await look(page, "logs-container");
    await ada.sh("conclave services pause checkout clock");
    await openRow(page.getByRole("table", { name: "Services" }), "clock", page);
    await see(page, "The last 8 removed containers");
    await see(page.getByRole("log"), MARKUP);
    await look(page, "logs-kept");
});
