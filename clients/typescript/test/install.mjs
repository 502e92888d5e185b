// Packs the library outside the checkout, and unpacks the archive beside the tests and the examples of the docs.
//
//   node install.mjs FOLDER [lowest]      makes FOLDER/app, optionally with the lowest allowed versions
//
// The dependencies come from CONCLAVE_TYPESCRIPT_LIBRARY, or else from `npm ci` in the library's folder.

import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const LIBRARY = "clients/typescript";
const root = fileURLToPath(new URL("../../..", import.meta.url));
const folder = resolve(process.argv[2]);
const isLowest = process.argv[3] === "lowest";
const app = join(folder, "app");
const installed = join(app, "node_modules/conclave-client");
const run = (cwd, program, ...words) => execFileSync(program, words, { cwd, stdio: ["ignore", 2, 2] });

if (isLowest) {
    const manifest = JSON.parse(readFileSync(join(root, LIBRARY, "package.json"), "utf8"));
    const { dependencies, peerDependencies, devDependencies } = manifest;
    // The peer `ai` has no lower bound, so that a program with an older one can still install the library.
    const sdk = { ai: devDependencies.ai, "@ai-sdk/react": devDependencies["@ai-sdk/react"] };
    const ranges = Object.entries({
        ...dependencies,
        ...peerDependencies,
        ...sdk,
        "react-dom": peerDependencies.react,
    });
    const pins = ranges.map(([name, range]) => `${name}@${/\d+\.\d+\.\d+/.exec(`${range}.0.0`)}`);
    run(folder, "npm", "install", "--prefix", app, "--ignore-scripts", "--no-audit", "--no-fund", ...pins);
}
mkdirSync(installed, { recursive: true });
const packages = process.env.CONCLAVE_TYPESCRIPT_LIBRARY ?? join(root, LIBRARY);
symlinkSync(join(packages, "node_modules"), join(folder, "node_modules"));
for (const path of [LIBRARY, "proto", "LICENSE"]) {
    cpSync(join(root, path), join(folder, path), { recursive: true, filter: (file) => !file.endsWith("node_modules") });
}
run(join(folder, LIBRARY), "npm", "pack", "--offline", "--loglevel=error", "--pack-destination", folder);
const archive = readdirSync(folder).find((file) => file.endsWith(".tgz"));
run(installed, "tar", "--extract", "--strip-components=1", "--file", join(folder, archive));

cpSync(join(root, "package.json"), join(folder, "root.json"));
cpSync(join(root, LIBRARY, "test"), app, { recursive: true });
// The chat example needs the pinned Yjs, which Tiptap uses.
for (const path of isLowest ? [] : ["src", "package.json", "tsconfig.json"])
    cpSync(join(root, "clients/examples/chat", path), join(app, "chat", path), { recursive: true });
writeFileSync(join(app, "package.json"), JSON.stringify({ type: "module" }));
const pages = readdirSync(join(root, "docs")).filter((file) => file.endsWith(".md"));
for (const page of ["README.md", `${LIBRARY}/README.md`, ...pages.map((file) => `docs/${file}`)]) {
    const blocks = [...readFileSync(join(root, page), "utf8").matchAll(/^```(tsx?)\n(.*?)^```/gms)];
    for (const [index, [, language, code]] of blocks.entries()) {
        // page.mjs imports the React example, so its name must not depend on its position in the page.
        const number = language === "tsx" ? "" : `-${index + 1}`;
        writeFileSync(join(app, "examples", `${page.replace(/\W/g, "-")}${number}.${language}`), code, { flag: "wx" });
    }
}
