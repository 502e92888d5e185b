// Runs a cluster of real processes: three hosts, a gateway with its edges, a worker and a table server.

import { execFile, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";
import { delimiter, dirname, resolve } from "node:path";
import { promisify } from "node:util";

import { temporaryFolder, until } from "./support.mjs";

export const BINARY = resolve(process.env.CONCLAVE_BIN);
export const START_MS = 120_000;
/** All processes that were started. */
export const nodes = new Set();
process.prependListener("exit", () => nodes.forEach((node) => node.kill()));

/** Lies above the ports that browsers block, and below those that the system could take from a stopped host. */
let nextPort = randomInt(10_100, 16_000);

export function freeAddress() {
    return until(async () => {
        const port = nextPort++;
        const server = createServer().listen(port, "127.0.0.1");
        await once(server, "listening");
        await once(server.close(), "close");
        return `127.0.0.1:${port}`;
    });
}

export class Node {
    /** Standard output and standard error of all its runs. */
    log = "";

    constructor(command, options) {
        Object.assign(this, { command, options });
        nodes.add(this);
    }

    /** Starts the process, unless it runs. */
    start() {
        if (this.process) return this;
        this.process = spawn(this.command[0], this.command.slice(1), this.options);
        this.ended = once(this.process, "exit").finally(() => (this.process = undefined));
        for (const stream of [this.process.stdout, this.process.stderr])
            stream.on("data", (text) => (this.log += text));
        return this;
    }

    /** Ends the process, and returns its exit code. */
    async kill(signal = "SIGKILL") {
        this.process?.kill(signal);
        return (await this.ended)?.[0];
    }

    /** Waits until the log matches, and returns the match. */
    async says(pattern) {
        await until(() => pattern.test(this.log) || !this.process, START_MS).catch(() => {});
        if (!pattern.test(this.log))
            throw new Error(`${this.command[1]} never said ${pattern}: ${this.log.slice(-2000)}`);
        return pattern.exec(this.log);
    }
}

export class Cluster {
    folder = temporaryFolder();
    #nodes = [];

    /** `env` holds more settings for all nodes. */
    async start({ hosts = 3, shards = 2, env = {} } = {}) {
        const [gateway, ...addresses] = await Promise.all(Array.from({ length: hosts + 1 }, freeAddress));
        this.address = `http://${gateway}`;
        this.env = {
            CONCLAVE_GATEWAY_HOSTS: addresses.join(),
            CONCLAVE_GATEWAY_MAIL_DOMAINS: "example.test",
            CONCLAVE_GATEWAY_ROUTE_DOMAINS: "*.localhost",
            CONCLAVE_CLUSTER_TOKEN: "the token of this test",
            CONCLAVE_CLUSTER_DISK_RESERVE_MIB: "0",
            CONCLAVE_BACKUP_REPOSITORY: `${this.folder}/backups`,
            ...env,
        };
        this.hosts = addresses.map((address, index) => {
            const founding = [`--shards=${shards}`, `--initial-hosts=${addresses}`];
            return Object.assign(this.spawn("host", `--data=host-${index}`, `--listen=${address}`, ...founding), {
                address,
            });
        });
        const allow = "--outgoing-allow=127.0.0.1/32";
        this.gateway = this.spawn("gateway", `--listen=${gateway}`, "--page", allow);
        this.worker = this.spawn("worker", allow);
        this.tables = this.spawn("tables", `--tables-cache=${this.folder}/tables`);
        await this.worker.says(/following all shards/);
        await this.tables.says(/table server is serving/);
        return this;
    }

    /** Starts one more `conclave` process with the cluster's settings. */
    spawn(...words) {
        this.#nodes.push(new Node([BINARY, ...words], this.#options(this.env)).start());
        return this.#nodes.at(-1);
    }

    /** Runs a shell line with `conclave` on the path, by default with the cluster token. Returns its output. */
    async sh(line, env = this.env) {
        const options = {
            ...this.#options({ CONCLAVE_ADDRESS: this.address, ...env }),
            timeout: START_MS,
            maxBuffer: 1 << 26,
        };
        const running = promisify(execFile)("bash", ["--norc", "-euc", line], options);
        running.child.stdin.end();
        return (await running).stdout.trim();
    }

    /** Returns the host that leads a room's shard. */
    async leaderOf(room, project = "default") {
        const address = await until(() => this.sh(`conclave leader --project ${project} --room ${room}`));
        return this.hosts.find((host) => address.includes(host.address));
    }

    /** Starts the nodes that were killed, and waits until all hosts answer. */
    async heal() {
        const stopped = [...this.hosts, this.gateway, this.worker, this.tables].filter((node) => !node.process);
        stopped.forEach((node) => node.start());
        if (stopped.length > 0) await until(() => this.sh("conclave status"), START_MS);
    }

    async stop() {
        await Promise.all(this.#nodes.map((node) => node.kill()));
    }

    #options(env) {
        const PATH = dirname(BINARY) + delimiter + process.env.PATH;
        return { cwd: this.folder, env: { PATH, HOME: this.folder, TMPDIR: this.folder, ...env } };
    }
}
