// Shows, adds, edits and moves one task.

import type { TaskChange, TaskFields, TaskState, TeamTask } from "conclave-client";
import { Pencil, Plus } from "lucide-react";
import { useState } from "react";

import { formatDateTime, setParams } from "../../data";
import { Action, ActionDialog, Badge, Button, Facts, Panel, Section, Select, TextArea, TextField } from "../../ui";
import { mesh } from "./commands";
import { Member, STATES, numberOf } from "./marks";
import { useTeam } from "./openTeam";

/** Only an agent can claim a task, so a move to Claimed assigns it. */
const MOVES: Record<TaskState, { label: string; verb: string; state?: TaskChange["state"] }> = {
    open: { label: "Reopen", verb: "reopen", state: "open" },
    claimed: { label: "Assign", verb: "assign" },
    done: { label: "Mark as done", verb: "done", state: "done" },
    failed: { label: "Cancel task", verb: "cancel", state: "cancelled" },
};
const PRIORITIES = Array.from("9876543210", (id) => ({ id, label: { 9: "9 (first)", 0: "0 (last)" }[id] ?? id }));

/** Returns the columns to which a task can be moved. */
export function targetsOf({ state }: TeamTask): TaskState[] {
    return state === "done" || state === "failed"
        ? ["open"]
        : [state === "open" ? "claimed" : "open", "done", "failed"];
}

export function TaskPanel({ task }: { task: TeamTask }) {
    const { api, name, canWrite } = useTeam();
    const [target, setTarget] = useState<TaskState>();
    const [draft, setDraft] = useState<TaskFields>({ title: "" });
    const { id, state, title, detail, priority, report } = task;
    const member = (name?: string) => name && <Member name={name} />;
    const edit = canWrite && (state === "open" || state === "claimed") && (
        <Action
            iconOnly
            small
            variant="quiet"
            label="Edit task"
            submit="Save"
            icon={Pencil}
            onOpen={() => setDraft({ title, detail, priority })}
            command={mesh("task edit", [name, id], { ...draft })}
            run={() => api.editTask(id, draft)}
        >
            <TaskForm draft={draft} onChange={setDraft} />
        </Action>
    );
    const targets = targetsOf(task).concat(state === "claimed" ? [state] : []);
    const footer = canWrite && (
        <div className="inline wrap">
            {targets.map((to) => (
                <Button key={to} onClick={() => setTarget(to)}>
                    {MOVES[to].label}
                </Button>
            ))}
        </div>
    );
    return (
        <Panel
            title={`Task ${numberOf(task)}`}
            note={<Badge {...STATES[state]}>{STATES[state].label}</Badge>}
            actions={edit}
            footer={footer}
            onClose={() => setParams({ task: undefined })}
        >
            <strong className="teams-text">{title}</strong>
            {detail && <div className="teams-text">{detail}</div>}
            <Facts
                facts={{
                    Holder: member(task.holder),
                    "Assigned to": member(task.assignee),
                    Progress: task.progress && `${task.progress}%`,
                    Priority: priority,
                    Attempts: task.attempt,
                    "Added by": member(task.by),
                    "Cancelled by": member(task.cancelled_by),
                    Added: formatDateTime(task.time),
                    Changed: formatDateTime(task.changed),
                }}
            />
            {report && (
                <Section title="Report">
                    <div className="teams-text">{report}</div>
                </Section>
            )}
            {target && <MoveDialog task={task} to={target} onClose={() => setTarget(undefined)} />}
        </Panel>
    );
}

export function MoveDialog({ task, to, onClose }: { task: TeamTask; to: TaskState; onClose(): void }) {
    const { api, name, agents } = useTeam();
    const [assignee, setAssignee] = useState(task.assignee ?? agents[0]?.name ?? "*");
    const [report, setReport] = useState("");
    const { label, verb, state } = MOVES[to];
    return (
        <ActionDialog
            label={label}
            title={`${label}: ${numberOf(task)} ${task.title}`}
            onClose={onClose}
            loses={task.state === "claimed" && `${task.holder} loses its claim, and the task its progress.`}
            command={mesh(`task ${verb}`, state ? [name, task.id] : [name, task.id, assignee], { report })}
            run={() => api.editTask(task.id, state ? { state, report: report || undefined } : { assignee })}
        >
            {state ? (
                <TextField
                    label="Result or reason"
                    hint="Optional. The task’s author and holder are told."
                    value={report}
                    onChange={setReport}
                />
            ) : (
                <Assignee value={assignee} onChange={setAssignee} />
            )}
        </ActionDialog>
    );
}

export function AddTask() {
    const { api, name } = useTeam();
    const [draft, setDraft] = useState<TaskFields>({ title: "" });
    const { title, ...flags } = draft;
    return (
        <Action
            label="Add task"
            icon={Plus}
            variant="link"
            onOpen={() => setDraft({ title: "" })}
            command={mesh("task add", [name, title], flags)}
            run={() => api.addTask(draft)}
        >
            <TaskForm draft={draft} onChange={setDraft} />
            <Assignee value={draft.assignee ?? "*"} onChange={(assignee) => setDraft({ ...draft, assignee })} />
        </Action>
    );
}

function TaskForm({ draft, onChange }: { draft: TaskFields; onChange(draft: TaskFields): void }) {
    return (
        <>
            <TextField
                label="Title"
                required
                maxLength={200}
                value={draft.title}
                onChange={(title) => onChange({ ...draft, title })}
            />
            <TextArea label="Detail" value={draft.detail ?? ""} onChange={(detail) => onChange({ ...draft, detail })} />
            <Select
                label="Priority"
                options={PRIORITIES}
                value={String(draft.priority ?? 0)}
                onChange={(priority) => onChange({ ...draft, priority: Number(priority) })}
            />
        </>
    );
}

function Assignee(props: { value: string; onChange(name: string): void }) {
    const { agents, people } = useTeam();
    const options = [{ id: "*", label: "Any agent" }, ...agents.map(({ name }) => name), ...people];
    return (
        <Select label="Assignee" hint="The task stays open until an agent claims it." options={options} {...props} />
    );
}
