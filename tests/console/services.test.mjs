// The screen Services, with an external service. engine/logs.test.mjs has one in a container.

import { once } from "node:events";
import { createServer } from "node:http";

import { MARKUP, after, look, press, project, see, test, until } from "./rig.mjs";
import { choose, copiedCommand, panel, submit } from "./steps.mjs";

const shop = await project("services");
const [ada, bela] = await Promise.all([shop.person("Ada"), shop.person("Bela")]);
await bela.room("checkout");
const page = await ada.open("rooms/checkout/services");

test("a service is deployed and restarted, and another person's pause appears live", async () => {
    await shop.loseLeader("checkout");
    let calls = 0;
    const server = createServer((_, response) => response.end(String(++calls)));
    await once(server.listen(0, "127.0.0.1"), "listening");
    after(() => server.close());
    const { port } = server.address();
    const spec = {
        metadata: { name: "tax", description: MARKUP },
        external: { url: `http://127.0.0.1:${port}` },
        ports: [{ num: port, liveness: "/" }],
    };
    await see(page, "conclave services deploy checkout");
    await look(page, "services-empty");
    await press(page, "New service");
    await submit(page, "Deploy", { Spec: JSON.stringify(spec) });
    await see(panel(page), "Running", MARKUP);
    const before = calls;
    await press(page, "Restart");
    await until(() => calls > before);
    await choose(page, "Service actions", "Edit spec");
    await ada.sh(await copiedCommand(page));
    await submit(page, "Deploy");
    await bela.sh("conclave services pause checkout tax");
    await see(panel(page), "Paused");
    await look(page, "services");
});
