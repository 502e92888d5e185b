// Type-checks and runs the examples of the docs. A comment after `console.log(…);` is the expected output.
// browser.test.mjs renders the React example.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { test } from "node:test";
import { format } from "node:util";
import { connect } from "conclave-client";

import { newName, until } from "./checks/support.mjs";

for (const project of ["examples", "chat"].filter((folder) => existsSync(folder)))
    execFileSync("../node_modules/.bin/tsc", ["--project", project], { stdio: ["ignore", 2, 2] });

for (const file of readdirSync("examples").filter((file) => /\d\.ts$/.test(file))) {
    test(`${file} prints what its comments say`, { timeout: 90_000 }, async (t) => {
        const comments = readFileSync(`examples/${file}`, "utf8").matchAll(/console\.log\(.*\/\/ (.*)$/gm);
        const expected = [...comments].flatMap(([, text]) => text.split(", then "));
        assert.notDeepEqual(expected, [], "an example must show its result");
        const printed = [];
        t.mock.method(console, "log", (...values) => printed.push(format(...values)));
        const client = connect();
        t.after(() => client.close());
        Object.assign(globalThis, { client, room: await client.room(newName(), { create: true }) });

        // Closing the client ends the example's workers and watches.
        const closed = until(() => printed.length >= expected.length).then(() => client.close());
        await Promise.all([import(`./examples/${file.replace(/ts$/, "js")}`), closed]);
        assert.deepEqual(printed, expected);
    });
}
