// A room's schedules, with their next and past runs.

import { type Schedule, type ScheduleRun, ScheduleRun_State as RunState } from "conclave-client/api";
import { CalendarClock, Check, Pause, Play, Trash2 } from "lucide-react";
import { useMemo } from "react";

import {
    type ReadOptions,
    cli,
    formatDateTime,
    formatDuration,
    operands,
    paths,
    raw,
    shortName,
    useCall,
    usePages,
    useParam,
    useRoom,
    browserZone,
} from "../../data";
import {
    Action,
    Ago,
    Badge,
    Card,
    Change,
    type Column,
    Empty,
    Facts,
    Filter,
    Icon,
    Link,
    Loaded,
    Menu,
    Panel,
    Section,
    Split,
    Table,
    ValueView,
} from "../../ui";
import { AbsentWorker } from "../records/AbsentWorker";
import { EditSchedule, readSchedule } from "./EditSchedule";

/** A run shows as a change of its queue. Changes of settings cause no event. */
const CURRENT: ReadOptions = { live: ["queues"], everyMs: 2000 };
const idOf = (schedule: Schedule) => shortName(schedule.name);
const COLUMNS: Column<Schedule>[] = [
    {
        title: "Schedule",
        cell: (row) => (
            <span className="inline">
                <Icon icon={CalendarClock} tone="accent" />
                <span className="clip">{idOf(row)}</span>
            </span>
        ),
    },
    { title: "Timing", width: "1.3fr", wideOnly: true, cell: (row) => <Timing {...row} /> },
    { title: "Queue", width: "0.6fr", wideOnly: true, cell: (row) => row.settings?.queue },
    { title: "State", width: 84, cell: (row) => <Status {...row} /> },
    {
        title: "Next run",
        width: 74,
        align: "right",
        className: "muted",
        cell: (row) => (row.nextRunTime ? <Ago time={row.nextRunTime} /> : "–"),
    },
];

export default function Schedules() {
    const { room, parent } = useRoom();
    const [id, setId] = useParam("schedule");
    const [filter, setFilter] = useParam("q");
    const schedules = usePages("listSchedules", { parent }, (page) => page.schedules, CURRENT);
    const rows = useMemo(
        () => schedules.rows.filter((row) => idOf(row).toLowerCase().includes(filter.toLowerCase())),
        [schedules.rows, filter],
    );
    const code = cli("schedules", "create", room, "report", "--queue", "jobs", "--every", "1h", "--text", "go");
    const empty = filter ? (
        "No schedule matches."
    ) : (
        <Empty icon={CalendarClock} title="No schedules yet" code={code}>
            A schedule sends an item to a queue at set times.
        </Empty>
    );
    return (
        <Split sideWidth="400px" side={id && <SchedulePanel key={id} id={id} onClose={() => setId("")} />}>
            <AbsentWorker loss="No schedule runs." waiting={schedules.rows.map((row) => row.nextRunTime)} />
            <Card
                fill
                title="Schedules"
                actions={
                    <>
                        <Filter label="Filter schedules" value={filter} onChange={setFilter} />
                        <EditSchedule />
                    </>
                }
            >
                <Table
                    label="Schedules"
                    read={schedules}
                    rows={rows}
                    keyOf={idOf}
                    columns={COLUMNS}
                    selected={id}
                    onOpen={(row) => setId(idOf(row))}
                    empty={empty}
                />
            </Card>
        </Split>
    );
}

