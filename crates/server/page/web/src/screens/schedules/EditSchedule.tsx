// Creates a schedule, or changes the fields that the person has edited.

import { durationFromMs, timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Schedule, ScheduleSettings } from "conclave-client/api";
import { Pencil, Plus } from "lucide-react";

import {
    browserZone,
    bytesOf,
    cli,
    formatDateTime,
    operands,
    piped,
    raw,
    setParams,
    shortName,
    toMs,
    useRoom,
} from "../../data";
import { type Changes, Columns, Edit, Segmented, TextField, ValueEditor } from "../../ui";

type Draft = ReturnType<typeof draftOf>;

const KINDS = [
    { id: "cron", label: "Cron" },
    { id: "interval", label: "Interval" },
    { id: "time", label: "Once" },
] as const;

export async function readSchedule(name: string): Promise<Schedule | undefined> {
    return (await raw.getSchedule({ name })).schedule;
}

/** An unchanged timing is left out, because a new one counts from now. */
function pathsOf({ seen, draft: { kind }, changed }: Changes<Schedule | undefined, Draft>) {
    return (["queue", kind, "time_zone", "body"] as const).filter(
        (key) => !seen || changed.includes(key) || (key === kind && changed.includes("kind")),
    );
}

export function EditSchedule({ schedule }: { schedule?: Schedule }) {
    const { room, parent } = useRoom();
    const save = async (changes: Changes<Schedule | undefined, Draft>) => {
        const { seen, draft } = changes;
        const { id, queue, body, time_zone } = draft;
        const paths = pathsOf(changes);
        const request = {
            name: `${parent}/schedules/${id}`,
            settings: { queue, body, timeZone: time_zone, timing: timingOf(draft) },
        };
        if (!seen) await raw.createSchedule(request);
        else if (paths.length > 0) await raw.updateSchedule({ ...request, etag: seen.etag, updateMask: { paths } });
        setParams({ schedule: id });
    };
    const command = (changes: Changes<Schedule | undefined, Draft>) => {
        const { draft } = changes;
        const { id, queue, body, time_zone } = draft;
        const changed = pathsOf(changes);
        const flags = {
            queue: `--queue=${queue}`,
            cron: `--cron=${draft.cron}`,
            interval: `--every=${Math.round(Number(draft.interval) * 1000)}ms`,
            time: `--at=${new Date(draft.time).toJSON()}`,
            time_zone: `--time-zone=${time_zone}`,
            body: "--file=-",
        };
        const line = cli(
            "schedules",
            schedule ? "update" : "create",
            changed.map((key) => flags[key]),
            operands(room, id),
        );
        return changed.includes("body") ? piped(body, line) : line;
    };
    return (
        <Edit
            label={schedule ? "Edit…" : "New schedule"}
            icon={schedule ? Pencil : Plus}
            variant={schedule ? undefined : "primary"}
            scope="manage=schedules"
            record={schedule}
            read={schedule && (() => readSchedule(schedule.name))}
            draftOf={draftOf}
            command={command}
            save={save}
        >
            {({ draft: { kind }, bind }) => (
                <>
                    <Columns>
                        <TextField required label="Name" disabled={Boolean(schedule)} {...bind("id")} />
                        <TextField required label="Queue" {...bind("queue")} />
                    </Columns>
                    <Segmented label="Timing" options={KINDS} {...bind("kind")} />
                    {kind === "cron" && (
                        <Columns>
                            <TextField
                                mono
                                required
                                label="Expression"
                                hint="Minute, hour, day, month, weekday"
                                {...bind("cron")}
                            />
                            <TextField required label="Time zone" {...bind("time_zone")} />
                        </Columns>
                    )}
                    {kind === "interval" && (
                        <TextField
                            required
                            type="number"
                            min={1}
                            step="any"
                            label="Seconds between runs"
                            {...bind("interval")}
                        />
                    )}
                    {kind === "time" && (
                        <TextField
                            required
                            type="datetime-local"
                            step={1}
                            label={`Time (${browserZone()})`}
                            {...bind("time")}
                        />
                    )}
                    <ValueEditor label="Body" rows={4} {...bind("body")} />
                </>
            )}
        </Edit>
    );
}

/** The names of the settings are those of the update mask. */
function draftOf({ name = "", settings }: Partial<Schedule> = {}) {
    const timing = settings?.timing;
    return {
        id: shortName(name),
        kind: timing?.case ?? "cron",
        queue: settings?.queue ?? "",
        cron: timing?.case === "cron" ? timing.value : "0 9 * * *",
        interval: timing?.case === "interval" ? String(toMs(timing.value) / 1000) : "3600",
        time: timing?.case === "time" ? formatDateTime(timing.value).replace(" ", "T") : "",
        time_zone: settings ? settings.timeZone || "UTC" : browserZone(),
        body: settings?.body ?? bytesOf(""),
    };
}

function timingOf({ kind, cron, interval, time }: Draft): ScheduleSettings["timing"] {
    if (kind === "cron") return { case: kind, value: cron };
    if (kind === "time") return { case: kind, value: timestampFromMs(toMs(time)) };
    return { case: kind, value: durationFromMs(Math.round(Number(interval) * 1000)) };
}
