// The time line of calls, messages and changes. Its position is `?at=`, which all panels of the overview follow.

import { History, MessageSquare, Pause, Pencil, Play, Wrench } from "lucide-react";
import { type PointerEvent, useEffect, useMemo, useState } from "react";

import { formatClock, formatMinute, paths, plural, preview, setParams, useParam, zoneName } from "../../data";
import {
    Badge,
    Button,
    Card,
    type Column,
    Empty,
    Filter,
    Icon,
    Link,
    Segmented,
    Select,
    Table,
    classes,
    useMedia,
} from "../../ui";
import { startCommand } from "./commands";
import { Member, STATES, matches } from "./marks";
import { useTeam } from "./openTeam";
import type { Step } from "./steps";

const STEP_MS = 500;
const KINDS = [
    { id: "", label: "All" },
    { id: "call", label: "Calls" },
    { id: "message", label: "Messages" },
    { id: "change", label: "Changes" },
    { id: "failed", label: "Failed" },
];
const LOOKS = {
    call: { icon: Wrench, tone: "neutral" },
    message: { icon: MessageSquare, tone: "pink" },
    change: { icon: Pencil, tone: "teal" },
} as const;
const COLUMNS: Column<Step>[] = [
    { title: "Time", width: 64, className: "muted", cell: ({ timeMs }) => formatClock(timeMs) },
    { title: "Who", width: "minmax(80px, 0.15fr)", cell: ({ who }) => who && <Member name={who} /> },
    {
        title: "Step",
        cell: ({ kind, state, hasFailed, text }) => (
            <span className="inline">
                <Icon {...(hasFailed ? { tone: "bad" } : state ? STATES[state] : LOOKS[kind])} />
                <span className="clip">{preview(text, 300)}</span>
            </span>
        ),
    },
];

/** Without a step, goes back to the present. */
const goTo = (step?: Step) => setParams({ at: step?.revision }, { replace: true });

export function Replay() {
    const { name, steps, agents, people, at } = useTeam();
    const [filter, setFilter] = useParam("q");
    const [kind, setKind] = useParam("kind");
    const [who, setWho] = useParam("who");
    const [opened, setOpened] = useState<Step>();
    const rows = useMemo(() => {
        const isOfKind = (step: Step) => !kind || (kind === "failed" ? step.hasFailed : step.kind === kind);
        return steps
            .filter((step) => isOfKind(step) && (!who || step.who === who) && matches(filter, step.text))
            .reverse();
    }, [steps, filter, kind, who]);
    const selected = opened?.revision === at ? opened : rows.find(({ revision }) => revision <= (at ?? 0));
    const open = (step: Step) => {
        setOpened(step);
        goTo(step);
    };
    const actions = (
        <>
            <Select
                bare
                label="Member"
                options={[{ id: "", label: "All members" }, ...agents.map((agent) => agent.name), ...people]}
                value={who}
                onChange={setWho}
            />
            <Segmented label="Kind" options={KINDS} value={kind} onChange={setKind} />
            <Filter label="Filter steps" value={filter} onChange={setFilter} />
        </>
    );
    return (
        <Card fill title="Steps" note={plural(rows.length, "recent step")} actions={actions}>
            <Table
                label="Steps"
                rows={rows}
                keyOf={({ key }) => key}
                columns={COLUMNS}
                selected={selected?.key}
                onOpen={open}
                detail={({ text, revision }) => (
                    <div className="inline wrap">
                        <span className="teams-text grow">{text}</span>
                        <Button small icon={History} to={paths.team(name, "", { at: revision })}>
                            Show the team at this step
                        </Button>
                    </div>
                )}
                empty={
                    steps.length > 0 ? (
                        "No step matches."
                    ) : (
                        <Empty
                            icon={History}
                            title="Nothing to replay yet"
                            code={startCommand(name, agents[0] ?? { name: "backend" })}
                        />
                    )
                }
            />
        </Card>
    );
}

