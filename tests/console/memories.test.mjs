// The screen Memories.

import { MARKUP, assert, gone, look, press, project, see, test } from "./rig.mjs";
import { copiedCommand, dialog, field, openRow, returnToTab, runShownCode, submit } from "./steps.mjs";

const shop = await project("memories");
const ada = await shop.person("Ada");
await ada.room("checkout");
const page = await ada.open("rooms/checkout/memories");
const records = field(page, "Records");

test("a memory is filled, searched, and read exactly", async () => {
    await runShownCode(page, ada, "memories");
    await see(records, "Marie Curie found radium in Paris.");
    await press(page, "Add text…");
    await submit(page, "Add", { Text: MARKUP, Source: "chat" });
    const recordsJson = `[{"name": "Invoice", "entity_type": "DOCUMENT", "number": 9007199254740993}]`;
    await ada.raw.upsertMemoryRecords({ name: "rooms/checkout/memories/facts", recordsJson });
    await returnToTab(page);
    await see(records, MARKUP, "Invoice");
    await look(page, "memories");
    await field(page, "Recall by words").fill("Who found radium?");
    await gone(records, "Invoice");
    await see(records, "Marie Curie found");
    await field(page, "Recall by words").fill("");
    await openRow(page, "Invoice");
    await see(dialog(page), "9007199254740993");
    await look(page, "memories-record");
});

test("an entity, a relationship, a source and the memory are deleted", async () => {
    await press(page, "Delete record…");
    await submit(page, "Delete record");
    await gone(records, "Invoice");
    await field(page, "Dataset").selectOption("RELATIONSHIP");
    await see(records, "MENTIONS");
    await look(page, "memories-relationships");
    await openRow(page, /MENTIONS.*Paris$/);
    await press(page, "Delete record…");
    await ada.sh(await copiedCommand(page));
    await submit(page, "Delete record");
    await gone(records, /^Paris$/);
    await page.getByRole("tab", { name: "Sources" }).click();
    await press(page, "Forget chat");
    await submit(page, "Forget");
    await see(page, "No text has named its source yet");
    assert.doesNotMatch(await ada.sh("conclave room memory export checkout facts"), /img src/);
    await press(page, "Delete memory…");
    await submit(page, "Delete memory", { "Type facts to confirm": "facts" });
    await see(page, "No memories yet");
    await press(page, "New memory");
    await submit(page, "Create", { Name: "team/notes" });
    await see(page, "team/notes", "No records yet");
});
