// Drives a Firefox with Puppeteer, beside the browser of the run.
//
// Firefox calls its maker, so run it only without a network.

import { browserEnvironment, faults, pathOf, require } from "./browser.mjs";
import { WAIT_MS, after, temporaryFolder } from "./support.mjs";

/** Starts a Firefox, and returns a function that opens a URL in a new tab and returns Puppeteer's page. */
export async function startFirefox() {
    const executablePath = pathOf("firefox-esr");
    if (!executablePath) throw new Error("firefox-esr is not installed (cargo xtask test does)");
    const browser = await require("puppeteer-core").launch({
        browser: "firefox",
        executablePath,
        userDataDir: temporaryFolder(),
        timeout: 3 * WAIT_MS,
        env: browserEnvironment(),
    });
    after(() => browser.close());
    return async (url) => {
        const page = await browser.newPage();
        page.setDefaultTimeout(WAIT_MS);
        page.on("pageerror", (error) => faults.push(`page error in Firefox: ${error?.stack || error}`));
        await page.goto(url);
        return page;
    };
}
