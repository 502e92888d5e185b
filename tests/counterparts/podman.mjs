// Runs a container with the recipe of docs/operations.md. Run it in ../containers/engine.sh, beside Podman.

import assert from "node:assert/strict";
import { dirname } from "node:path";
import { test } from "node:test";

import { BINARY } from "../console/rig/cluster.mjs";
import { until } from "../console/rig/support.mjs";
import { recipe, startCluster } from "./stage.mjs";

test("with the recipe, a container of the machine's own image writes a file of its room", async () => {
    const { PATH, CONTAINERS_CONF, CONTAINERS_STORAGE_CONF } = process.env;
    const settings = { PATH: `${dirname(BINARY)}:${PATH}`, CONTAINERS_CONF, CONTAINERS_STORAGE_CONF };
    const script = recipe("operations", "Docker or Podman", "sh", { "conclave dev": "exec conclave dev --shards 1" });
    const dev = await startCluster(["bash", "-ec", script], settings);
    const conclave = (line, ...words) => dev.conclave(...line.split(" "), ...words);
    await until(() => conclave("room container list lab --output json"));
    await conclave("room container run lab localhost/busybox:1 --files /data --wait -- sh -c", "echo tea >/data/made");
    assert.equal(await conclave("room files get lab made -"), "tea");
});
