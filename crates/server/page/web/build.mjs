// Checks the console's types and builds its assets: node build.mjs FOLDER
//
// CONCLAVE_PAGE names the folder in which the packages are installed. The default is this folder.

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { bundle } from "./build/bundle.mjs";
import { stage } from "./build/stage.mjs";

const work = mkdtempSync(join(tmpdir(), "conclave-page-"));
try {
    stage(work);
    execFileSync(join(work, "node_modules/.bin/tsc"), { cwd: work, stdio: ["ignore", 2, 2] });
    await bundle(work, process.argv[2]);
} finally {
    rmSync(work, { recursive: true });
}