export function ReplayBar() {
    const { name, steps, at, now } = useTeam();
    const [isPlaying, setPlaying] = useState(false);
    const count = useMedia("(max-width: 1000px)") ? 48 : 128;
    const bars = useMemo(() => barsOf(steps, count), [steps, count]);
    // A call changes nothing on the screen, so playing skips it.
    const stops = useMemo(() => steps.filter(({ kind }) => kind !== "call"), [steps]);
    const position = at ? stops.findLastIndex(({ revision }) => revision <= at) : stops.length;
    const next = stops[position + 1];
    useEffect(() => {
        if (!at || !isPlaying) return setPlaying(false);
        const timer = setTimeout(() => goTo(next), STEP_MS);
        return () => clearTimeout(timer);
    }, [isPlaying, at, next]);
    const play = () => {
        if (!at) goTo(stops[0]);
        setPlaying(!isPlaying);
    };
    const point = ({ buttons, clientX, currentTarget }: PointerEvent) => {
        if (buttons !== 1) return;
        const { left, width } = currentTarget.getBoundingClientRect();
        goTo(bars.slice(Math.max(0, Math.floor((count * (clientX - left)) / width))).flat()[0]);
    };
    const cursor = at
        ? Math.max(
              0,
              bars.findLastIndex(([first]) => first && first.revision <= at),
          )
        : count;
    const highest = Math.max(1, ...bars.map((bar) => bar.length));
    const failed = steps.filter(({ hasFailed }) => hasFailed).length;
    return (
        <section className="card teams-replay" aria-label="Time line">
            <Button icon={isPlaying ? Pause : Play} disabled={stops.length === 0} onClick={play}>
                {isPlaying ? "Pause" : at ? "Play" : "Replay"}
            </Button>
            <span className="muted small wide-only">{formatMinute(steps[0]?.timeMs ?? now)}</span>
            <div className="teams-bars" onPointerDown={point} onPointerMove={point}>
                {bars.map((bar, index) => (
                    <i
                        key={index}
                        className={classes(
                            bar.some(({ hasFailed }) => hasFailed) && "failed",
                            index > cursor && "ahead",
                        )}
                        style={{ height: 2 + 18 * Math.sqrt(bar.length / highest) }}
                    />
                ))}
                <b style={{ left: `${(100 * cursor) / count}%` }} />
                <input
                    type="range"
                    aria-label="Position"
                    aria-valuetext={at ? formatClock(now) : "now"}
                    min={0}
                    max={stops.length}
                    value={position}
                    onChange={({ target }) => goTo(stops[target.valueAsNumber])}
                />
            </div>
            <span className="teams-clock small">
                {at ? (
                    <>
                        {formatClock(now)}{" "}
                        <Button small variant="link" onClick={() => goTo()}>
                            Back to now
                        </Button>
                    </>
                ) : (
                    `now, ${formatMinute(now)} ${zoneName()}`
                )}
            </span>
            {failed > 0 && (
                <Link to={paths.team(name, "replay", { kind: "failed" })}>
                    <Badge dot tone="bad">
                        {plural(failed, "failed call")}
                    </Badge>
                </Link>
            )}
        </section>
    );
}

/** Sorts steps into equal spans of time. Events have whole seconds, so those of one second are spread over it. */
function barsOf(steps: readonly Step[], count: number): Step[][] {
    const bars = Array.from({ length: count }, (): Step[] => []);
    const start = steps[0]?.timeMs ?? 0;
    const span = (steps.at(-1)?.timeMs ?? 0) + 1000 - start;
    const seconds = new Map(steps.map(({ timeMs }): [number, Step[]] => [timeMs, []]));
    for (const step of steps) seconds.get(step.timeMs)!.push(step);
    for (const [timeMs, second] of seconds) {
        second.forEach((step, index) =>
            bars[Math.floor((count * (timeMs - start + (1000 * index) / second.length)) / span)]?.push(step),
        );
    }
    return bars;
}
