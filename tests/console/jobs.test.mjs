// The screens and the commands for streams, jobs and pools.

import { MARKUP, assert, look, press, project, see, test } from "./rig.mjs";
import { choose, copiedCommand, downloaded, openRow, panel, runShownCode, submit } from "./steps.mjs";

const shop = await project("jobs");
const ada = await shop.person("Ada");
const room = await ada.room("chat");
const page = await ada.open("rooms/chat/streams");
const json = async (words) => JSON.parse(await ada.sh(`conclave ${words} --output json`));

test("a stream is shown as it grows, and is ended and deleted", async () => {
    const watched = ada.sh("conclave room streams watch chat greeting");
    await runShownCode(page, ada, "streams");
    await openRow(page, "greeting");
    await room.stream("greeting").append(MARKUP);
    await see(panel(page), `Hello${MARKUP}`);
    await look(page, "streams");
    assert.equal(String(await downloaded(page, () => press(page, "Download all"))), `Hello${MARKUP}`);
    await choose(page, "Stream actions", "End");
    await ada.sh(await copiedCommand(page));
    assert.equal(await watched, `Hello${MARKUP}`);
    await see(panel(page), "complete");
    await page.keyboard.press("Escape");
    await shop.go(page, "rooms/chat/streams?path=greeting");
    await choose(page, "Stream actions", "Delete");
    await submit(page, "Delete");
    await assert.rejects(ada.sh("conclave room streams get chat greeting"), { code: 4 });
});

test("a job waits in the pool, and is cancelled or shows its result", async () => {
    await room.queue("prompts").send("untracked");
    await shop.go(page, "rooms/chat/queues/prompts?show=jobs");
    await runShownCode(page, ada, "jobs");
    await shop.go(page, "rooms/chat/queues/prompts?show=pool");
    await see(page, "1 room with items", "All rooms");
    await look(page, "pool");
    assert.equal((await json("pools get prompts")).ready, 2);
    await shop.go(page, "rooms/chat/queues/prompts?show=jobs&job=prompts-2");
    await press(page, "Cancel job…");
    await submit(page, "Cancel job");
    await assert.rejects(ada.sh("conclave room jobs watch chat prompts-2"), /was cancelled/);
    void room.queue("prompts").work(() => MARKUP);
    await openRow(page, (await room.queue("prompts").submit(1)).id);
    await see(panel(page), MARKUP, "complete");
    await look(page, "jobs");
});

test("a pipe fills a stream, and a fork has the streams and results", async () => {
    await ada.sh("seq 100000 | conclave room streams append chat numbers --content-type application/json --close");
    await ada.sh("conclave rooms fork chat copy && conclave room streams get copy numbers | cmp - <(seq 100000)");
    assert.deepEqual(await json("room streams list copy"), await json("room streams list chat"));
    assert.equal((await json("room jobs get copy prompts-3")).result, MARKUP);
    assert.ok((await (await ada.room("copy")).queue("prompts").send(1)) > 3n);
    await ada.sh("conclave room jobs delete copy prompts-3");
    assert.deepEqual(
        (await json("room jobs list copy prompts")).map(({ state }) => state),
        ["cancelled"],
    );
});
