// Finds what needs attention in a project. Each source appears as soon as it answers.

import { QueueProblem_Kind as Kind, type QueueProblem, type Quota, type Room } from "conclave-client/api";
import { useEffect } from "react";

import {
    caller,
    can,
    formatBytes,
    formatNumber,
    onlyRoom,
    paths,
    plural,
    project,
    raw,
    shortName,
    usePagedRead,
    useRead,
} from "../../data";
import type { Tone } from "../../ui";
import { listTeams } from "../teams/summaries";

export interface Problem {
    tone: Tone;
    /** Lower is worse. Within a rank, the larger `size` comes first. */
    rank: number;
    size: number;
    title: string;
    detail: string;
    action: string;
    to: string;
    room?: string;
    team?: string;
}

/** The sidebar asks on every screen, so it asks rarely. */
const BACKGROUND_MS = 30_000;
/** Pages of rooms that are checked without being asked for more. */
const AUTOMATIC_PAGES = 5;
/** Checking the quotas measures every room. */
const QUOTAS_MS = 120_000;
const NEAR_QUOTA = 0.8;

export function useProblems(everyMs = BACKGROUND_MS) {
    const seesQueues = can("queues.list") && can(onlyRoom() ? "rooms.read" : "rooms.list");
    const rooms = usePagedRead(["problems", "rooms"], readRooms, (page) => page.rooms, {
        everyMs,
        enabled: seesQueues,
    });
    const teams = useRead(["problems", "teams"], readMessages, { everyMs, enabled: can("mesh") && !caller.room });
    const quotas = useRead(["problems", "quotas"], readQuotas, { everyMs: QUOTAS_MS, enabled: can("project") });
    const wantsMore = rooms.hasMore && !rooms.error && (rooms.data?.length ?? 0) < AUTOMATIC_PAGES;
    useEffect(() => {
        if (wantsMore && !rooms.isFetching) rooms.loadMore();
    }, [wantsMore, rooms.isFetching, rooms.data]);
    const stuck: Problem[] = rooms.rows.flatMap(
        ({ name, summary }) => summary?.problems.map((one) => describe(shortName(name), one)) ?? [],
    );
    const down = describeUnreachable(rooms.data?.flatMap((page) => page.unreachable ?? []) ?? []);
    return {
        problems: down
            .concat(stuck, teams.data ?? [], quotas.data ?? [])
            .sort((a, b) => a.rank - b.rank || b.size - a.size),
        isChecking: wantsMore || rooms.isLoading || teams.isLoading || quotas.isLoading,
        checkMore: rooms.hasMore && !wantsMore ? rooms.loadMore : undefined,
        error: rooms.error ?? quotas.error,
        seesQueues,
    };
}

export function describe(room: string, { kind, queue, itemCount }: QueueProblem): Problem & { label: string } {
    const place = `${room} / ${queue}`;
    const waiting = `${plural(itemCount, "item is", "items are")} waiting.`;
    const shared = { room, rank: kind, size: Number(itemCount), action: "Open queue", to: paths.queue(room, queue) };
    switch (kind) {
        case Kind.FULL:
            return {
                ...shared,
                tone: "bad",
                label: "Full",
                title: `${place} is full`,
                detail: `It refuses new items. ${waiting}`,
            };
        case Kind.DEAD_LETTERS: {
            const label = plural(itemCount, "dead letter");
            const to = paths.queue(room, queue, { state: "dead" });
            return {
                ...shared,
                to,
                tone: "bad",
                label,
                title: `${label} in ${place}`,
                detail: "Failed work stays undone until you redrive it.",
                action: "See causes",
            };
        }
        case Kind.NO_CONSUMER:
            return {
                ...shared,
                tone: "warn",
                label: "No consumer",
                title: `${place} has no consumer`,
                detail: `${waiting} Start a worker.`,
            };
        default:
            return {
                ...shared,
                tone: "warn",
                label: "Stopped",
                title: `${place} is paused or closed`,
                detail: waiting,
            };
    }
}

function describeUnreachable(shards: string[]): Problem[] {
    if (shards.length === 0) return [];
    return [
        {
            tone: "bad",
            rank: -1,
            size: shards.length,
            title: `${plural(shards.length, "shard is", "shards are")} down`,
            detail: "Their rooms cannot be used, and were not checked.",
            action: "See rooms",
            to: paths.project("rooms"),
        },
    ];
}

async function readRooms(pageToken: string, signal: AbortSignal): Promise<{ rooms: Room[]; unreachable?: string[] }> {
    if (!onlyRoom()) return raw.listRooms({ problemsOnly: true, pageToken, returnPartialSuccess: true }, { signal });
    return { rooms: [(await raw.getRoom({ name: caller.room, withSummary: true }, { signal })).room!] };
}

async function readMessages(): Promise<Problem[]> {
    const teams = await listTeams();
    const holds = teams
        .filter(({ held }) => held)
        .map(({ name, held }): Problem => ({
            tone: "warn",
            rank: 5,
            size: held!.messages,
            title: `The agents of ${name} wait for you`,
            detail: "Their messages are held, because they only answered each other.",
            action: "Open team",
            to: paths.team(name),
        }));
    const questions = teams
        .filter(({ unread }) => unread)
        .map(({ name, unread = 0, last_unread: last }): Problem => ({
            tone: "warn",
            rank: 5,
            size: unread,
            team: name,
            title: `${plural(unread, "message")} to you in ${name}`,
            detail: last ? `${last.from}: ${last.text}` : "",
            action: "Reply",
            to: paths.team(name, "", { chat: "you" }),
        }));
    return [...holds, ...questions];
}

async function readQuotas(signal: AbortSignal): Promise<Problem[]> {
    const parent = `projects/${project}`;
    const { quotas } = await raw.listQuotas({ parent }, { signal });
    if (!quotas.some((quota) => quota.rooms !== undefined || quota.storedBytes !== undefined)) return [];
    const sizes = await raw.listRoomSizes({ parent, pageSize: 1000 }, { signal });
    const of = (subject: string): Quota | undefined => quotas.find((quota) => quota.subject === subject);
    return [
        nearLimit("The project", "rooms", sizes.roomCount, of("project")?.rooms),
        nearLimit("The project", "storage", sizes.storedBytes, of("project")?.storedBytes),
        ...sizes.rooms.map(({ name, storedBytes }) =>
            nearLimit(shortName(name), "storage", storedBytes, of(name)?.storedBytes ?? of("rooms/*")?.storedBytes),
        ),
    ].flat();
}

function nearLimit(subject: string, what: "rooms" | "storage", used: bigint, limit?: bigint): Problem[] {
    if (limit === undefined || Number(used) < NEAR_QUOTA * Number(limit)) return [];
    const isReached = used >= limit;
    const format = what === "rooms" ? formatNumber : formatBytes;
    return [
        {
            tone: isReached ? "bad" : "warn",
            rank: isReached ? 0 : 6,
            size: Number(used) / Number(limit || 1n),
            title: `${subject} ${isReached ? "has reached" : "is near"} its quota of ${what}`,
            detail: `${format(used)} of ${format(limit)} in use.`,
            action: "See usage",
            to: paths.project("usage"),
        },
    ];
}
