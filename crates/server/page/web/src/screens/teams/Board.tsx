// Tasks in a column for each state. A card is moved by dragging, or with Shift and an arrow key.

import type { TaskState, TeamTask } from "conclave-client";
import { ListChecks } from "lucide-react";
import { type DragEvent, type KeyboardEvent, useMemo, useRef, useState } from "react";

import { formatAgo, formatNumber, plural, setParams, useParam } from "../../data";
import { Badge, Card, Empty, Filter, Icon, List, Meter, classes, releaseRows } from "../../ui";
import { Waiting } from "./Awaited";
import { mesh } from "./commands";
import { Face, STATES, matches, numberOf } from "./marks";
import { useTeam } from "./openTeam";
import { AddTask, MoveDialog, targetsOf } from "./TaskActions";

const COLUMNS = Object.keys(STATES) as TaskState[];
const URGENT_PRIORITY = 5;

interface Move {
    task: TeamTask;
    to: TaskState;
    isDropped?: boolean;
}

export function Board({ hasFilter }: { hasFilter?: boolean }) {
    const {
        name,
        state: { tasks },
        canWrite,
    } = useTeam();
    const [filter, setFilter] = useParam("q");
    const [move, setMove] = useState<Move>();
    // A card is drawn anew in its next column, and takes the focus along.
    const lastMove = useRef<Move>(undefined);
    const columns = useMemo(() => {
        const shown = tasks.filter(
            (task) => !hasFilter || matches(filter, numberOf(task), task.title, task.holder, task.assignee),
        );
        return COLUMNS.map((state) => ({ state, rows: shown.filter((task) => task.state === state).sort(compare) }));
    }, [tasks, filter, hasFilter]);

    const dropOn = (to: TaskState) => (event: DragEvent) => {
        if (!move || !targetsOf(move.task).includes(to)) return;
        event.preventDefault();
        if (event.type === "drop" || move.to !== to) setMove({ ...move, to, isDropped: event.type === "drop" });
    };
    const abandon = () => setMove((move) => (move?.isDropped ? move : undefined));
    const handlersOf = (task: TeamTask) => ({
        ref(card: HTMLElement | null) {
            if (!card || lastMove.current?.task.id !== task.id || lastMove.current.to !== task.state) return;
            lastMove.current = undefined;
            if (document.activeElement === document.body) card.querySelector("button")?.focus();
        },
        draggable: true,
        title: "Drag to move, or hold Shift and press ← or →",
        onDragStart({ dataTransfer }: DragEvent) {
            dataTransfer.setData("text/plain", task.title);
            setMove({ task, to: task.state });
        },
        onKeyDown(event: KeyboardEvent) {
            if (!event.shiftKey || !["ArrowLeft", "ArrowRight"].includes(event.key)) return;
            event.preventDefault();
            const stops = COLUMNS.filter((state) => state === task.state || targetsOf(task).includes(state));
            const to = stops[stops.indexOf(move?.to ?? task.state) + (event.key === "ArrowLeft" ? -1 : 1)];
            if (to) setMove(to === task.state ? undefined : { task, to });
        },
        onKeyUp: ({ key }: KeyboardEvent) => key === "Shift" && setMove(move && { ...move, isDropped: true }),
        onDragEnd: abandon,
        onBlur: abandon,
    });
    const close = () => {
        lastMove.current = move;
        setMove(undefined);
        releaseRows();
    };

    const done = tasks.filter(({ state }) => state === "done").length;
    const actions = (
        <>
            {hasFilter && <Filter label="Filter tasks" value={filter} onChange={setFilter} />}
            {canWrite && <AddTask />}
        </>
    );
    return (
        <Card
            fill
            plain
            className="teams-tasks"
            title="Tasks"
            note={tasks.length > 0 && `${formatNumber(done)} of ${formatNumber(tasks.length)} done`}
            actions={actions}
        >
            {tasks.length === 0 ? (
                <Empty
                    icon={ListChecks}
                    title="No tasks yet"
                    code={canWrite ? mesh("task add", [name, "Add GET /orders"]) : undefined}
                />
            ) : (
                <div className="teams-board">
                    {columns.map(({ state, rows }) => (
                        <div
                            key={state}
                            role="group"
                            aria-label={STATES[state].label}
                            className={classes(
                                "teams-column",
                                move?.to === state && state !== move.task.state && "target",
                            )}
                            onDragEnter={dropOn(state)}
                            onDragOver={dropOn(state)}
                            onDrop={dropOn(state)}
                        >
                            <h3 className="inline">
                                <Icon tone={STATES[state].tone} icon={STATES[state].icon} />
                                {STATES[state].label} <span className="muted">{formatNumber(rows.length)}</span>
                            </h3>
                            <List
                                label={`${STATES[state].label} tasks`}
                                rows={rows}
                                keyOf={({ id }) => id}
                                rowHeight={94}
                                empty={<div className="teams-none muted small">None</div>}
                            >
                                {(task) => (
                                    <div className="teams-task" {...(canWrite && handlersOf(task))}>
                                        <TaskCard task={task} />
                                    </div>
                                )}
                            </List>
                        </div>
                    ))}
                </div>
            )}
            {move?.isDropped && <MoveDialog task={move.task} to={move.to} onClose={close} />}
        </Card>
    );
}

/** Orders unfinished tasks as agents take them, and closed ones newest first. */
function compare(a: TeamTask, b: TeamTask): number {
    const byNumber = Number(a.id.slice(1)) - Number(b.id.slice(1));
    if (a.state === "open" || a.state === "claimed")
        return Number(Boolean(a.blocked_by)) - Number(Boolean(b.blocked_by)) || b.priority - a.priority || byNumber;
    return a.changed === b.changed ? -byNumber : a.changed! < b.changed! ? 1 : -1;
}

function TaskCard({ task }: { task: TeamTask }) {
    const { agents, now } = useTeam();
    const member = task.holder ?? task.assignee;
    const isOffline = agents.some(({ name, status }) => name === member && status === "offline");
    const { state, priority, progress, attempt } = task;
    const hasProgress = state === "claimed" && progress !== undefined && !isOffline;
    const end = () => {
        if (state === "done") return formatAgo(task.changed, now);
        if (state === "failed")
            return task.cancelled_by ? (
                <Badge>Cancelled</Badge>
            ) : (
                <Badge tone="bad">{plural(attempt, "attempt")}</Badge>
            );
        if (task.blocked_by) return <Waiting task={task} />;
        if (isOffline) return <Badge tone="warn">Agent offline</Badge>;
        if (state === "claimed")
            return hasProgress ? `${progress}%` : attempt > 1 ? `Attempt ${attempt}` : formatAgo(task.changed, now);
        return priority >= URGENT_PRIORITY ? (
            <Badge tone="accent">Priority {priority}</Badge>
        ) : (
            priority > 0 && `Priority ${priority}`
        );
    };
    return (
        <>
            <button
                type="button"
                className="teams-opener"
                onClick={() => setParams({ task: task.id, agent: undefined })}
            >
                <span className="teams-title">{task.title}</span>
            </button>
            <div className="inline muted small">
                {member && <Face member={member} isOffline={isOffline} />}
                {numberOf(task)}
                {hasProgress ? (
                    <Meter label="Progress" tone="good" value={progress / 100} />
                ) : (
                    <span className="grow" />
                )}
                {end()}
            </div>
        </>
    );
}
