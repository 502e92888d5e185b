// Writes dist/cjs, a copy of dist for programs that use `require`, such as Jest.

import { cpSync, readdirSync, writeFileSync } from "node:fs";
import { build } from "esbuild";

/** Includes the package of hashes, which has no CommonJS form, and leaves every other import as it is. */
const onlyHashes = {
    name: "only-hashes",
    setup({ onResolve }) {
        onResolve({ filter: /./ }, ({ kind, path, importer }) => {
            const isIncluded = kind === "entry-point" || `${path} ${importer}`.includes("@noble/hashes");
            return isIncluded ? undefined : { path, external: true };
        });
    },
};
const files = readdirSync("dist", { recursive: true });
await build({
    entryPoints: files.filter((file) => file.endsWith(".js")).map((file) => `dist/${file}`),
    outdir: "dist/cjs",
    format: "cjs",
    supported: { "dynamic-import": false },
    bundle: true,
    plugins: [onlyHashes],
});
for (const file of files.filter((file) => file.endsWith(".d.ts"))) cpSync(`dist/${file}`, `dist/cjs/${file}`);
writeFileSync("dist/cjs/package.json", JSON.stringify({ type: "commonjs", sideEffects: false }));
