// Lays out the console's source, the client library and the packages in one folder.
//
// The hashes in the assets' names depend on the paths of the sources, which are thus the same on every machine.

import { execFileSync } from "node:child_process";
import { cpSync, symlinkSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

export const WEB = fileURLToPath(new URL("..", import.meta.url));
export const ROOT = join(WEB, "../../../..");
const MODULES = resolve(process.env.CONCLAVE_PAGE ?? WEB, "node_modules");
const LIBRARY = "clients/typescript";

export const require = createRequire(MODULES);
export const esbuild = require("esbuild");

/** Fills the empty folder `work`, and generates the library's stubs from the protos. */
export function stage(work) {
    symlinkSync(MODULES, join(work, "node_modules"));
    for (const name of ["src", "icon.svg", "tsconfig.json"]) symlinkSync(join(WEB, name), join(work, name));
    for (const path of ["proto", "LICENSE", `${LIBRARY}/src`, `${LIBRARY}/package.json`]) {
        cpSync(join(ROOT, path), join(work, path), { recursive: true });
    }
    execFileSync(process.execPath, [join(ROOT, LIBRARY, "scripts/generate.mjs")], {
        cwd: join(work, LIBRARY),
        env: { ...process.env, PATH: join(MODULES, ".bin") + delimiter + process.env.PATH },
    });
}
