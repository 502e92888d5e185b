// The screens Tools and Logs. engine/logs.test.mjs has the logs of containers.

import { MARKUP, assert, gone, look, press, project, see, test } from "./rig.mjs";
import { copiedCommand, dialog, field, openRow, panel, returnToTab, submit } from "./steps.mjs";

const shop = await project("agents");
const [ada, agent] = await Promise.all([shop.person("Ada"), shop.person("biller", { role: "agent" })]);
const room = await agent.room("checkout");
const page = await ada.open("rooms/checkout/tools");

test("a tool appears, is called, and leaves with its offer", async () => {
    await see(page, "No tools on offer");
    await look(page, "tools-empty");
    const inputSchema = { type: "object", properties: { text: { type: "string" } } };
    const shout = { description: MARKUP, inputSchema, run: ({ text }) => text.toUpperCase() };
    const refuse = () => Promise.reject(new Error("the ledger is closed"));
    const offer = await room.tools.offer("text", { shout, refuse });
    await returnToTab(page);
    await openRow(page, "refuse");
    await press(page, "Call…");
    await press(dialog(page), "Call");
    await see(dialog(page), /the ledger is closed/i);
    await press(dialog(page), "Cancel");
    await openRow(page, "shout");
    await press(page, "Call…");
    await field(page, "Input").fill(`{"text": "it's time"}`);
    assert.match(await ada.sh(await copiedCommand(page)), /IT'S TIME/);
    await submit(page, "Call");
    await see(panel(page), "IT'S TIME", MARKUP, "properties");
    await look(page, "tools");
    await offer.withdraw();
    await returnToTab(page);
    await see(panel(page), "No longer offered", "IT'S TIME");
    await press(panel(page), "Close");
    await see(page, "No tools on offer");
});

test("a call whose provider dies keeps its dialog, and says that the outcome is unknown", async () => {
    const dying = await (await shop.person("payer", { role: "agent" })).room("checkout");
    const called = Promise.withResolvers();
    await dying.tools.offer("bank", { pay: () => (called.resolve(), new Promise(() => {})) });
    await returnToTab(page);
    await openRow(page, "pay");
    await press(page, "Call…");
    await press(dialog(page), "Call");
    await called.promise;
    await dying.close();
    await see(page, "Has left");
    await see(dialog(page), "The outcome is unknown", "The tool may have run");
    await look(page, "tools-lost");
    await press(dialog(page), "Cancel");
});

test("an agent's log entries appear live, as text and whole", async () => {
    await shop.go(page, "rooms/checkout/logs");
    await see(page, "Waiting for entries", "None now");
    await look(page, "logs-empty");
    const { participants } = await agent.raw.listParticipants({ parent: "rooms/checkout" });
    const to = participants.flatMap(({ name }) => /conclave-meshagent#.*/.exec(name) ?? []);
    const log = (type, json) => {
        const message = { type, body: Buffer.from(json), headers: { "meshagent-log": "true" } };
        return agent.raw.sendEphemeral({ parent: "rooms/checkout", message, to });
    };
    await log("info", JSON.stringify({ message: MARKUP }));
    await log("otel.log", `{"resourceLogs": 7}`);
    await log("error", `{"message": "Invoice refused", "extra": {"order": 9007199254740993}}`);
    await openRow(page, "Invoice refused");
    await see(page, MARKUP, "resourceLogs", "9007199254740993");
    await look(page, "logs");
    await field(page, "Type or text").fill("refused");
    await gone(page, MARKUP);
    await shop.go(page, "rooms/checkout/logs?log=services/clock");
    await see(page, "No container of this service has been removed yet");
});

test("a link to the logs of a missing room does not create it", async () => {
    await shop.go(page, "rooms/missing/logs");
    await see(page, "This room does not exist");
    await assert.rejects(ada.raw.getRoom({ name: "rooms/missing" }), { reason: "ROOM_NOT_FOUND" });
});
