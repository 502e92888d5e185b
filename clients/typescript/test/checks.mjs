// The checks that run both in Node and in Chromium.

import { connect } from "conclave-client";

import files from "./checks/files.mjs";
import jobs from "./checks/jobs.mjs";
import limits from "./checks/limits.mjs";
import live from "./checks/live.mjs";
import outages from "./checks/outages.mjs";
import queues from "./checks/queues.mjs";
import raw from "./checks/raw.mjs";
import rooms from "./checks/rooms.mjs";
import sql from "./checks/sql.mjs";
import state from "./checks/state.mjs";
import { newName } from "./checks/support.mjs";
import tokens from "./checks/tokens.mjs";
import trash from "./checks/trash.mjs";
import waits from "./checks/waits.mjs";

export const checks = {
    ...tokens,
    ...outages,
    ...queues,
    ...jobs,
    ...waits,
    ...limits,
    ...state,
    ...live,
    ...files,
    ...sql,
    ...raw,
    ...rooms,
    ...trash,
};

/** Only Node runs these, because their logic is the same in a browser. The first check of waits runs in both. */
export const onlyInNode = new Set([...Object.keys(waits).slice(1), ...Object.keys({ ...limits, ...trash })]);

/** Runs a check in a new room. `room` is connected through a relay that `line` controls, and `other` directly. */
export async function runCheck(name, rig) {
    const [settings, address, roomName] = [await rig("settings"), await rig("relay"), newName()];
    const clients = [];
    const open = (options) => {
        clients.push(connect({ ...settings, address, ...options }));
        return clients.at(-1).room(roomName, { create: true });
    };
    try {
        const [room, other] = [await open(), await open(settings)];
        const line = (mode) => rig("set", address, mode);
        await checks[name]({
            room,
            other,
            open,
            line,
            rig,
            address,
            client: clients[0],
            raw: clients[0].raw,
            parent: `rooms/${roomName}`,
        });
    } finally {
        await Promise.all(clients.map((client) => client.close()));
    }
}
