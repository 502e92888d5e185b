// Writes an entry, on the condition that it still is as the person saw it.

import { durationFromMs } from "@bufbuild/protobuf/wkt";
import type { Entry } from "conclave-client/api";
import { Pencil, Plus } from "lucide-react";

import { bytesOf, cli, formatDateTime, operands, piped, raw, setParams, toMs, useRoom } from "../../data";
import { type Changes, Columns, Diff, Edit, Section, TextField, ValueEditor, ValueView } from "../../ui";
import { readEntry } from "./entries";

/** `seconds` is `undefined` while the person leaves the expiry as it is. */
type Draft = { key: string; value: Uint8Array; seconds: string | undefined };
type EntryChanges = Changes<Entry | undefined, Draft>;

export function conditionOf(entry: Entry | undefined) {
    return { kind: { case: "revision" as const, value: entry?.revision ?? 0n } };
}

function secondsOf({ seen, draft }: EntryChanges): string {
    const left = seen?.expireTime && Math.max(1, Math.ceil((toMs(seen.expireTime) - Date.now()) / 1000));
    return draft.seconds ?? String(left ?? "");
}

/** Without `entryKey`, asks for the key of a new entry. */
export function EditEntry({ entryKey, entry }: { entryKey?: string; entry?: Entry }) {
    const { room, parent } = useRoom();
    const save = async ({ seen, draft: { key, value, seconds } }: EntryChanges) => {
        await raw.putEntry({
            name: `${parent}/state/${key}`,
            value,
            headers: seen?.headers,
            ttl: seconds ? durationFromMs(Number(seconds) * 1000) : undefined,
            keepExpiry: seconds === undefined && Boolean(seen?.expireTime),
            condition: conditionOf(seen),
        });
        setParams({ key });
    };
    const command = (changes: EntryChanges) => {
        const { seen, draft } = changes;
        const seconds = secondsOf(changes);
        const flags = [
            `--if-revision=${seen?.revision ?? 0}`,
            seconds !== "" && `--ttl=${seconds}s`,
            ...Object.entries(seen?.headers ?? {}).map((pair) => `--header=${pair.join("=")}`),
        ];
        return piped(draft.value, cli("room", "state", "put", "--file=-", flags, operands(room, draft.key)));
    };
    return (
        <Edit
            wide
            creates
            variant="primary"
            label={entryKey ? "Edit" : "Add entry"}
            title={entryKey}
            icon={entryKey ? Pencil : Plus}
            done="Saved"
            scope={entryKey ? `state=${entryKey}` : "state"}
            record={entry}
            read={async ({ key }) => (await readEntry(parent, key)) ?? undefined}
            draftOf={(entry): Draft => ({
                key: entryKey ?? "",
                value: entry?.value ?? bytesOf(""),
                seconds: undefined,
            })}
            save={save}
            command={command}
        >
            {({ bind, conflict, ...changes }) => (
                <>
                    {!entryKey && (
                        <TextField
                            mono
                            required
                            label="Key"
                            hint="Slashes group the keys into folders."
                            {...bind("key")}
                        />
                    )}
                    <Columns>
                        {conflict?.seen && <ValueView title="Stored now" value={conflict.seen.value} />}
                        <ValueEditor label={conflict ? "Your value" : "Value"} {...bind("value")} />
                    </Columns>
                    {conflict && <Overwriting {...conflict} />}
                    <TextField
                        type="number"
                        min={1}
                        label="Expires after, in seconds"
                        placeholder="Never"
                        value={secondsOf(conflict ?? changes)}
                        onChange={bind("seconds").onChange}
                    />
                </>
            )}
        </Edit>
    );
}

function Overwriting({ seen, draft }: EntryChanges) {
    const expiry = seen?.expireTime && formatDateTime(seen.expireTime);
    return (
        <Section title="Overwriting would change" note={seen && `${seen.writer} wrote this entry first`}>
            <Diff before={seen?.value} after={draft.value} />
            {expiry && (
                <div>
                    The expiry at {expiry} {draft.seconds === undefined ? "stays" : "is replaced"}.
                </div>
            )}
        </Section>
    );
}
