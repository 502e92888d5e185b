// The screen Messages.

import { MARKUP, assert, gone, look, press, project, see, test, until } from "./rig.mjs";
import { copiedCommand, field, openRow, panel, runShownCode } from "./steps.mjs";

const shop = await project("messages");
const [ada, bela] = await Promise.all([shop.person("Ada"), shop.person("Bela")]);
const room = await bela.room("checkout");
const page = await ada.open("rooms/checkout/messages");
const log = page.getByRole("table");

test("two people's messages appear live, and markup stays text", async () => {
    await runShownCode(page, bela, "messages");
    await see(log, "Bela", "Hello");
    await field(page, "Message").fill(`-it's ${MARKUP}`);
    await bela.sh(await copiedCommand(page, page));
    await press(page, "Post");
    await page.getByPlaceholder("Posted at revision 4").waitFor();
    await see(log, "Ada", MARKUP);
    assert.deepEqual(
        (await room.messages.last(2)).map(({ data }) => data),
        Array(2).fill(`-it's ${MARKUP}`),
    );
    await bela.sh(`conclave room messaging post checkout --type order.paid --json '{"account":9007199254740993}'`);
    await openRow(page, "order.paid");
    await see(panel(page), "9007199254740993");
    await look(page, "messages");
});

test("the log follows its end, is searched backwards, and shows the past", async () => {
    await Promise.all(Array.from({ length: 300 }, (_, n) => room.messages.post(`tick ${n}`)));
    await see(log, "tick 299");
    await field(page, "Sender, type or text").fill("hello");
    await until(async () => {
        await page.getByRole("button", { name: "Search older" }).evaluateAll(([button]) => button?.click());
        return page.getByText("1 of the newest 304").isVisible();
    });
    await see(log, "Hello");
    await shop.go(page, "rooms/checkout/messages?at=4");
    await see(log, "Ada");
    await gone(log, /order.paid|tick/);
    assert.equal(await field(page, "Message").count(), 0);
});
