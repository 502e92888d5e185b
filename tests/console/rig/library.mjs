// Builds the TypeScript library for Node, with which the tests fill rooms and check what the console wrote.

import { join } from "node:path";

import { esbuild, stage } from "../../../crates/server/page/web/build/stage.mjs";

const EXPORTS = `
    export * as library from "./clients/typescript/src/node.ts";
    export * as api from "./clients/typescript/src/generated/api.ts";
    export { getOption } from "@bufbuild/protobuf";
    export * as Y from "yjs";`;
/** undici is CommonJS, and requires Node's own modules. */
const REQUIRE = `import { createRequire } from "node:module"; const require = createRequire(import.meta.url);`;
export const FOR_NODE = { format: "esm", platform: "node", banner: { js: REQUIRE } };

/** Builds in the empty folder `work`, and returns the path of the module. */
export async function buildLibrary(work) {
    stage(work);
    const outfile = join(work, "library.mjs");
    const stdin = { contents: EXPORTS, resolveDir: work };
    await esbuild.build({ stdin, outfile, bundle: true, ...FOR_NODE });
    return outfile;
}
