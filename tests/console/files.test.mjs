// The screen Files.

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";

import { MARKUP, assert, look, press, project, see, test, until } from "./rig.mjs";
import {
    choose,
    copiedCommand,
    dialog,
    downloaded,
    field,
    openRow,
    panel,
    refuseBundles,
    runShownCode,
    submit,
} from "./steps.mjs";

const shop = await project("files");
const [ada, bela] = await Promise.all([shop.person("Ada"), shop.person("Bela")]);
const room = await bela.room("checkout");
const page = await ada.open("rooms/checkout/files");

test("another person's files appear live, and previews run nothing", async () => {
    await shop.loseLeader("checkout");
    await runShownCode(page, bela, "files");
    await see(page, "hello.txt");
    await room.files.write("<b>.svg", `<svg onload="alert(1)">${MARKUP}</svg>`, { contentType: "image/svg+xml" });
    await openRow(page, "<b>.svg");
    await see(panel(page), MARKUP);
    await room.files.write("screen.png", readFileSync(new URL("../../docs/console/room.png", import.meta.url)));
    await openRow(page, "screen.png");
    await until(() => page.getByAltText("Preview").evaluate((image) => image.naturalWidth > 0));
    await look(page, "files");
});

test("an upload shows its progress, and a download and a signed link return its bytes", async () => {
    const buffer = randomBytes(600 << 10);
    await refuseBundles(page);
    await page.route("**/FinishUpload", async (route) => {
        await see(dialog(page), "600 KiB of 600 KiB");
        await look(page, "files-upload");
        await route.continue();
    });
    await press(page, "Upload");
    await field(page, "Files to upload").setInputFiles({
        name: "März #1.bin",
        mimeType: "application/octet-stream",
        buffer,
    });
    await Promise.all([page.waitForRequest("**/FinishUpload"), submit(page, "Upload", { Folder: "reports" })]);
    await page.unroute("**/FinishUpload");
    await openRow(page, "März #1.bin");
    assert.ok(buffer.equals(await downloaded(page, () => press(page, "Download"))));
    await press(page, "Signed link");
    await submit(page, "Create link");
    const response = await fetch(await panel(page).locator("pre").innerText());
    assert.ok(buffer.equals(Buffer.from(await response.arrayBuffer())));
    await choose(page, "File actions", "Delete");
    await submit(page, "Delete");
    assert.equal(await room.files.stat("reports/März #1.bin"), undefined);
});

test("an upload replaces a file only when asked to", async () => {
    await press(page, "Parent folder");
    await press(page, "Upload");
    await field(page, "Files to upload").setInputFiles({
        name: "hello.txt",
        mimeType: "text/plain",
        buffer: Buffer.from("new"),
    });
    await press(dialog(page), "Upload");
    await see(page, "hello.txt exists already");
    await field(page, "Replace existing files").check();
    await ada.sh(`printf typed > hello.txt; ${await copiedCommand(page)}`);
    assert.equal(await room.files.text("hello.txt"), "typed");
    await submit(page, "Upload");
    assert.equal(await room.files.text("hello.txt"), "new");
});
