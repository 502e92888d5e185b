// The form that creates a queue or changes its settings. It sends only the fields that the person has edited.

import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { QueueSettings_Overflow as Overflow, type Queue } from "conclave-client/api";
import { Plus, Settings } from "lucide-react";
import { useState } from "react";

import { navigate, paths, raw, shortName, toMs, useRoom } from "../../data";
import { Action, Select, TextField } from "../../ui";
import { type Flags, queueCommand } from "./commands";

const NUMBERS = [
    { field: "lease", kind: "seconds", label: "Lease in seconds", initial: 30 },
    { field: "maxAttempts", kind: "count", label: "Attempts (0: no limit)", initial: 10 },
    { field: "backoff", kind: "seconds", label: "First backoff in seconds", initial: 0 },
    { field: "maxBackoff", kind: "seconds", label: "Longest backoff in seconds", initial: 60 },
    { field: "maxInFlight", kind: "count", label: "Leases at once", initial: 1000 },
    { field: "maxInFlightPerConsumer", kind: "count", label: "Leases per consumer (0: no limit)", initial: 0 },
    { field: "maxItems", kind: "size", label: "Most items", initial: 10_000_000 },
    { field: "maxBytes", kind: "size", label: "Most bytes (0: no limit)", initial: 0 },
    { field: "retention", kind: "seconds", label: "Retention in seconds (0: for ever)", initial: 0 },
    { field: "deduplicationWindow", kind: "seconds", label: "Deduplication in seconds", initial: 300 },
] as const;
const OVERFLOWS = [
    { id: "reject", label: "Refuse new items" },
    { id: "drop-oldest", label: "Drop the oldest items" },
];

type Edits = Partial<Record<(typeof NUMBERS)[number]["field"] | "name" | "overflow" | "deadLetterQueue", string>>;

/** Without `queue`, creates one. */
export function SettingsAction({ queue }: { queue?: Queue }) {
    const { room, parent } = useRoom();
    const [edits, setEdits] = useState<Edits>({});
    const name = queue ? shortName(queue.name) : (edits.name ?? "");
    const current = queue?.settings;
    const bind = (field: keyof Edits, stored = "") => ({
        value: edits[field] ?? stored,
        onChange: (value: string) => setEdits({ ...edits, [field]: value }),
    });
    const save = async () => {
        await (queue ? raw.updateQueue : raw.createQueue)({
            name: `${parent}/queues/${name}`,
            settings: convert(edits).settings,
        });
        if (!queue) navigate(paths.queue(room, name));
    };
    const verb = !queue ? "create" : Object.keys(edits).length > 0 ? "update" : "get";
    const look = queue
        ? { label: "Settings…", icon: Settings, title: `Settings of ${name}`, submit: "Save", done: "Saved" }
        : { label: "Create queue", icon: Plus };
    return (
        <Action
            {...look}
            wide
            scope={queue ? `queues.send=${name}` : "queues.send"}
            onOpen={() => setEdits({})}
            run={save}
            command={() => queueCommand(verb, [room, name], convert(edits).flags)}
        >
            {!queue && <TextField label="Name" required placeholder="jobs" {...bind("name")} />}
            <div className="queues-fields">
                {NUMBERS.map(({ field, kind, label, initial }) => {
                    const stored = current?.[field] ?? initial;
                    const text = String(typeof stored === "object" ? toMs(stored) / 1000 : stored);
                    return (
                        <TextField
                            key={field}
                            label={label}
                            type="number"
                            required
                            min={0}
                            step={kind === "seconds" ? 0.001 : 1}
                            {...bind(field, text)}
                        />
                    );
                })}
                <Select
                    label="When full"
                    options={OVERFLOWS}
                    {...bind("overflow", current?.overflow === Overflow.DROP_OLDEST ? "drop-oldest" : "reject")}
                />
                <TextField
                    label="Dead-letter queue"
                    placeholder={`${name || "jobs"}.dead`}
                    {...bind("deadLetterQueue", current?.deadLetterQueue)}
                />
            </div>
        </Action>
    );
}

function convert({ overflow, deadLetterQueue, ...edits }: Edits) {
    const settings: Record<string, unknown> = {
        deadLetterQueue,
        overflow: overflow && (overflow === "reject" ? Overflow.REJECT : Overflow.DROP_OLDEST),
    };
    const flags: Flags = { overflow, "dead-letter-queue": deadLetterQueue !== undefined && [deadLetterQueue] };
    for (const { field, kind } of NUMBERS.filter(({ field }) => edits[field])) {
        const value = Math.round(Number(edits[field]) * (kind === "seconds" ? 1000 : 1));
        settings[field] = { seconds: durationFromMs, count: Number, size: BigInt }[kind](value);
        flags[field.replace(/[A-Z]/g, "-$&").toLowerCase()] = kind === "seconds" ? `${value}ms` : String(value);
    }
    return { settings, flags };
}
