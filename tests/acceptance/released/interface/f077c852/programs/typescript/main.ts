// Runs the programs that were written against the TypeScript library up to 0.4.0. Never adapt them to a later library.

import { connect } from "conclave-client";

import * as clientPrograms from "./client.js";
import * as jobPrograms from "./jobs.js";
import { render, renderJob } from "./react.js";
import * as roomPrograms from "./room.js";
import * as searchPrograms from "./search.js";
import { newName } from "./support.js";
import * as tenantPrograms from "./tenants.js";

const LIMIT_MS = 240_000;

let running = "connect";
setTimeout(() => {
    throw new Error(`${running} does not end`);
}, LIMIT_MS).unref();

const client = connect({ retryForMs: 60_000, token: async () => process.env.CONCLAVE_TOKEN! });
const room = await client.room(newName(), { create: true });
for (const program of [...Object.values({ ...roomPrograms, ...jobPrograms, ...searchPrograms }), render, renderJob]) {
    running = program.name;
    await program(room);
}
for (const program of Object.values({ ...clientPrograms, ...tenantPrograms })) {
    running = program.name;
    await program(client);
}
running = "close";
await room.close();
await client.close();
