// Starts a throwaway cluster for a program's own tests. `TestRoom` runs handlers without one.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";

import { type Client, ConnectionFailed, NotYetAvailable, RoomNotFound, connect } from "./node.js";
import { sleep } from "./waiting.js";

export { TestRoom } from "./testing/room.js";

const ARGUMENTS = ["dev", "--ephemeral", "--hosts", "1", "--shards", "1", "--listen", "127.0.0.1:0"];
const START_TIMEOUT_MS = 60_000;
const MAX_LOG_CHARACTERS = 4096;

export interface TestCluster {
    address: string;
    token: string;
    /** For `signToken`. */
    apiKey: string;
    client: Client;
    /** Closes the client, stops the cluster and removes its data. */
    stop(): Promise<void>;
}

/** Runs `conclave dev` on a free port. The binary is `CONCLAVE_BIN`, or else `conclave` on the path. */
export async function startCluster({ binary = process.env.CONCLAVE_BIN ?? "conclave" } = {}): Promise<TestCluster> {
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("CONCLAVE_")));
    const server = spawn(binary, ARGUMENTS, { env, stdio: ["ignore", "pipe", "pipe"] });
    const kill = () => void server.kill();
    const exited = new Promise((resolve) => server.on("close", resolve)).then(() => void process.off("exit", kill));
    process.on("exit", kill);
    let log = "";
    server.on("error", (error) => (log = `${error.message}; install Conclave, or set CONCLAVE_BIN`));
    server.stderr.on("data", (text) => (log = (log + text).slice(-MAX_LOG_CHARACTERS)));

    const timer = setTimeout(kill, START_TIMEOUT_MS);
    try {
        const { address, token, owner } = await new Promise<Record<"address" | "token" | "owner", string>>(
            (resolve, reject) => {
                let [address, token] = ["", ""];
                createInterface(server.stdout).on("line", (line) => {
                    const [name, value = ""] = line.trim().split(/\s+/);
                    if (name === "address") address = value;
                    if (name === "token") token = value;
                    const owner = /\/console\/\S*#token=(\S+)/.exec(line)?.[1];
                    if (owner) resolve({ address, token, owner });
                });
                void exited.then(() => reject(new ConnectionFailed(`\`${binary} dev\` did not start: ${log}`)));
            },
        );
        const client = connect({ address, token, tls: {} });
        while (!(await hasAllFeatures(client))) await sleep(20);
        return {
            address,
            token,
            apiKey: await createKey(address, owner),
            client,
            stop: () =>
                client
                    .close()
                    .then(kill)
                    .then(() => exited),
        };
    } catch (error) {
        kill();
        throw error;
    } finally {
        clearTimeout(timer);
    }
}

async function createKey(address: string, token: string): Promise<string> {
    const owner = connect({ address, token, tls: {} });
    return (await owner.raw.createApiKey({ parent: "projects/default" }).finally(() => owner.close())).key;
}

/** A new cluster needs a moment to raise its feature level. */
async function hasAllFeatures(client: Client): Promise<boolean> {
    const error = await client.raw.listJobWaits({ parent: "rooms/absent" }).then(
        () => undefined,
        (error: unknown) => error,
    );
    if (error && !(error instanceof NotYetAvailable || error instanceof RoomNotFound)) throw error;
    return !(error instanceof NotYetAvailable);
}
