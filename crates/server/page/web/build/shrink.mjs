// A plugin for esbuild that keeps the first screen within its budget of bytes.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { require } from "./stage.mjs";

/** All characters below the surrogates. A font keeps those that it has. */
const CHARACTERS = Array.from({ length: 0xd800 }, (_, code) => String.fromCharCode(code)).join("");
/** The weights and features in use. Code needs no ligatures either. */
const FEATURES = ["calt", "ccmp", "kern", "locl", "mark", "mkmk", "tnum"];
const TEXT_FONT = { variationAxes: { wght: { min: 400, max: 600 } }, keepFeatures: FEATURES };
const CODE_FONT = { variationAxes: { wght: 400 }, noLayoutClosure: true };
const NO_WORKER = `export class Worker { run() { throw new Error("the console runs no jobs"); } }`;

export const shrink = {
    name: "shrink",
    setup({ onLoad, onResolve }) {
        // Otherwise, a screen that imports one part from `ui` would load all, with tables and their virtualiser.
        onResolve({ filter: /^(\.\.\/)+ui$/ }, ({ path, resolveDir }) => ({
            path: join(resolveDir, path, "index.ts"),
            sideEffects: false,
        }));
        onLoad({ filter: /-latin-wght-normal\.woff2$/ }, async ({ path }) => {
            const options = path.includes("jetbrains-mono") ? CODE_FONT : TEXT_FONT;
            return { contents: await require("subset-font")(readFileSync(path), CHARACTERS, options), loader: "file" };
        });
        // Every queue of the library refers to its worker, so the bundler cannot leave that out by itself.
        onLoad({ filter: /\/queue\/worker\.ts$/ }, () => ({ contents: NO_WORKER }));
        // The protos' descriptors compress far better as plain bytes than in base64.
        onLoad({ filter: /_pb\.ts$/ }, ({ path }) => {
            const plain = (_, base64) => `fileDesc(btoa(${JSON.stringify(atob(base64))})`;
            return { contents: readFileSync(path, "utf8").replace(/fileDesc\("([^"]+)"/, plain), loader: "ts" };
        });
    },
};
