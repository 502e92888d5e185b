// Keeps a team's state and recent history up to date, across lost connections.

import type { Connection } from "../connection.js";
import { FieldInvalid } from "../generated/errors.js";
import type { Abortable } from "../waiting.js";
import { Recovery, TeamError, urlOf } from "./http.js";
import { TeamState } from "./state.js";
import { batches } from "./stream.js";
import type { Membership, TeamChange, TeamEvent } from "./types.js";

const MAX_HISTORY = 20_000;

export interface TeamWatchOptions extends Abortable {
    /** Number of past revisions to load into `history`; default 0. A message takes about five. */
    recent?: number;
}

export class TeamView extends TeamState {
    owner = "";
    membership: Membership = "spectator";
    /** The caller's name in messages. A spectator has none. */
    you?: string;
    /** The time at which the connection was lost, while it is being restored. */
    staleSince?: Date;
    /** The recent events, oldest first. */
    readonly history: TeamChange[] = [];
    /** The state before `history`. */
    #base = new TeamState();

    /** Returns the team as it was at a revision within `history`. */
    at(revision: number): TeamState {
        const state = this.#base.copy();
        for (const change of this.history) if (change.data.revision <= revision) state.apply(change);
        state.addMessages(this.messages.filter(({ id }) => id <= revision));
        return state;
    }

    /** @internal */
    receive(event: TeamEvent): void {
        if (event.event === "start") {
            ({ owner: this.owner, membership: this.membership, you: this.you } = event.data);
        } else if (event.event === "record") {
            for (const state of [this, this.#base]) state.apply({ event: "change", data: event.data });
        } else if (event.event === "change" || event.event === "log") {
            if (!isWellFormed(event)) return;
            this.apply(event);
            if (this.history.push(event) < MAX_HISTORY) return;
            for (const old of this.history.splice(0, MAX_HISTORY / 2)) this.#base.apply(old);
        }
    }
}

/** Other programs can post to the team's room, under any type. */
function isWellFormed({ event, data }: TeamChange): boolean {
    const areTexts = (...values: unknown[]) => values.every((value) => typeof value === "string");
    if (event === "change") return true;
    if (data.type === "mesh.message") return areTexts(data.body?.from, data.body?.to?.[0], data.body?.text);
    if (data.type === "mesh.report") return areTexts(data.body?.from, data.body?.report);
    const calls = data.type === "mesh.call" && data.body?.calls;
    return Array.isArray(calls) && calls.every((call) => areTexts(call?.agent, call?.tool, call?.outcome));
}

export async function* watch(
    connection: Connection,
    path: string,
    options: TeamWatchOptions,
): AsyncGenerator<TeamView, never> {
    const signal = AbortSignal.any([connection.closing, ...(options.signal ? [options.signal] : [])]);
    const recovery = new Recovery(connection);
    let recent = options.recent ?? 0;
    // The gateway would refuse the handshake, which a WebSocket cannot tell from an outage.
    if (!Number.isSafeInteger(recent) || recent < 0)
        throw new FieldInvalid("recent must be a whole number, 0 or more", { metadata: { field: "recent" } });
    let shown: TeamView | undefined;
    // The revision at which `shown` can be resumed. Without one, a new view is loaded.
    let after: number | undefined;
    for (;;) {
        const view = shown && after ? shown : new TeamView();
        try {
            const url = urlOf(connection, path, after ? { after } : { recent });
            for await (const { id, events } of batches(url, await connection.credential.get(), signal)) {
                if (events.some(({ event }) => event === "gap")) {
                    // A gap in a new view means that the room retains less history than was asked for.
                    if (view !== shown) recent = Math.floor(recent / 4);
                    after = undefined;
                    break;
                }
                for (const event of events) view.receive(event);
                if (events.some(({ event }) => event === "live")) {
                    shown = view;
                    view.staleSince = undefined;
                    recovery.succeeded();
                }
                if (view !== shown || events.length === 0) continue;
                after = id || after;
                yield view;
            }
        } catch (cause) {
            signal.throwIfAborted();
            // The team was replaced by another of the same name, with fewer revisions.
            if (after && cause instanceof TeamError && cause.metadata.field === "after") {
                after = undefined;
                continue;
            }
            const error = recovery.check(cause);
            if (shown && !shown.staleSince) {
                shown.staleSince = new Date();
                yield shown;
            }
            await recovery.retries.pauseAfter(error, signal);
        }
    }
}
