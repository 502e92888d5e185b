// The JSON of the management API for teams (docs/agents.md). Times are in RFC 3339.

export type Membership = "owner" | "person" | "guest" | "spectator";
export type AgentStatus = "working" | "waiting" | "idle" | "online" | "offline";
export type TaskState = "open" | "claimed" | "done" | "failed";

export interface TeamSummary {
    name: string;
    owner: string;
    /** `none` for an administrator of the project who has not joined. */
    membership: Membership | "none";
    agents: string[];
    statuses: Partial<Record<AgentStatus, number>>;
    tasks: { open: number; claimed: number };
    /** Number of unread messages that members wrote to the caller. */
    unread?: number;
    last_unread?: TeamMessage;
    held?: TeamHold["held"];
}

/** The guard against agents that only answer each other. */
export interface TeamHold {
    /** Number of replies among agents, without a person's message or progress on a task, that starts a hold; 0 for never. */
    limit: number;
    replies: number;
    /** Changes with `limit`. */
    etag: string;
    /** Set while messages for agents are held. */
    held?: { since: string; messages: number };
}

export interface TeamMessage {
    id: number;
    kind: "message" | "task" | "notice";
    /** An agent, `@PERSON`, or `TEAM/AGENT`. */
    from: string;
    /** Like `from`, or `*` for all agents. */
    to: [string];
    text: string;
    time: string;
    reply_to?: number;
    task?: string;
}

export interface TeamAgent {
    name: string;
    role: string;
    status: AgentStatus;
    /** The last report. */
    doing?: string;
    seen?: string;
    /** The editor's name. */
    client?: string;
    /** Display name of the guest who runs the agent. */
    guest?: string;
    task?: TeamTask;
}

export interface TaskFields {
    title: string;
    detail?: string;
    /** From 0 (last) to 9 (first). */
    priority?: number;
    assignee?: string;
    /** Ids of up to 20 tasks that must be done before an agent can claim this one. */
    waits_for?: string[];
}

export interface TeamTask extends TaskFields {
    id: string;
    state: TaskState;
    priority: number;
    attempt: number;
    holder?: string;
    progress?: number;
    report?: string;
    cancelled_by?: string;
    /** The tasks of `waits_for` that are not done. */
    blocked_by?: string[];
    /** The tasks of `blocked_by` that have failed or were cancelled. */
    blocked_by_failed?: string[];
    by: string;
    time: string;
    /** Time of the last change. Only a watch sets it. */
    changed?: string;
}

export interface TaskChange extends Partial<TaskFields> {
    state?: "open" | "done" | "cancelled";
    report?: string;
}

export interface TeamInvite {
    id: string;
    agent: string;
    role: string;
    state: "open" | "used" | "expired" | "revoked";
    expires: string;
}
export interface TeamGuest {
    id: string;
    display_name: string;
    agent: string;
    seen?: string;
    expires?: string;
}
export interface SpectatorLink {
    id: string;
    created: string;
    expires?: string;
}
export interface PadEntry {
    value: string;
    version: number;
    etag: string;
    by?: string;
    time: string;
}
export interface AgentCall {
    agent: string;
    tool: string;
    outcome: string;
    ms: number;
}

export interface TeamRecord<T = unknown> {
    /** `KIND/NAME`. */
    key: string;
    revision: number;
    time: string;
    /** The revision at which the record was created. */
    created?: number;
    /** Absent if the record was deleted. */
    value?: T;
}

export type TeamLogEntry = { revision: number; time: string } & (
    | { type: "mesh.message"; body: Omit<TeamMessage, "id" | "time"> }
    | { type: "mesh.report"; body: { from: string; report: string; task?: string; state?: TaskState } }
    | { type: "mesh.call"; body: { calls: AgentCall[] } }
);

export type TeamChange = { event: "change"; data: TeamRecord } | { event: "log"; data: TeamLogEntry };

export type TeamEvent =
    | TeamChange
    | { event: "start"; data: { revision: number; owner: string; membership: Membership; you?: string } }
    | { event: "record"; data: TeamRecord }
    | { event: "live"; data: { revision: number } }
    | { event: "gap"; data: { from: number; to: number } };
