// The things that the checks cannot do from inside a browser: break connections, and make tokens.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { promisify } from "node:util";

const gateway = new URL(process.env.CONCLAVE_ADDRESS);
const relays = new Map();

export const rig = {
    settings: () => ({ address: gateway.origin, token: process.env.CONCLAVE_TOKEN }),

    key: () => process.env.CONCLAVE_API_KEY,
    nginx: () => process.env.NGINX_HTTP,

    async token(...flags) {
        const words = ["token", "create", "--name", "guest", ...flags];
        // Without the key, the command signs with the cluster token, and needs no gateway.
        const env = { ...process.env, CONCLAVE_API_KEY: undefined };
        return (await promisify(execFile)(process.env.CONCLAVE_BIN, words, { env })).stdout;
    },

    /** Starts a relay to the gateway, and returns its address. */
    async relay() {
        const relay = { mode: "up", sockets: new Set() };
        const server = createServer({ noDelay: true }, (client) => {
            if (relay.mode === "down") return client.destroy();
            const upstream = connect({ host: gateway.hostname, port: gateway.port, noDelay: true });
            client.pipe(upstream).on("data", (bytes) => relay.mode === "up" && client.write(bytes));
            for (const [socket, other] of [
                [client, upstream],
                [upstream, client],
            ]) {
                relay.sockets.add(socket.unref());
                socket.on("error", () => {}).on("close", () => other.end());
            }
        });
        await once(server.listen(0, "127.0.0.1").unref(), "listening");
        const address = `http://127.0.0.1:${server.address().port}`;
        relays.set(address, relay);
        return address;
    },

    /** `deaf` drops all responses. `up` and `down` cut the connections, and accept or refuse new ones. */
    set(address, mode) {
        const relay = relays.get(address);
        relay.mode = mode;
        if (mode !== "deaf") relay.sockets.forEach((socket) => socket.destroy());
    },
};
