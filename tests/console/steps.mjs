// Steps that the tests of a room's data share.

import { readFile } from "node:fs/promises";

import { IS_FIREFOX, clipboard, look, press, see } from "./rig.mjs";

export const dialog = (page) => page.getByRole("dialog").last();
export const panel = (page) => page.getByRole("complementary", { name: "Details" });
export const field = (scope, label) => scope.getByLabel(label, { exact: true });

/** Reads run again when the person returns to the tab. This saves the wait for their timers. */
export const returnToTab = (page) => page.evaluate(() => dispatchEvent(new Event("visibilitychange")));

/** Opens a row, and takes the pointer away, under which rows would stand still. */
export async function openRow(scope, hasText, page = scope) {
    await scope.getByRole("row").filter({ hasText }).first().click();
    await page.mouse.move(0, 0);
}

/** Fills in the open dialog, presses its button, and waits until it closes. */
export async function submit(page, button, fields = {}) {
    for (const [label, value] of Object.entries(fields)) await field(dialog(page), label).fill(value);
    await press(dialog(page), button);
    await page.mouse.move(0, 0);
    await dialog(page).waitFor({ state: "detached" });
}

function precedesFocus(element) {
    const position = document.activeElement.compareDocumentPosition(element.getRootNode().host ?? element);
    return Boolean(position & Node.DOCUMENT_POSITION_PRECEDING);
}

/** Presses Tab until `target` has the focus. Fails if that takes more presses than a person would spend. */
export async function tabTo(page, target, limit = 50) {
    await target.waitFor();
    for (let presses = 0; presses <= limit; presses++) {
        if (await target.evaluate((element) => element.matches(":focus"))) return;
        // In Firefox, Tab does not lead from the end of the page to its start.
        await page.keyboard.press(IS_FIREFOX && (await target.evaluate(precedesFocus)) ? "Shift+Tab" : "Tab");
    }
    throw new Error(`${limit} presses of Tab do not reach ${target}`);
}

/** Drags an element onto another. Firefox starts a drag with a driven mouse but never drops, so it gets the events. */
export async function drag(source, target) {
    if (!IS_FIREFOX) return source.dragTo(target);
    const dataTransfer = await source.evaluateHandle(() => new DataTransfer());
    await source.dispatchEvent("dragstart", { dataTransfer });
    for (const type of ["dragenter", "dragover", "drop"]) await target.dispatchEvent(type, { dataTransfer });
    await source.dispatchEvent("dragend", { dataTransfer });
}

export async function choose(page, menu, name) {
    await press(page, menu);
    await page.getByRole("menuitem", { name }).click();
}

/** Deletes the record in the panel, and waits for the empty screen. */
export async function deleteRecord(page, menu, emptyTitle) {
    await choose(page, menu, "Delete");
    await submit(page, "Delete");
    await see(page, emptyTitle);
}

export async function copiedCommand(page, scope = dialog(page)) {
    await press(scope, "Copy as command");
    return clipboard(page);
}

/** Runs the code that an empty screen shows. */
export async function runShownCode(page, person, name) {
    const code = await page.locator(".empty pre").textContent();
    await look(page, `${name}-empty`);
    await person.sh(code);
    await returnToTab(page);
}

export async function downloaded(page, start) {
    const [download] = await Promise.all([page.waitForEvent("download"), start()]);
    return readFile(await download.path());
}

/** Answers like a gateway without bundles, so that the test can intercept each call by its path. */
export function refuseBundles(page) {
    const headers = { "content-type": "application/grpc-web", "grpc-status": "12" };
    return page.route("**/CallBundle", (route) => route.fulfill({ headers }));
}
