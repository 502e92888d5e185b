// Turns a team's events into the sentences of the replay.

import {
    type TaskState,
    type TeamChange,
    type TeamLogEntry,
    type TeamRecord,
    type TeamTask,
    type TeamView,
    taskOf,
} from "conclave-client";

import { formatDuration } from "../../data";
import { numberOf, plainName } from "./marks";

export interface Step {
    key: string;
    revision: number;
    timeMs: number;
    kind: "call" | "message" | "change";
    /** Empty if the event does not name its author. */
    who: string;
    text: string;
    hasFailed?: boolean;
    /** The state that a task has entered. */
    state?: TaskState;
}

type Sentence = Omit<Step, "key" | "revision" | "timeMs">;

/** Follows one view, and reads each of its events once. */
export class StepLog {
    /** Replaced when steps are added. */
    steps: readonly Step[] = [];
    #last?: TeamChange;
    #states: Map<string, TaskState>;

    constructor(readonly view: TeamView) {
        this.#states = new Map(view.at(0).tasks.map(({ id, state }) => [id, state]));
    }

    update(): void {
        const { history } = this.view;
        const added = history.slice(this.#last ? history.lastIndexOf(this.#last) + 1 : 0).flatMap(({ event, data }) => {
            const { revision, time } = data;
            const sentences = event === "log" ? describeEntry(data) : this.#describeChange(data);
            return sentences.map((sentence, index) => ({
                ...sentence,
                key: `${revision}.${index}`,
                revision,
                timeMs: Date.parse(time),
            }));
        });
        this.#last = history.at(-1);
        if (added.length > 0)
            this.steps = this.steps.filter(({ revision }) => revision >= history[0]!.data.revision).concat(added);
    }

    #describeChange(record: TeamRecord): Sentence[] {
        const [kind, name = "", ...rest] = record.key.split("/");
        const isNew = record.created === record.revision;
        const isGone = record.value === undefined;
        const say = (who: string, text: string, state?: TaskState): Sentence[] => [
            { kind: "change", who, text, state },
        ];
        if (kind === "agents") return say(name, isGone ? "was removed" : isNew ? "joined the team" : "was edited");
        if (kind === "live" && (isNew || isGone)) return say(name, isGone ? "went offline" : "came online");
        if (kind === "memory") return say(name, `had its note ${rest.join("/")} ${isGone ? "deleted" : "written"}`);
        if (kind === "pad")
            return say(
                (record.value as { by?: string } | undefined)?.by ?? "",
                `${isGone ? "deleted" : "wrote"} the scratchpad entry ${[name, ...rest].join("/")}`,
            );
        if (kind !== "tasks" || isGone) return [];
        const task = taskOf(record);
        if (!isNew && this.#states.get(name) === task.state) return [];
        this.#states.set(name, task.state);
        return isNew
            ? say(task.by, `added ${numberOf(task)} ${task.title}`, "open")
            : say(...describeMove(task), task.state);
    }
}

function describeMove(task: TeamTask): [who: string, text: string] {
    const name = `${numberOf(task)} ${task.title}`;
    if (task.state === "open") return ["", `${name} is open again`];
    if (task.cancelled_by) return [task.cancelled_by, `cancelled ${name}`];
    if (!task.holder) return ["", `${name} was closed as ${task.state}`];
    return [task.holder, `${{ claimed: "claimed", done: "finished", failed: "failed at" }[task.state]} ${name}`];
}

function describeEntry({ type, body }: TeamLogEntry): Sentence[] {
    if (type === "mesh.report") return [{ kind: "message", who: body.from, text: `reported: ${body.report}` }];
    if (type === "mesh.message")
        return body.kind === "message"
            ? [{ kind: "message", who: body.from, text: `wrote to ${plainName(body.to[0])}: ${body.text}` }]
            : [];
    return body.calls.map(({ agent, tool, outcome, ms }) => ({
        kind: "call",
        who: agent,
        text:
            outcome === "ok"
                ? `called ${tool} · ${formatDuration(ms || 1)}`
                : `called ${tool}, which failed with ${outcome}`,
        hasFailed: outcome !== "ok",
    }));
}
