// Starts `conclave dev` beside another maker's program, and reads the recipes of the manual. See README.md.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { after } from "node:test";
import { promisify } from "node:util";

import { BINARY, Node, nodes } from "../console/rig/cluster.mjs";
import { temporaryFolder, until } from "../console/rig/support.mjs";

assert.deepEqual(Object.keys(networkInterfaces()), ["lo"], "this must run in a namespace with only loopback");

/** The working folder and the home of all programs. */
export const folder = temporaryFolder();
const ENVIRONMENT = { PATH: `${process.env.PATH}:/usr/sbin:/sbin`, HOME: folder, TMPDIR: folder, LANG: "C.UTF-8" };

after(async () => {
    for (const node of nodes) {
        await node.kill();
        // The program's children may still hold its output open.
        for (const stream of node.streams) stream.destroy();
        console.error(`--- ${node.command.join(" ")}\n${node.log.slice(-3000)}`);
    }
    for (const node of nodes) assert.doesNotMatch(node.log, /panicked/);
});

/** Returns a code block of a section of the manual, after replacing its placeholders. */
export function recipe(page, heading, language, replacements = {}) {
    const text = readFileSync(new URL(`../../docs/${page}.md`, import.meta.url), "utf8");
    const section = text.split(`# ${heading}\n`)[1].split(/^##/m)[0];
    let block = section.split(`\`\`\`${language}\n`)[1].split("```")[0];
    for (const [placeholder, value] of Object.entries(replacements)) {
        assert.ok(block.includes(placeholder), `the recipe has no ${placeholder}`);
        block = block.replaceAll(placeholder, value);
    }
    return block;
}

/** Starts a program that runs until the end of the tests. */
export function start(command, variables = {}) {
    const node = new Node(command, { cwd: folder, env: { ...ENVIRONMENT, ...variables } }).start();
    return Object.assign(node, { streams: node.process.stdio });
}

/** Runs a program to its end, and returns its output. */
export async function run([program, ...words], { input, variables } = {}) {
    const options = { cwd: folder, env: { ...ENVIRONMENT, ...variables }, maxBuffer: 1 << 26, timeout: 120_000 };
    const running = promisify(execFile)(program, words, options);
    running.child.stdin.on("error", () => {}).end(input);
    return (await running).stdout.trim();
}

/** Writes NAME.crt for loopback, NAME.key, and the certificate's own authority NAME-ca.crt. */
export async function certificate(name) {
    const create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 2";
    const signed = `-CA ${name}-ca.crt -CAkey ${name}-ca.key -addext basicConstraints=CA:FALSE`;
    const subject = "-subj /CN=localhost -addext subjectAltName=DNS:localhost,IP:127.0.0.1";
    await run(`${create} -subj /CN=${name} -keyout ${name}-ca.key -out ${name}-ca.crt`.split(" "));
    await run(`${create} ${signed} ${subject} -keyout ${name}.key -out ${name}.crt`.split(" "));
}

/**
 * Starts a cluster that has the room `lab`. Its `conclave(…words)` runs a command with the variables that the cluster
 * prints, and `token` may do everything in rooms.
 */
export async function startDev(flags = [], settings = {}) {
    const data = temporaryFolder();
    const words = ["dev", "--hosts=1", "--shards=1", "--listen=127.0.0.1:0", `--data=${data}`, ...flags];
    return startCluster([BINARY, ...words], settings);
}

/** Like `startDev`, with any command that runs `conclave dev`. */
export async function startCluster(command, settings) {
    const node = start(command, { CONCLAVE_CLUSTER_DISK_RESERVE_MIB: "0", ...settings });
    const [exports] = await node.says(/export .*\n/);
    const variables = Object.fromEntries(exports.matchAll(/(CONCLAVE_\w+)=(\S+)/g).map((match) => match.slice(1)));
    const conclave = (...words) => run([BINARY, ...words], { variables });
    await until(() => conclave("rooms", "create", "lab"));
    // This fails until the cluster has raised its feature level.
    await until(() => conclave("room", "messaging", "history", "lab"));
    const token = await conclave("token", "create", "--name=ada", "--scope=admin");
    return { node, variables, conclave, token, address: variables.CONCLAVE_ADDRESS };
}
