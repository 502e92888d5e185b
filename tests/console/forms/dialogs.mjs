// Opens and fills in the dialog of any action that `findActions` has found.

import { assert, faults } from "../rig.mjs";
import { dialog } from "../steps.mjs";
import { buttonOf, settled } from "./crawl.mjs";

export const submitButton = (page) => dialog(page).locator("[type=submit]");
const fields = (page) => dialog(page).locator(":is(input, textarea):enabled:not([type=checkbox], [type=file])");

/** Reports a failure, and goes on with the next action. */
export async function each(page, some, check) {
    for (const action of some.filter(({ name }) => name.match(process.env.CONSOLE_ACTION))) {
        const known = faults.length;
        try {
            await check(action);
        } catch (error) {
            const shown = await page.getByRole("dialog").getByRole("alert").allInnerTexts();
            faults.push(`${action.name}: ${error.message.slice(0, 400)} ${shown}`);
        }
        console.log(`    ${faults.length > known ? "FAIL" : "ok"} ${action.name}`, ...faults.slice(known));
        const closeLast = () => [...document.querySelectorAll("dialog[open]")].at(-1)?.close();
        while (await page.getByRole("dialog").count()) await page.evaluate(closeLast);
    }
}

export async function openDialog(page, action) {
    await (await buttonOf(page, action)).evaluate((button) => button.click());
    await submitButton(page).waitFor();
    await settled(page);
}

export const describeFields = (page) =>
    fields(page).evaluateAll((all) =>
        all.map(({ value, type, required, labels }) => ({ value, type, required, label: labels[0]?.textContent })),
    );

/** Fills in what the dialog demands. Returns true if that was anything. */
export async function fillRequired(page) {
    let hasFilled = false;
    for (const [index, { value, type, required, label = "" }] of (await describeFields(page)).entries()) {
        const confirmed = /^Type (.*) to confirm$/.exec(label)?.[1];
        if (value !== "" || !(required || confirmed)) continue;
        const text = { url: "https://example.test/", number: "1" }[type] ?? (label === "Path" ? "/" : "probe");
        await fields(page)
            .nth(index)
            .fill(confirmed ?? text);
        hasFilled = true;
    }
    return hasFilled;
}

/** Changes one field: the first with the word "probe", or else the first with a number. */
export async function changeOneField(page) {
    const all = await describeFields(page);
    const index = [/probe/, /^\d+\b/]
        .map((pattern) => all.findIndex(({ value }) => pattern.test(value)))
        .find((at) => at >= 0);
    assert.ok(index !== undefined, "no field has a number or the word probe: add its record to forms/records.mjs");
    const { value } = all[index];
    const changed = value.includes("probe")
        ? value.replace("probe", "probex")
        : value.replace(/\d+/, (n) => Number(n) + 1);
    await fields(page).nth(index).fill(changed);
}
