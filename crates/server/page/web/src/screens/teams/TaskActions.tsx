// Shows, adds, edits and moves one task.

import type { TaskChange, TaskFields, TaskState, TeamTask } from "conclave-client";
import { Pencil, Plus } from "lucide-react";
import { useState } from "react";

import { formatDateTime, setParams, useRead } from "../../data";
import {
    Action,
    ActionDialog,
    Badge,
    Button,
    Edit,
    Facts,
    type Form,
    Panel,
    Section,
    Select,
    TextArea,
    TextField,
    editedFields,
} from "../../ui";
import { binder } from "../access/grants";
import { Awaited, WaitsForField } from "./Awaited";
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

function settingsOf({ title, detail, priority, waits_for }: TaskFields) {
    return { title, detail: detail ?? "", priority: priority ?? 0, waits_for: waits_for ?? [] };
}

/** Returns what the task's etag covers. */
function storedOf(task: TeamTask) {
    return { ...settingsOf(task), state: task.state, assignee: task.assignee, holder: task.holder };
}

function flagsOf({ waits_for, ...flags }: Partial<TaskFields>) {
    return { ...flags, "waits-for": waits_for && (waits_for.join() || "none") };
}

export function TaskPanel({ task }: { task: TeamTask }) {
    const { api, name, canWrite } = useTeam();
    const [target, setTarget] = useState<TaskState>();
    const { id, state, title, detail, priority, report } = task;
    const member = (name?: string) => name && <Member name={name} />;
    const isEditable = canWrite && (state === "open" || state === "claimed");
    const read = () => api.task(id).then((found) => ({ ...storedOf(found), etag: found.etag }));
    const { data } = useRead(["team-task", name, id, storedOf(task)], read, { enabled: isEditable, keep: true });
    const edit = isEditable && data && (
        <Edit
            iconOnly
            small
            variant="quiet"
            label="Edit task"
            icon={Pencil}
            record={data}
            read={read}
            draftOf={(fields): TaskFields => settingsOf(fields)}
            command={(changes) => mesh("task edit", [name, id], flagsOf(editedFields(changes)))}
            save={(changes) => api.editTask(id, editedFields(changes), { ifEtag: changes.seen.etag })}
        >
            {({ bind }) => <TaskForm bind={bind} />}
        </Edit>
    );
    const targets = targetsOf(task).concat(state === "claimed" ? [state] : []);
    const footer = canWrite && (
        <div className="inline wrap">
            {targets.map((to) => (
                <Button key={to} data-writes="dialog" onClick={() => setTarget(to)}>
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
            <Awaited task={task} />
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
    const [seen] = useState(task);
    // The board's tasks have no etag. The one that is read here holds only for the state and holder that were seen.
    const move = async () => {
        const now = await api.task(task.id);
        if (now.holder !== seen.holder || now.state !== seen.state)
            throw new Error("nothing was done, because the task has changed its state or its holder meanwhile");
        const change = state ? { state, report: report || undefined } : { assignee };
        await api.editTask(task.id, change, { ifEtag: now.etag });
    };
    return (
        <ActionDialog
            label={label}
            title={`${label}: ${numberOf(task)} ${task.title}`}
            onClose={onClose}
            loses={task.state === "claimed" && `${task.holder} loses its claim, and the task its progress.`}
            command={mesh(`task ${verb}`, state ? [name, task.id] : [name, task.id, assignee], { report })}
            run={move}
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
            command={mesh("task add", [name, title], flagsOf(flags))}
            run={() => api.addTask(draft)}
        >
            <TaskForm bind={binder(draft, setDraft)} />
            <Assignee value={draft.assignee ?? "*"} onChange={(assignee) => setDraft({ ...draft, assignee })} />
        </Action>
    );
}

function TaskForm({ bind }: Pick<Form<unknown, TaskFields>, "bind">) {
    const [detail, priority] = [bind("detail"), bind("priority")];
    return (
        <>
            <TextField label="Title" required maxLength={200} {...bind("title")} />
            <TextArea label="Detail" {...detail} value={detail.value ?? ""} />
            <Select
                label="Priority"
                options={PRIORITIES}
                value={String(priority.value ?? 0)}
                onChange={(text) => priority.onChange(Number(text))}
            />
            <WaitsForField {...bind("waits_for")} />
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
