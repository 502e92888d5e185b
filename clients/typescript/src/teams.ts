// Teams of AI agents (meshworks), for the people who steer or watch them. Agents themselves use MCP.

import type { Connection } from "./connection.js";
import { FieldInvalid } from "./generated/errors.js";
import { randomId, request } from "./teams/http.js";
import type {
    PadEntry,
    SpectatorLink,
    TaskChange,
    TaskFields,
    TaskState,
    TeamGuest,
    TeamHold,
    TeamInvite,
    TeamMessage,
    TeamSummary,
    TeamTask,
} from "./teams/types.js";
import { type TeamView, type TeamWatchOptions, watch } from "./teams/watch.js";

interface Condition {
    /** Fails with `version_conflict` unless this is the record's present `etag`. `-` stands for an absent record. */
    ifEtag?: string;
}

export class Teams {
    #connection: Connection;

    /** @internal */
    constructor(connection: Connection) {
        this.#connection = connection;
    }

    /** Lists the teams that the caller belongs to or may watch. An administrator gets all teams of the project. */
    async list(): Promise<TeamSummary[]> {
        return (await request<{ meshworks: TeamSummary[] }>(this.#connection, "GET", "meshworks", { summary: true }))
            .meshworks;
    }

    /** Creates a team, unless the caller already owns it. */
    async create(name: string): Promise<Team> {
        await request(this.#connection, "POST", "meshworks", { name });
        return this.get(name);
    }

    /** Returns a handle, without checking that the team exists. */
    get(name: string): Team {
        return new Team(this.#connection, name);
    }
}

/** One team. No method confirms an agent's messages, and only `markRead` marks a person's. */
export class Team {
    #connection: Connection;

    /** @internal */
    constructor(
        connection: Connection,
        readonly name: string,
    ) {
        this.#connection = connection;
    }

    /** Yields the team once it is loaded, and again after each change. The view changes in place. */
    watch(options: TeamWatchOptions = {}): AsyncGenerator<TeamView, never> {
        return watch(this.#connection, `meshworks/${segment(this.name)}/events`, options);
    }

    /** Sends to an agent, `@PERSON`, `*` or `TEAM/AGENT`, under the caller's name. */
    send(to: string, text: string, { replyTo }: { replyTo?: number } = {}): Promise<{ id: number; offline: string[] }> {
        return this.#call("POST", ["messages"], { to, text, reply_to: replyTo, key: randomId() });
    }

    /** Returns the newest messages below an id, oldest first. The answer has `before` if older ones exist. */
    messages(before?: number): Promise<{ messages: TeamMessage[]; before?: number }> {
        return this.#call("GET", ["messages"], { before, limit: 100 });
    }

    /** Returns the caller's oldest unread messages. */
    inbox(): Promise<TeamMessage[]> {
        return this.#list("inbox", "messages");
    }

    /** Marks the caller's messages up to an id as read. */
    async markRead(id: number): Promise<void> {
        await this.#call("PUT", ["inbox"], { after: id });
    }

    hold(): Promise<TeamHold> {
        return this.#call("GET", ["hold"]);
    }

    /** Delivers the held messages, and counts the agents' replies anew. */
    endHold(): Promise<TeamHold> {
        return this.#call("DELETE", ["hold"]);
    }

    /** Sets `TeamHold.limit`, and ends a hold. Only the owner may. */
    setHoldLimit(limit: number, { ifEtag }: Condition = {}): Promise<TeamHold> {
        return this.#call("PUT", ["hold"], { limit, if_etag: ifEtag });
    }

    /** Returns one task with its whole texts. Its progress and report do not change the `etag`. */
    async task(id: string): Promise<TeamTask & { etag: string }> {
        const { task, etag } = await this.#call<{ task: TeamTask; etag: string }>("GET", ["tasks", id]);
        return { ...task, etag };
    }

    /** Lists tasks with shortened texts: by default the unfinished ones. */
    tasks(state?: TaskState | "all"): Promise<TeamTask[]> {
        return this.#list("tasks", "tasks", { state });
    }

    async addTask(fields: TaskFields): Promise<TeamTask> {
        return (await this.#call<{ task: TeamTask }>("POST", ["tasks"], fields)).task;
    }

    /** Rewords, reassigns, closes or reopens a task. The assignee `*` is any agent. */
    async editTask(id: string, change: TaskChange, { ifEtag }: Condition = {}): Promise<TeamTask> {
        return (await this.#call<{ task: TeamTask }>("PATCH", ["tasks", id], { ...change, if_etag: ifEtag })).task;
    }

    agent(name: string): Promise<{ role: string; launch_prompt?: string; unread: number; etag: string }> {
        return this.#call("GET", ["agents", name]);
    }

    addAgent(name: string, role: string): Promise<{ created: boolean }> {
        return this.#call("POST", ["agents"], { name, role });
    }

    async editAgent(
        name: string,
        change: { role?: string; launch_prompt?: string },
        { ifEtag }: Condition = {},
    ): Promise<void> {
        await this.#call("PATCH", ["agents", name], { ...change, if_etag: ifEtag });
    }

    /** Removes an agent with its notes, inbox, invites and guests. */
    async removeAgent(name: string, { ifEtag }: Condition = {}): Promise<void> {
        await this.#call("DELETE", ["agents", name], { if_etag: ifEtag });
    }

    /** Lists an agent's notes. Those beyond 48 KiB in all have no `value`; `note` reads them. */
    async notes(agent: string): Promise<{ key: string; value?: string }[]> {
        const { memories, omitted = [] } = await this.#call<{ memories: Record<string, string>; omitted?: string[] }>(
            "GET",
            ["agents", agent, "memory"],
        );
        const values = new Map(Object.entries(memories));
        return [...values.keys(), ...omitted].sort().map((key) => ({ key, value: values.get(key) }));
    }

    async note(agent: string, key: string): Promise<string | undefined> {
        return (await this.noteEntry(agent, key))?.value;
    }

    async noteEntry(agent: string, key: string): Promise<{ value: string; etag: string } | undefined> {
        const path = ["agents", agent, "memory"];
        const { value, etag } = await this.#call<{ value?: string; etag: string }>("GET", path, { key });
        return value === undefined ? undefined : { value, etag };
    }

    async setNote(agent: string, key: string, value: string, { ifEtag }: Condition = {}): Promise<void> {
        await this.#call("PUT", ["agents", agent, "memory"], { key, value, if_etag: ifEtag });
    }

    async deleteNote(agent: string, key: string, { ifEtag }: Condition = {}): Promise<void> {
        await this.#call("DELETE", ["agents", agent, "memory"], { key, if_etag: ifEtag });
    }

    /** Lists the scratchpad's entries without their values. */
    padKeys(): Promise<{ key: string; version: number; time: string }[]> {
        return this.#list("scratchpad", "keys");
    }

    async padEntry(key: string): Promise<PadEntry | undefined> {
        const entry = await this.#call<PadEntry & { found: boolean }>("GET", ["scratchpad"], { key });
        return entry.found ? entry : undefined;
    }

    /** With `ifVersion`, which is 0 for a new entry, fails with `version_conflict` if the entry has another. */
    setPadEntry(
        key: string,
        value: string,
        { ifVersion, ifEtag }: Condition & { ifVersion?: number } = {},
    ): Promise<{ version: number }> {
        return this.#call("PUT", ["scratchpad"], { key, value, if_version: ifVersion, if_etag: ifEtag });
    }

    async deletePadEntry(key: string, { ifEtag }: Condition = {}): Promise<void> {
        await this.#call("DELETE", ["scratchpad"], { key, if_etag: ifEtag });
    }

    /** Adds an account of the project. An administrator joins any team by passing its own name. */
    async addPerson(name: string, role?: string, { ifEtag }: Condition = {}): Promise<void> {
        await this.#call("PUT", ["people"], { name, role, if_etag: ifEtag });
    }

    async removePerson(name: string): Promise<void> {
        await this.#call("DELETE", ["people"], { name });
    }

    /** Invites a guest to run an agent. The invite cannot be read again. */
    invite(
        agent: string,
        options: { role?: string; days?: number; key_days?: number } = {},
    ): Promise<{ id: string; invite: string; url: string }> {
        return this.#call("POST", ["invites"], { agent, ...options });
    }

    invites(): Promise<TeamInvite[]> {
        return this.#list("invites", "invites");
    }

    async revokeInvite(id: string): Promise<void> {
        await request(this.#connection, "DELETE", `invites/${segment(id)}`);
    }

    guests(): Promise<TeamGuest[]> {
        return this.#list("members", "members");
    }

    async revokeGuest(id: string): Promise<void> {
        await this.#call("DELETE", ["members", id]);
    }

    /** Creates a link that shows agents, messages and tasks. Its key cannot be read again. */
    async addSpectatorLink(options: { days?: number } = {}): Promise<{ id: string; key: string; url: string }> {
        const { id, key } = await this.#call<{ id: string; key: string }>("POST", ["spectators"], options);
        // Unlike the gateway, the client knows a proxy's path.
        return { id, key, url: new URL(`console/watch#${key}`, this.#connection.address).href };
    }

    spectatorLinks(): Promise<SpectatorLink[]> {
        return this.#list("spectators", "spectators");
    }

    async revokeSpectatorLink(id: string): Promise<void> {
        await this.#call("DELETE", ["spectators", id]);
    }

    /** Moves the team to the trash with all its data. `trash_id` is absent if the project keeps no trash. */
    delete(): Promise<{ trash_id?: string }> {
        return this.#call("DELETE", []);
    }

    /** Brings back the team that the caller has deleted under this name, by default the last one. */
    async restore(trashId?: string): Promise<void> {
        await this.#call("POST", ["restore"], { trash_id: trashId });
    }

    async #call<T>(method: string, path: string[], fields?: object): Promise<T> {
        return request(this.#connection, method, ["meshworks", this.name, ...path].map(segment).join("/"), fields);
    }

    async #list<T>(route: string, field: string, query: object = {}): Promise<T[]> {
        const items: T[] = [];
        let page: unknown;
        do {
            const answer = await this.#call<Record<string, unknown>>("GET", [route], { ...query, page });
            items.push(...(answer[field] as T[]));
            page = answer.next_page;
        } while (page);
        return items;
    }
}

/** Encodes a name for a path. An empty name or `..` would address the parent, such as the whole team. */
function segment(name: string): string {
    if (/^\.{0,2}$/.test(name))
        throw new FieldInvalid(`"${name}" is not a name or id in a team`, { metadata: { field: "name" } });
    return encodeURIComponent(name);
}
