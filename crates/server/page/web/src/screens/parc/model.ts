// The data that the parts of parc's dashboard share.

import type { ParcPoll, ParcRoom } from "conclave-client";

import { curl } from "../../data";

/** The original's interval. A waiting request would count as an agent's, and take one of a browser's six connections. */
export const POLLED = { everyMs: 2000, keep: true };

export interface Visit {
    id: string;
    room: ParcRoom;
    /** The agent as which the room's owner views and acts, or an empty text. */
    agent: string;
    poll: ParcPoll;
}

/** Like `JSON.stringify`, but writes a bigint as a number. */
export function jsonOf(value: unknown): string {
    if (typeof value === "bigint") return `${value}`;
    if (Array.isArray(value)) return `[${value.map(jsonOf).join(", ")}]`;
    if (!value || typeof value !== "object") return JSON.stringify(value ?? null);
    return `{${Object.entries(value)
        .map(([name, member]) => `${JSON.stringify(name)}: ${jsonOf(member)}`)
        .join(", ")}}`;
}

// Agents may store any JSON where the dashboard expects a text, an object or a list.
export const asText = (value: unknown) =>
    typeof value === "string" ? value : value === null || value === undefined ? "" : jsonOf(value);
export const asObject = (value: unknown) =>
    (value && typeof value === "object" && !Array.isArray(value) ? value : {}) as Record<string, unknown>;
export const asList = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);

export const timeOf = (plain: string) => `${plain.replace(" ", "T")}Z`;

export function commandOf({ id }: Visit, path: string, body: object | string): string {
    return curl("POST", `/parc/rooms/${encodeURIComponent(id)}/${path}`, body);
}

/** `params` is JSON. */
export function invokeCommand(visit: Visit, action: string, params: string): string {
    const agent = visit.agent && `, "agent": ${jsonOf(visit.agent)}`;
    return commandOf(visit, `actions/${encodeURIComponent(action)}/invoke`, `{"params": ${params}${agent}}`);
}

/** Returns the reason why the token cannot invoke actions, if there is one. */
export function obstacleOf({ poll }: Visit): string | undefined {
    return ["owner", "agent"].includes(poll.caller?.role ?? "")
        ? undefined
        : "Needs the room token or an agent's token";
}
