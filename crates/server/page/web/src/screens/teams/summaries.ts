// The summaries of the caller's teams.

import type { TeamSummary } from "conclave-client";

import { client } from "../../data";

export async function listTeams(): Promise<TeamSummary[]> {
    return Promise.all((await client.teams.list()).map(withoutAnswered));
}

/** A person has one read mark, so a question that was answered before an earlier one still counts as unread. */
async function withoutAnswered(summary: TeamSummary): Promise<TeamSummary> {
    const { name, unread = 0, last_unread: last } = summary;
    if (unread < 2 || !last) return summary;
    const team = client.teams.get(name);
    const [inbox, { messages }] = await Promise.all([team.inbox(), team.messages()]);
    const answered = new Set(messages.filter(({ from }) => from === last.to[0]).map(({ reply_to }) => reply_to));
    const questions = inbox.filter(({ kind }) => kind === "message");
    const waiting = questions.filter(({ id }) => !answered.has(id));
    return {
        ...summary,
        unread: unread - questions.length + waiting.length,
        last_unread: answered.has(last.id) ? waiting.at(-1) : last,
    };
}
