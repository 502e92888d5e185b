// Creates a schedule, or changes the fields that the person has edited.

import { durationFromMs, timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Schedule, ScheduleSettings } from "conclave-client/api";
import { Pencil, Plus } from "lucide-react";
import { useState } from "react";

import {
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
    zoneName,
} from "../../data";
import { Action, Columns, Segmented, TextField, ValueEditor } from "../../ui";

type Draft = ReturnType<typeof draftOf>;

const KINDS = [
    { id: "cron", label: "Cron" },
    { id: "interval", label: "Interval" },
    { id: "time", label: "Once" },
] as const;

export function EditSchedule({ schedule }: { schedule?: Schedule }) {
    const { room, parent } = useRoom();
    const [first, setFirst] = useState(() => draftOf(schedule));
    const [edits, setEdits] = useState<Partial<Draft>>({});
    const draft = { ...first, ...edits };
    const { id, kind, queue, body, time_zone } = draft;
    const field = <K extends keyof Draft>(key: K) => ({
        value: draft[key],
        onChange: (value: Draft[K]) => setEdits({ ...edits, [key]: value }),
    });
    const reset = () => {
        setFirst(draftOf(schedule));
        setEdits({});
    };
    // An unchanged timing is left out, because a new one counts from now.
    const changed = (["queue", kind, "time_zone", "body"] as const).filter(
        (key) => !schedule || key in edits || (key === kind && kind !== first.kind),
    );
    const save = async () => {
        const request = {
            name: `${parent}/schedules/${id}`,
            settings: { queue, body, timeZone: time_zone, timing: timingOf(draft) },
        };
        if (!schedule) await raw.createSchedule(request);
        else if (changed.length > 0) await raw.updateSchedule({ ...request, updateMask: { paths: changed } });
        setParams({ schedule: id });
    };
    const command = () => {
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
        <Action
            label={schedule ? "Edit…" : "New schedule"}
            submit="Save"
            icon={schedule ? Pencil : Plus}
            variant={schedule ? undefined : "primary"}
            scope="manage=schedules"
            onOpen={reset}
            command={command}
            run={save}
        >
            <Columns>
                <TextField required label="Name" disabled={Boolean(schedule)} {...field("id")} />
                <TextField required label="Queue" {...field("queue")} />
            </Columns>
            <Segmented label="Timing" options={KINDS} {...field("kind")} />
            {kind === "cron" && (
                <Columns>
                    <TextField
                        mono
                        required
                        label="Expression"
                        hint="Minute, hour, day, month, weekday"
                        {...field("cron")}
                    />
                    <TextField required label="Time zone" {...field("time_zone")} />
                </Columns>
            )}
            {kind === "interval" && (
                <TextField
                    required
                    type="number"
                    min={1}
                    step="any"
                    label="Seconds between runs"
                    {...field("interval")}
                />
            )}
            {kind === "time" && (
                <TextField required type="datetime-local" step={1} label={`Time (${zoneName()})`} {...field("time")} />
            )}
            <ValueEditor label="Body" rows={4} {...field("body")} />
        </Action>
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
        time_zone: settings ? settings.timeZone || "UTC" : Intl.DateTimeFormat().resolvedOptions().timeZone,
        body: settings?.body ?? bytesOf(""),
    };
}

function timingOf({ kind, cron, interval, time }: Draft): ScheduleSettings["timing"] {
    if (kind === "cron") return { case: kind, value: cron };
    if (kind === "time") return { case: kind, value: timestampFromMs(toMs(time)) };
    return { case: kind, value: durationFromMs(Math.round(Number(interval) * 1000)) };
}
