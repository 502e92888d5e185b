// A team at one revision, computed from its records by the gateway's rules (docs/agents.md).

import type { AgentStatus, TeamAgent, TeamChange, TeamMessage, TeamRecord, TeamTask } from "./types.js";

const WORKING_FOR_MS = 10 * 60_000;
const MAX_MESSAGES = 10_000;

interface Values {
    agents: { role: string };
    people: { role: string };
    live: { window: string; client: string };
    waits: { window: string };
    inboxes: { window: string; given: number };
    members: { display_name: string; agent: string };
    activity: string;
    reports: string;
    links: string;
    hold: unknown;
}

/** Returns the task in a record of the kind `tasks`. */
export function taskOf({ value, time }: TeamRecord): TeamTask {
    const { assignment, ...rest } = value as { assignment: TeamTask };
    const { state, priority, attempt, assignee, holder, blocked_by, blocked_by_failed } = assignment;
    const task = {
        ...rest,
        state,
        priority,
        attempt,
        assignee,
        ...(blocked_by && { blocked_by }),
        ...(blocked_by_failed && { blocked_by_failed }),
        holder: state === "open" ? null : holder,
        changed: time,
    };
    return Object.fromEntries(Object.entries(task).filter(([, field]) => field !== null)) as unknown as TeamTask;
}

export class TeamState {
    #records = new Map<string, Map<string, TeamRecord>>();
    #revisions = new Map<string, number>();
    #lastCalls = new Map<string, string>();
    #tasks = new Map<string, TeamTask>();
    #messages = new Map<number, TeamMessage>();
    #lists: { tasks?: TeamTask[]; messages?: TeamMessage[] } = {};

    /** The array is replaced when a task changes. */
    get tasks(): readonly TeamTask[] {
        return (this.#lists.tasks ??= [...this.#tasks.values()]);
    }

    /** The recent messages, oldest first. The array is replaced when one is added. */
    get messages(): readonly TeamMessage[] {
        return (this.#lists.messages ??= [...this.#messages.values()].sort((a, b) => a.id - b.id));
    }

    /** The people besides the owner. */
    get people(): { name: string; role: string }[] {
        return Array.from(this.#table("people"), ([name, { value }]) => ({ name: `@${name}`, role: value.role }));
    }

    /** The teams to which this one has asked for a link. */
    get links(): string[] {
        return [...this.#table("links").keys()];
    }

    /** Set while the messages for agents are held. Those have ids above `after`. */
    get held(): { since: string; after: number } | undefined {
        const start = this.#table("hold").get("start");
        return start && { since: start.time, after: start.revision };
    }

    /** Returns the agents in the order in which they joined, with their status at the time `now`. */
    agents(now = Date.now()): TeamAgent[] {
        const held = new Map(this.tasks.filter((task) => task.state === "claimed").map((task) => [task.holder, task]));
        const guests = new Map(
            Array.from(this.#table("members").values(), ({ value }) => [value.agent, value.display_name]),
        );
        const agents = [...this.#table("agents")].sort(([, a], [, b]) => a.created - b.created);
        return agents.map(([name, { value }]) => {
            const times = (["live", "activity", "inboxes", "reports"] as const).map(
                (kind) => this.#table(kind).get(name)?.time,
            );
            return {
                name,
                role: value.role,
                status: this.#statusOf(name, now),
                doing: this.#table("reports").get(name)?.value,
                seen: [...times, this.#lastCalls.get(name)].filter(Boolean).sort().at(-1),
                client: this.#table("live").get(name)?.value.client,
                guest: guests.get(name),
                task: held.get(name),
            };
        });
    }

    /** Returns the id of the last message that an agent was given or a person has read. Only people can tell. */
    readUpTo(member: string): number {
        return this.#table("inboxes").get(member)?.value.given ?? 0;
    }

    /** Returns a number that changes with every record of a kind, such as `pad`, `memory` or `invites`. */
    revisionOf(kind: string): number {
        return this.#revisions.get(kind) ?? 0;
    }

    /** Adds messages from before the watch began, as `Team.messages` returns them. */
    addMessages(messages: readonly TeamMessage[]): void {
        for (const message of messages) this.#messages.set(message.id, message);
        this.#lists.messages = undefined;
        if (this.#messages.size < 2 * MAX_MESSAGES) return;
        for (const { id } of this.messages.slice(0, -MAX_MESSAGES)) this.#messages.delete(id);
        this.#lists.messages = undefined;
    }

    apply({ event, data }: TeamChange): void {
        if (event === "change") this.#write(data);
        else if (data.type === "mesh.message") this.addMessages([{ ...data.body, id: data.revision, time: data.time }]);
        else if (data.type === "mesh.call")
            for (const call of data.body.calls) this.#lastCalls.set(call.agent, data.time);
    }

    copy(): TeamState {
        const copy = new TeamState();
        copy.#records = new Map(Array.from(this.#records, ([kind, table]) => [kind, new Map(table)]));
        copy.#revisions = new Map(this.#revisions);
        copy.#lastCalls = new Map(this.#lastCalls);
        copy.#tasks = new Map(this.#tasks);
        copy.#messages = new Map(this.#messages);
        return copy;
    }

    #write(record: TeamRecord): void {
        const kind = record.key.slice(0, record.key.indexOf("/"));
        const name = record.key.slice(kind.length + 1);
        this.#revisions.set(kind, record.revision);
        if (kind === "tasks") {
            if (record.value) this.#tasks.set(name, taskOf(record));
            else this.#tasks.delete(name);
            this.#lists.tasks = undefined;
        } else if (record.value === undefined) this.#records.get(kind)?.delete(name);
        else this.#records.set(kind, (this.#records.get(kind) ?? new Map()).set(name, record));
    }

    #table<K extends keyof Values>(kind: K) {
        return (this.#records.get(kind) ?? new Map()) as Map<string, Required<TeamRecord> & { value: Values[K] }>;
    }

    #statusOf(agent: string, now: number): AgentStatus {
        const window = this.#table("live").get(agent)?.value.window;
        if (window === undefined) return "offline";
        if (this.#table("waits").get(agent)?.value.window === window) return "waiting";
        const activity = this.#table("activity").get(agent);
        if (activity?.value === window) return now - Date.parse(activity.time) < WORKING_FOR_MS ? "working" : "idle";
        return this.#table("inboxes").get(agent)?.value.window === window ? "idle" : "online";
    }
}
