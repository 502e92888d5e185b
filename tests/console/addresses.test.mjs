// The screens Mailboxes and Routes.

import { MARKUP, assert, gone, look, press, project, see, test } from "./rig.mjs";
import {
    choose,
    copiedCommand,
    deleteRecord,
    dialog,
    field,
    openRow,
    panel,
    returnToTab,
    runShownCode,
    submit,
} from "./steps.mjs";

const shop = await project("addresses");
const ada = await shop.person("Ada");
await ada.room("checkout");
const page = await ada.open("rooms/checkout/mailboxes");

test("a mailbox is created, sends a mail to another, and is changed and deleted", async () => {
    await runShownCode(page, ada, "mailboxes");
    await press(page, "New mailbox");
    await submit(page, "Create", { Address: "Orders@example.test", Queue: "orders" });
    await press(page, "Send mail…");
    await submit(page, "Send", { To: "help@example.test", Subject: "Hello", Text: MARKUP });
    await openRow(panel(page), "help@example.test", page);
    await see(panel(page), "Within the cluster", "Signed-in senders");
    assert.match(await ada.sh("conclave room queue peek checkout inbox --output json"), /img src/);
    await choose(page, "Mailbox actions", "Edit");
    await field(dialog(page), "Public").check();
    await look(page, "mailboxes-edit");
    await submit(page, "Save");
    await see(panel(page), "Any sender");
    await choose(page, "Mailbox actions", "Edit");
    await field(dialog(page), "Public").uncheck();
    await ada.sh(`${await copiedCommand(page)} --annotation 'note=${MARKUP}'`);
    await returnToTab(page);
    await press(dialog(page), "Cancel");
    await see(panel(page), "Signed-in senders", MARKUP);
    await look(page, "mailboxes");
    await ada.sh("conclave mailboxes delete checkout help@example.test");
    await deleteRecord(page, "Mailbox actions", "No mailboxes yet");
});

test("a route gains and loses rules, is paused, and is deleted", async () => {
    await shop.go(page, "rooms/checkout/routes");
    await see(page, "No routes yet");
    await runShownCode(page, ada, "routes");
    await openRow(page, "checkout.localhost");
    await press(page, "Set rule…");
    await press(dialog(page), "Queue");
    await field(dialog(page), "Public").check();
    await look(page, "routes-rule");
    await submit(page, "Save", { Path: "/orders", Queue: "orders" });
    await press(page, "Set rule…");
    await press(dialog(page), "Port of a service");
    await field(dialog(page), "Path").fill("/api");
    await field(dialog(page), "Port").fill("8080");
    await ada.sh(await copiedCommand(page));
    await press(dialog(page), "Cancel");
    await see(panel(page), "port 8080");
    await choose(page, "Route actions", "Pause");
    await submit(page, "Pause");
    await see(panel(page), "folder site", "queue orders", "Not needed", "port 8080", "Paused");
    await look(page, "routes");
    await press(page, "Remove the rule for /orders");
    await submit(page, "Remove");
    await gone(page, "queue orders");
    await deleteRecord(page, "Route actions", "No routes yet");
});

test("a route on the second page opens", async () => {
    const rules = [{ target: { case: "port", value: 8080 } }];
    const domains = Array.from({ length: 101 }, (_, index) => `site-${100 + index}.localhost`);
    for (const domain of domains.slice(0, -1)) await ada.raw.createRoute({ parent: "rooms/checkout", domain, rules });
    await press(page, "New route");
    await submit(page, "Create", { Domain: domains.at(-1) });
    await see(panel(page), domains.at(-1), "all files");
});
