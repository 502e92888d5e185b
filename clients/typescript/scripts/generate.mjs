// Writes src/generated from the repository's protos: messages, the table of methods, and a class for each error.

import { execFileSync } from "node:child_process";
import { copyFileSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";

const PROTOS = "../../proto";
const API = `${PROTOS}/conclave/v1`;
const OUT = "src/generated";

const write = (file, lines) => writeFileSync(`${OUT}/${file}`, `${lines.join("\n")}\n`);
const matches = (file, pattern) => [...readFileSync(`${API}/${file}`, "utf8").matchAll(pattern)];
const moduleOf = (file) => `"./conclave/v1/${file.replace(".proto", "_pb.js")}"`;

for (const folder of [OUT, "dist"]) rmSync(folder, { recursive: true, force: true });
copyFileSync("../../LICENSE", "LICENSE");

const plugins = [
    { local: "protoc-gen-es", out: OUT, opt: ["target=ts", "import_extension=js"], include_imports: true },
];
const template = JSON.stringify({ version: "v2", plugins });
execFileSync("buf", ["generate", PROTOS, "--path", API, "--template", template], { stdio: "inherit" });

const files = readdirSync(API).sort();
write(
    "api.ts",
    files.map((file) => `export * from ${moduleOf(file)};`),
);

const services = files.flatMap((file) => matches(file, /^service (\w+)/gm).map(([, name]) => name));
write("methods.ts", [
    `import { ${services.join(", ")} } from "./api.js";`,
    `export type Methods = ${services.map((name) => `typeof ${name}.method`).join(" & ")};`,
    `export const methods: Methods = { ${services.map((name) => `...${name}.method`).join(", ")} };`,
]);

const reasons = matches(
    "error_reason.proto",
    /((?:^ *\/\/.*\n)+) *ERROR_REASON_(\w+) = [1-9]\d*\s*\[\(code\) = "(\w+)"/gm,
);
const classOf = (reason) => reason.toLowerCase().replace(/(?:^|_)(.)/g, (_, letter) => letter.toUpperCase());
write("errors.ts", [
    `import { ConclaveError } from "../errors.js";`,
    ...reasons.flatMap(([, comment, reason, code]) => [
        `/**${comment
            .replace(/\s*\/\/ /g, " ")
            .replaceAll("*/", "*\\/")
            .trimEnd()} */`,
        `export class ${classOf(reason)} extends ConclaveError {`,
        `  static override readonly kind: string = "conclave.${classOf(reason)}";`,
        `  override readonly name = "${classOf(reason)}";`,
        `  override readonly reason = "${reason}";`,
        `  override readonly code = "${code}";`,
        `}`,
    ]),
    `/** The class of each error reason. */`,
    `export const errorClasses = new Map<string, typeof ConclaveError>([`,
    ...reasons.map(([, , reason]) => `  ["${reason}", ${classOf(reason)}],`),
    `]);`,
]);