function SchedulePanel({ id, onClose }: { id: string; onClose(): void }) {
    const { room, parent } = useRoom();
    const name = `${parent}/schedules/${id}`;
    const read = useCall("getSchedule", { name, nextRunCount: 3 }, CURRENT);
    const past = useCall("listScheduleRuns", { parent: name }, CURRENT);
    const schedule = read.data?.schedule;
    const settings = schedule?.settings;
    const paused = settings?.paused;
    const shared = (verb: string) => ({
        scope: "manage=schedules",
        command: cli("schedules", verb, operands(room, id)),
    });
    const stored = { record: schedule!, read: () => readSchedule(name) };
    const footer = schedule && (
        <>
            <span className="grow">
                <Menu label="Schedule actions">
                    <EditSchedule schedule={schedule} />
                    <Change
                        label={paused ? "Resume" : "Pause"}
                        icon={paused ? Play : Pause}
                        {...shared(paused ? "resume" : "pause")}
                        {...stored}
                        run={({ etag }) =>
                            raw.updateSchedule({
                                name,
                                etag,
                                settings: { paused: !paused },
                                updateMask: { paths: ["paused"] },
                            })
                        }
                    />
                    <Change
                        label="Delete…"
                        icon={Trash2}
                        {...shared("delete")}
                        loses={`${id} and the record of its runs are lost. Items that it has sent stay.`}
                        {...stored}
                        run={({ etag }) => raw.deleteSchedule({ name, etag }).then(onClose)}
                    />
                </Menu>
            </span>
            <Action
                direct="labelled"
                variant="primary"
                label="Run now"
                icon={Play}
                {...shared("run")}
                done="The item is in its queue"
                run={() => raw.runSchedule({ name })}
            />
        </>
    );
    return (
        <Panel title={id} note={schedule && <Status {...schedule} />} footer={footer} onClose={onClose}>
            <Loaded read={read}>
                {({ nextRuns }) =>
                    settings && (
                        <>
                            <Facts
                                facts={{
                                    Timing: <Timing {...schedule} />,
                                    Queue: <Link to={paths.queue(room, settings.queue)}>{settings.queue}</Link>,
                                }}
                            />
                            <ValueView title="Body" value={settings.body} headers={settings.headers} fileName={id} />
                            <Section title="Next runs" note={nextRuns.length > 0 ? browserZone() : "None"}>
                                {nextRuns.map(({ scheduleTime }, index) => (
                                    <div key={index} className="inline">
                                        <Icon icon={CalendarClock} />
                                        <span className="grow">{formatDateTime(scheduleTime)}</span>
                                        <span className="muted small">
                                            <Ago time={scheduleTime} />
                                        </span>
                                    </div>
                                ))}
                            </Section>
                            <Section title="Past runs" note={!schedule.lastRun && "None"}>
                                <Loaded read={past}>
                                    {({ runs }) => runs.map((run) => <PastRun key={run.number} {...run} />)}
                                </Loaded>
                            </Section>
                        </>
                    )
                }
            </Loaded>
        </Panel>
    );
}

function Timing({ settings }: Schedule) {
    const { timing, timeZone } = settings!;
    if (timing.case === "cron")
        return (
            <>
                <code>{timing.value}</code> <span className="muted small">{timeZone || "UTC"}</span>
            </>
        );
    return timing.case === "interval"
        ? `Every ${formatDuration(timing.value, 4)}`
        : `Once, ${formatDateTime(timing.value)}`;
}

function Status({ settings, lastRun, nextRunTime }: Schedule) {
    if (settings?.paused) return <Badge icon={Pause}>Paused</Badge>;
    if (lastRun?.state === RunState.FAILED)
        return (
            <Badge tone="bad" dot>
                Failed
            </Badge>
        );
    return nextRunTime ? (
        <Badge tone="good" dot>
            Active
        </Badge>
    ) : (
        <Badge icon={Check}>Done</Badge>
    );
}

function PastRun({ state, error, manual, scheduleTime }: ScheduleRun) {
    const isSent = state === RunState.SENT;
    return (
        <div className="inline">
            <Icon tone={isSent ? "good" : error ? "bad" : "warn"} />
            <span className="grow">
                {isSent ? (manual ? "Sent by hand" : "Sent") : error ? `Failed: ${error}` : "Skipped"}
            </span>
            <span className="row-end">{formatDateTime(scheduleTime)}</span>
        </div>
    );
}
