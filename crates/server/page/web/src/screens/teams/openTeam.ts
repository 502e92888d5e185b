// The open team. One WebSocket feeds all its panels.

import type { Client, Team, TeamAgent, TeamMessage, TeamState, TeamView } from "conclave-client";
import { createContext, useContext, useEffect, useMemo, useState } from "react";

import { type Pages, isOutage, noteRefusal, useAt, usePagedRead } from "../../data";
import { useNow } from "../../ui";
import { type Step, StepLog } from "./steps";

/** Number of past revisions that the replay covers. A room retains twice as many changes by default. */
const RECENT_REVISIONS = 5000;
/** Shortest time between two drawings of a busy team. */
const DRAW_PAUSE_MS = 100;
const REOPEN_MS = 2000;

export interface OpenTeam {
    api: Team;
    name: string;
    /** The present. */
    view: TeamView;
    /** The present, or the past at the revision `at`. */
    state: TeamState;
    at?: number;
    /** The time of `state`. */
    now: number;
    agents: TeamAgent[];
    /** `@NAME` of each person, the owner first. */
    people: string[];
    steps: readonly Step[];
    /** The messages to the caller that are neither marked as read nor answered. */
    unread: TeamMessage[];
    /** Moves the read mark as far as it can go once the messages that `isSettled` selects need nothing more. */
    settle(isSettled: (id: number) => boolean): Promise<void>;
    olderMessages: Pages<TeamMessage>;
    isOwner: boolean;
    isPerson: boolean;
    canWrite: boolean;
}

export const TeamContext = createContext<OpenTeam | undefined>(undefined);

export function useTeam(): OpenTeam {
    return useContext(TeamContext)!;
}

export function useOpenTeam(client: Client, name: string): { team?: OpenTeam; error: unknown; retry(): void } {
    const [attempt, setAttempt] = useState(0);
    const api = useMemo(() => client.teams.get(name), [client, name, attempt]);
    const { log, error } = useWatch(api);
    const view = log?.view;
    const at = Number(useAt() ?? 0) || undefined;
    const clock = useNow();
    const olderMessages = useOlderMessages(api, view);
    const past = useMemo(() => (at ? view?.at(at) : undefined), [view, at, olderMessages.rows]);
    const retry = () => setAttempt(attempt + 1);
    if (!log || !view) return { error, retry };

    const { steps } = log;
    const { you = "", membership } = view;
    const state = past ?? view;
    const now = (at && steps.findLast(({ revision }) => revision <= at)?.timeMs) || clock;
    const isPerson = membership === "owner" || membership === "person";
    const readUpTo = isPerson ? state.readUpTo(you) : Infinity;
    const unmarked = state.messages.filter(({ id, to, kind }) => id > readUpTo && to[0] === you && kind !== "notice");
    const answered = new Set(state.messages.filter(({ from }) => from === you).map(({ reply_to }) => reply_to));
    const unread = unmarked.filter(({ id }) => !answered.has(id));
    // There is one mark, and it covers all messages before it.
    const settle = async (isSettled: (id: number) => boolean) => {
        const waiting = unread.find(({ id }) => !isSettled(id))?.id ?? Infinity;
        const last = unmarked.findLast(({ id }) => id < waiting);
        if (last) await api.markRead(last.id);
    };
    const team = {
        ...{ api, name, view, state, at, now, steps, olderMessages, isPerson, unread, settle },
        agents: state.agents(now),
        people: [`@${view.owner}`, ...state.people.map((person) => person.name)],
        isOwner: membership === "owner",
        canWrite: membership !== "spectator" && !at,
    };
    return { team, error, retry };
}

function useWatch(api: Team): { log?: StepLog; error?: unknown } {
    const [latest, setLatest] = useState<ReturnType<typeof useWatch>>({});
    useEffect(() => {
        const left = new AbortController();
        const follow = async () => {
            let log: StepLog | undefined;
            try {
                for await (const view of api.watch({ recent: RECENT_REVISIONS, signal: left.signal })) {
                    if (log?.view !== view) log = new StepLog(view);
                    log.update();
                    setLatest({ log });
                    if (!document.hidden) await new Promise((resolve) => setTimeout(resolve, DRAW_PAUSE_MS));
                }
            } catch (error) {
                if (left.signal.aborted) return;
                noteRefusal(error);
                // An expired sign-in keeps the panels, and with them the drafts.
                setLatest({ error, log: (error as { code?: string }).code === "UNAUTHENTICATED" ? log : undefined });
                if (isOutage(error)) setTimeout(follow, REOPEN_MS);
            }
        };
        void follow();
        return () => left.abort();
    }, [api]);
    return latest;
}

/** Adds to the view the messages from before its history: a page at a time, and at once those that await the caller. */
function useOlderMessages(api: Team, view?: TeamView): Pages<TeamMessage> {
    const first = useMemo(() => view?.history[0]?.data.revision, [view]);
    const read = async (token: string) => {
        const [page, unread] = await Promise.all([
            api.messages(Number(token) || first),
            !token && view?.you?.startsWith("@") ? api.inbox() : [],
        ]);
        return { messages: [...page.messages, ...unread], nextPageToken: String(page.before ?? "") };
    };
    // The key is new for each view, because a team can be deleted and created again under its name.
    const key = useMemo(Math.random, [view]);
    const pages = usePagedRead(["team-messages", key], read, (page) => page.messages, { enabled: Boolean(view) });
    useMemo(() => view?.addMessages(pages.rows), [view, pages.rows]);
    return pages;
}
