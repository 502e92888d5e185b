// Collects the licences of the packages that are in the bundle.

import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";

const read = (...path) => readFileSync(join(...path), "utf8").trim();

/** Returns the text of licences.txt. `outputs` come from esbuild's metafile. */
export function licences(work, outputs) {
    const packages = new Map();
    for (const [path, { bytesInOutput }] of Object.values(outputs).flatMap(({ inputs }) => Object.entries(inputs))) {
        const folder = /.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0];
        if (folder && bytesInOutput > 0) packages.set(folder, [...(packages.get(folder) ?? []), join(work, path)]);
    }
    const texts = [...packages.keys()].sort().map((folder) => licence(join(work, folder), packages.get(folder)));
    return [...texts, `Apache-2.0\n\n${read(work, "LICENSE")}\n`].join(`\n${"-".repeat(80)}\n\n`);
}

/** Returns a package's licence file, or else the comments at the top of its bundled files. */
function licence(folder, paths) {
    const { name, version, license } = JSON.parse(read(folder, "package.json"));
    const file = readdirSync(folder).find((file) => /^licen[cs]e/i.test(file));
    const head = (path) =>
        /^(?:\/\/.*\n)*/
            .exec(read(path))[0]
            .replace(/^\/\/ ?/gm, "")
            .trim();
    const terms = file ? [read(folder, file)] : [...new Set(paths.map(head))].filter(Boolean).sort();
    return `${[`${name} ${version}: ${license}`, ...terms].join("\n\n")}\n`;
}
