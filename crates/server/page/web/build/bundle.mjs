// Bundles the console. Each script, style sheet and font gets a hash of its content in its name.

import { existsSync, mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";

import { licences } from "./licences.mjs";
import { shrink } from "./shrink.mjs";
import { WEB, esbuild } from "./stage.mjs";

const ENTRY = "src/main.tsx";
/** The list of files that the crate includes. */
const LIST = "files.in";

/** Bundles the staged folder `work`, and replaces the assets in `folder`. `options` are esbuild's. */
export async function bundle(work, folder, options = {}) {
    const { metafile, outputFiles } = await esbuild.build({
        absWorkingDir: work,
        preserveSymlinks: true,
        entryPoints: [ENTRY],
        outdir: "out",
        entryNames: "[name]-[hash]",
        bundle: true,
        splitting: true,
        format: "esm",
        minify: true,
        target: ["chrome120", "firefox128", "safari17.2"],
        loader: { ".woff2": "file", ".svg": "dataurl" },
        plugins: [shrink],
        charset: "utf8",
        legalComments: "none",
        logLevel: "warning",
        metafile: true,
        write: false,
        ...options,
    });
    const { outputs } = metafile;
    const main = Object.keys(outputs).find((path) => outputs[path].entryPoint === ENTRY);
    // The main style sheet also has the rules of the screens that load later.
    const isNeeded = ({ path }) => !path.endsWith(".css") || path.endsWith(outputs[main].cssBundle);
    const files = new Map(outputFiles.filter(isNeeded).map(({ path, contents }) => [basename(path), contents]));
    files.set("licences.txt", licences(work, outputs));
    const rows = [...files.keys()].sort().map((name) => `    ("${name}", include_bytes!("${name}")),\n`);
    files.set(LIST, `&[\n${rows.join("")}]\n`);
    files.set("index.html", index(main, outputs));

    mkdirSync(folder, { recursive: true });
    const old = readdirSync(folder);
    if (old.length > 0 && !existsSync(join(folder, LIST))) throw new Error(`${folder} holds other files than assets`);
    for (const name of old) rmSync(join(folder, name));
    for (const [name, content] of files) writeFileSync(join(folder, name), content);
    return metafile;
}

/** Returns the HTML, in which the server replaces `{assets}` by a relative path. */
function index(main, outputs) {
    const url = (path) => `{assets}/${basename(path)}`;
    const { imports, cssBundle } = outputs[main];
    const icon = readFileSync(join(WEB, "icon.svg"), "base64");
    const links = [
        `<link rel="icon" href="data:image/svg+xml;base64,${icon}">`,
        `<link rel="stylesheet" href="${url(cssBundle)}">`,
        `<script type="module" src="${url(main)}"></script>`,
        ...imports
            .filter(({ kind }) => kind === "import-statement")
            .map(({ path }) => `<link rel="modulepreload" href="${url(path)}">`),
    ];
    return readFileSync(join(WEB, "index.html"), "utf8").replace("{links}", links.join("\n  "));
}
