// Runs a container with the recipe of docs/operations.md. Run it in ../containers/engine.sh, beside Podman.

import assert from "node:assert/strict";
import { dirname } from "node:path";
import { test } from "node:test";

import { BINARY } from "../console/rig/cluster.mjs";
import { until } from "../console/rig/support.mjs";
import { recipe, run, start } from "./stage.mjs";

test("with the recipe, a container of the machine's own image writes a file of its room", async () => {
    const { PATH, CONTAINERS_CONF, CONTAINERS_STORAGE_CONF } = process.env;
    const settings = { PATH: `${dirname(BINARY)}:${PATH}`, CONTAINERS_CONF, CONTAINERS_STORAGE_CONF };
    const script = recipe("operations", "Docker or Podman", "sh", { "conclave dev": "exec conclave dev --shards 1" });
    const dev = start(["bash", "-ec", script], { ...settings, CONCLAVE_CLUSTER_DISK_RESERVE_MIB: "0" });
    const [exports] = await dev.says(/export .*\n/);
    const variables = Object.fromEntries(exports.matchAll(/(CONCLAVE_\w+)=(\S+)/g).map((match) => match.slice(1)));
    const conclave = (line, ...words) => run([BINARY, ...line.split(" "), ...words], { variables });
    await until(() => conclave("rooms create lab"));
    await until(() => conclave("room container list lab --output json"));
    await conclave("room container run lab localhost/busybox:1 --files /data --wait -- sh -c", "echo tea >/data/made");
    assert.equal(await conclave("room files get lab made -"), "tea");
});
