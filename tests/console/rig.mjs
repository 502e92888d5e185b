// Everything that a test file imports. See README.md.

import { browser, go, open } from "./rig/browser.mjs";
import { Cluster } from "./rig/cluster.mjs";
import { buildLibrary } from "./rig/library.mjs";
import { ASSETS, startProxy } from "./rig/proxy.mjs";
import { after, temporaryFolder, until } from "./rig/support.mjs";

export { default as assert } from "node:assert/strict";
export { IS_FIREFOX, axe, clipboard, faults, go, gone, look, open, picture, press, see } from "./rig/browser.mjs";
export { Node, freeAddress } from "./rig/cluster.mjs";
export { after, temporaryFolder, test, until } from "./rig/support.mjs";
export { startProxy };

/** Text that must stay text. If it became markup, the page would break its content policy and fail the test. */
export const MARKUP = `<img src=x onerror=alert(1)> <b>bold</b> [link](javascript:alert(1))`;

export const LIBRARY = process.env.CONSOLE_LIBRARY ?? (await buildLibrary(temporaryFolder()));
export const { library, api, getOption, Y } = await import(LIBRARY);

/** The cluster that all files share. */
export const [cluster] = await Promise.all([startCluster(), browser()]);

/** Starts a cluster. Its `url` is for browsers, and its `operatorKey` belongs to the project `default`. */
export async function startCluster(options) {
    const started = await new Cluster().start(options);
    started.url = ASSETS ? await startProxy(started.address) : started.address;
    started.operatorKey = await started.sh("conclave keys create --operator --display-name Olga");
    return started;
}

/** Returns a client of the TypeScript library, which closes at the end of the file. */
export function connect(token, { address } = cluster, options = {}) {
    const client = library.connect({ address, token, tls: {}, ...options });
    after(() => client.close());
    return client;
}

/** Creates a project, except `default`, which exists. Returns the owner of an API key of it. */
export async function project(name, on = cluster) {
    if (name !== "default") await on.sh(`conclave projects create ${name}`);
    const url = (path = "") => (path.startsWith("/") ? on.url + path : `${on.url}/console/p/${name}/${path}`);

    async function holderOf(token, env) {
        const client = connect(token, on);
        // The gateway learns of a new project or key a moment after the hosts.
        await until(() => client.raw.getCaller({}));
        return {
            token,
            client,
            raw: client.raw,
            room: (room) => client.room(room, { create: true }),
            open: (path, options) => open(`${url(path)}#token=${token}`, options),
            sh: (line) => on.sh(line, { CONCLAVE_TOKEN: token, ...env }),
            http: (method, path, body) => http(token, method, on.address + path, body),
        };
    }

    async function person(participant, { scopes = ["admin", "keys", "secrets"], role = "user", room } = {}) {
        const flags = scopes
            .map((scope) => `--scope '${scope}'`)
            .concat(room ? `--room ${room}` : [])
            .join(" ");
        return holderOf(
            await until(() =>
                on.sh(`conclave token create --project ${name} --name '${participant}' --role ${role} ${flags}`),
            ),
        );
    }

    async function operator() {
        const key = await on.sh(`conclave keys create --project ${name} --operator --display-name Olga`);
        return holderOf(key, { CONCLAVE_API_KEY: key });
    }

    async function loseLeader(room) {
        await (await on.leaderOf(room, name)).kill();
    }

    const key = await until(() => on.sh(`conclave keys create --project ${name} --display-name Owner`));
    const owner = await holderOf(key, { CONCLAVE_API_KEY: key });
    return { ...owner, name, key, url, person, operator, loseLeader, go: (page, path) => go(page, url(path)) };
}

async function http(token, method, url, body) {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok)
        throw Object.assign(new Error(`${method} ${url}: ${response.status} ${text}`), { status: response.status });
    return text && JSON.parse(text);
}
