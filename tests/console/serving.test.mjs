// The way in which a gateway serves the console: compression, caching, size, and a proxy's path prefix.

import { assert, cluster, freeAddress, open, project, see, startProxy, test, until } from "./rig.mjs";

const FIRST_SCREEN_BYTES = 300_000;
const owner = await project("serving");
const room = await owner.room("hall");
const get = (path, options) => fetch(cluster.address + path, options);

test("assets are compressed on request and cached, and the HTML is neither cached nor open to other hosts", async () => {
    const index = await get("/");
    assert.equal(index.headers.get("cache-control"), "no-cache");
    assert.match(index.headers.get("content-security-policy"), /^default-src 'none'; script-src 'self';/);
    const [, script] = /src="([^"]+)"/.exec(await index.text());
    const texts = new Set();
    for (const [accepted, used] of Object.entries({ "br, GZip;q=0.5": "gzip", "gzip;q=0.0": null, identity: null })) {
        const response = await get(`/${script}`, { headers: { "accept-encoding": accepted } });
        assert.equal(response.headers.get("content-encoding"), used);
        assert.equal(response.headers.get("vary"), "accept-encoding");
        assert.match(response.headers.get("cache-control"), /immutable/);
        texts.add(await response.text());
    }
    assert.equal(texts.size, 1);
    assert.match(await (await get("/assets/licences.txt")).text(), /inter .*OFL[^]*\nreact .*MIT/);
});

test("a missing asset is a 404 that no cache keeps, and a POST is refused", async () => {
    for (const path of ["/console/assets/main-OLD.js", "/assets/..%2Fsrc", "//", `/console${"/a".repeat(500)}`]) {
        const { status, headers } = await get(path);
        assert.deepEqual([status, headers.get("cache-control")], [404, "no-store"], path);
    }
    assert.equal((await get("/console/", { method: "POST" })).status, 405);
});

test("a gateway without --page has no console", async () => {
    const address = await freeAddress();
    const gateway = cluster.spawn("gateway", `--listen=${address}`);
    for (const path of ["/", "/console/", "/console/sign-in.json"]) {
        assert.equal((await until(() => fetch(`http://${address}${path}`))).status, 404);
    }
    await gateway.kill("SIGTERM");
});

const proxy = await startProxy(cluster.address, "/tools/conclave");
const requests = [];
const prepare = (page) => page.on("request", (request) => requests.push(request.url()));
const page = await open(`${proxy}/console#token=${owner.key}`, { prepare });

test("the first screen takes at most 300 KB with its fonts", async () => {
    await see(page.getByRole("main"), "hall");
    const bytes = await page.evaluate(async () => {
        await document.fonts.ready;
        return performance.getEntries().reduce((sum, entry) => sum + (entry.encodedBodySize ?? 0), 0);
    });
    console.log(`the first screen takes ${bytes} bytes`);
    assert.ok(bytes > 0 && bytes <= FIRST_SCREEN_BYTES, `${bytes} bytes`);
});

test("a deep link below a proxy's prefix is live, and no request or link leaves the prefix", async () => {
    await room.messages.post("before");
    await page.goto(`${proxy}/console/p/serving/rooms/hall/messages`);
    await see(page, "before");
    await room.messages.post("through the proxy");
    await see(page, "through the proxy");
    const links = await page.evaluate(() => Array.from(document.links, (link) => link.href));
    assert.deepEqual(
        [...requests, ...links].filter((url) => !url.startsWith(`${proxy}/`)),
        [],
    );
});
