// Puts Traefik in front of gateways, with the recipe of docs/kubernetes.md and with its defaults.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { after, test } from "node:test";

import { browser, faults, open, see } from "../console/rig/browser.mjs";
import { buildLibrary } from "../console/rig/library.mjs";
import { temporaryFolder, until } from "../console/rig/support.mjs";
import { certificate, folder, recipe, run, start, startDev } from "./stage.mjs";

const PORTS = {
    /** The entry point of the recipe. */
    websecure: 8443,
    /** The routes of the recipe, with Traefik's default limits. */
    standard: 8444,
    /** One route with TLS to the gateway, as an Ingress has with the scheme `https`. */
    encrypted: 8445,
    /** One route with HTTP/1.1 to the gateway, as an Ingress has by default. */
    ingress: 8446,
};
const addressOf = (entryPoint) => `https://127.0.0.1:${PORTS[entryPoint]}`;

const { library } = await import(await buildLibrary(temporaryFolder()));
const [plain, secure] = await Promise.all([startDev(), startDev(["--tls"])]);
await certificate("traefik");
const tls = { ca: readFileSync(`${folder}/traefik-ca.crt`, "utf8") };

const onlyRoute = (entryPoint, service) => ({
    entryPoints: [entryPoint],
    rule: "PathPrefix(`/`)",
    priority: 1000,
    service,
    tls: {},
});
const additions = {
    tls: { stores: { default: { defaultCertificate: { certFile: "traefik.crt", keyFile: "traefik.key" } } } },
    http: {
        routers: { encrypted: onlyRoute("encrypted", "secure"), ingress: onlyRoute("ingress", "web") },
        services: { secure: { loadBalancer: { servers: [{ url: secure.address }], serversTransport: "secure" } } },
        serversTransports: { secure: { serverName: "localhost", rootCAs: [secure.variables.CONCLAVE_TLS_CA] } },
    },
};
const names = { "rooms.example.org": "127.0.0.1", "GATEWAY:7080": new URL(plain.address).host };
mkdirSync(`${folder}/routes`);
writeFileSync(`${folder}/routes/recipe.yaml`, recipe("kubernetes", "Traefik", "yaml", names));
writeFileSync(`${folder}/routes/additions.yaml`, JSON.stringify(additions));
start([
    `${process.env.CONCLAVE_TRAEFIK}/bin/traefik`,
    "--global.checkNewVersion=false",
    "--providers.file.directory=routes",
    ...Object.entries(PORTS).map(([name, port]) => `--entryPoints.${name}.address=127.0.0.1:${port}`),
    recipe("kubernetes", "Traefik", "text").trim(),
]);
after(async () => (await browser()).close());

function curl(entryPoint, { token }, path, ...flags) {
    const client = [
        "curl",
        "--silent",
        "--show-error",
        "--fail",
        "--cacert",
        "traefik-ca.crt",
        "--oauth2-bearer",
        token,
    ];
    return run([...client, ...flags, addressOf(entryPoint) + path]);
}

function connect(t, entryPoint, { token }) {
    const client = library.connect({ address: addressOf(entryPoint), token, tls });
    t.after(() => client.close());
    return client;
}

/** Opens the console. Returns the page, and the list of its WebSockets. */
async function openConsole(entryPoint, { token }) {
    const sockets = [];
    const prepare = (page) => page.on("websocket", (socket) => sockets.push(socket));
    const url = `${addressOf(entryPoint)}/console/p/default/rooms/lab/messages#token=${token}`;
    return { page: await open(url, { ignoreHTTPSErrors: true, prepare }), sockets };
}

/** Returns a room with an open session, and a list that receives each later change of its status. */
async function openSession(t, entryPoint) {
    const room = await connect(t, entryPoint, plain).room("lab");
    await room.presence.join();
    const [statuses, changes] = [room.watchStatus(), []];
    assert.equal((await statuses.next()).value, "connected");
    void (async () => {
        for await (const status of statuses) changes.push(status);
    })();
    return { room, changes };
}

for (const [entryPoint, dev, how] of [
    ["websecure", plain, "by the routes of the recipe"],
    ["encrypted", secure, "by one route with TLS"],
]) {
    test(`gRPC, HTTP and WebSockets reach a gateway ${how}`, async (t) => {
        await until(() => curl(entryPoint, dev, "/v1/rooms/lab"));
        const { page, sockets } = await openConsole(entryPoint, dev);
        t.after(() => page.close());
        // The command line speaks only gRPC.
        const through = [`--address=${addressOf(entryPoint)}`, "--tls-ca=traefik-ca.crt"];
        for (const text of ["the first message", "a live message"]) {
            await dev.conclave("room", "messaging", "post", "lab", `--text=${text}`, ...through);
            await see(page, text);
        }
        assert.ok(sockets.some((socket) => !socket.isClosed()));
        await assert.rejects(dev.conclave("room", "messaging", "history", "absent", ...through), /ROOM_NOT_FOUND/);

        // A proxy may limit a body, and refuse or decode the escapes in a path.
        const content = randomBytes(3 << 20).toString("hex");
        const path = "50% of a;b?c#d.txt";
        writeFileSync(`${folder}/large`, content);
        await curl(entryPoint, dev, `/v1/rooms/lab/files/${encodeURIComponent(path)}`, "--upload-file", "large");
        const room = await connect(t, entryPoint, dev).room("lab");
        assert.ok((await room.files.text(path)) === content);
        assert.ok((await curl(entryPoint, dev, `/v1/rooms/lab/files/${encodeURIComponent(path)}`)) === content);
    });
}

test("a route with only HTTP/1.1 serves the library, and the command line names what it lacks", async (t) => {
    const { room } = await openSession(t, "ingress");
    await room.state.put("route", "ingress");
    assert.equal(await room.state.get("route"), "ingress");
    const through = [`--address=${addressOf("ingress")}`, "--tls-ca=traefik-ca.crt"];
    await assert.rejects(plain.conclave("rooms", "list", ...through), /must pass gRPC/);
});

test("with the recipe, a gRPC session outlives the default readTimeout, and a WebSocket needs no recipe", async (t) => {
    const kept = await openSession(t, "websecure");
    const { page, sockets } = await openConsole("standard", plain);
    await see(page, "a live message");
    await plain.conclave("room", "messaging", "post", "lab", "--text=before the cut");
    await see(page, "before the cut");
    const opened = sockets.filter((socket) => !socket.isClosed());

    // This session starts last, so the others are older than the limit when Traefik cuts it.
    const began = Date.now();
    const cut = await openSession(t, "standard");
    await until(() => cut.changes.includes("connected"), 180_000);
    assert.ok(Date.now() - began >= 60_000);

    await cut.room.messages.post("after the cut");
    assert.equal((await kept.room.messages.last(1))[0].data, "after the cut");
    await see(page, "after the cut");
    assert.deepEqual(kept.changes, []);
    assert.ok(opened.length > 0 && opened.every((socket) => !socket.isClosed()));
});

test("no page has logged an error or called another host", () => assert.deepEqual(faults, []));
