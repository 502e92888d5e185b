// Writes an entry, on the condition that it still is as the person saw it.

import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { ConditionFailed } from "conclave-client";
import type { Entry } from "conclave-client/api";
import { Pencil, Plus } from "lucide-react";
import { useState } from "react";

import { bytesOf, cli, operands, piped, raw, setParams, toMs, useRoom } from "../../data";
import { Action, Columns, Diff, Section, TextField, ValueEditor, ValueView } from "../../ui";
import { readEntry } from "./entries";

/** Without `entryKey`, asks for the key of a new entry. */
export function EditEntry({ entryKey, entry = null }: { entryKey?: string; entry?: Entry | null }) {
    const { room, parent } = useRoom();
    const [key, setKey] = useState("");
    const [value, setValue] = useState(bytesOf(""));
    const [seconds, setSeconds] = useState("");
    const [seen, setSeen] = useState({ base: entry, isConflict: false });
    const { base, isConflict } = seen;
    const changeKey = (text: string) => {
        setKey(text);
        setSeen({ base: entry, isConflict: false });
    };
    const reset = () => {
        changeKey(entryKey ?? "");
        setValue(entry?.value ?? bytesOf(""));
        setSeconds(
            entry?.expireTime ? String(Math.max(1, Math.ceil((toMs(entry.expireTime) - Date.now()) / 1000))) : "",
        );
    };
    const revision = base?.revision ?? 0n;
    const headers = base?.headers ?? {};
    const save = async () => {
        const ttl = seconds ? durationFromMs(Number(seconds) * 1000) : undefined;
        try {
            await raw.putEntry({
                name: `${parent}/state/${key}`,
                value,
                headers,
                ttl,
                condition: { kind: { case: "revision", value: revision } },
            });
            setParams({ key });
        } catch (error) {
            if (!(error instanceof ConditionFailed)) throw error;
            const stored = await readEntry(parent, key);
            setSeen({ base: stored, isConflict: true });
            throw new Error(
                `Not saved: ${stored ? `${stored.writer} wrote this entry first` : "the entry was removed meanwhile"}`,
                { cause: error },
            );
        }
    };
    const flags = [
        `--if-revision=${revision}`,
        seconds !== "" && `--ttl=${seconds}s`,
        ...Object.entries(headers).map((pair) => `--header=${pair.join("=")}`),
    ];
    return (
        <Action
            wide
            variant="primary"
            label={entryKey ? "Edit" : "Add entry"}
            title={entryKey}
            icon={entryKey ? Pencil : Plus}
            submit={isConflict ? "Overwrite" : "Save"}
            done="Saved"
            scope={entryKey ? `state=${entryKey}` : "state"}
            onOpen={reset}
            run={save}
            command={() => piped(value, cli("room", "state", "put", "--file=-", flags, operands(room, key)))}
        >
            {!entryKey && (
                <TextField
                    mono
                    required
                    label="Key"
                    value={key}
                    onChange={changeKey}
                    hint="Slashes group the keys into folders."
                />
            )}
            <Columns>
                {isConflict && base && <ValueView title="Stored now" value={base.value} />}
                <ValueEditor label={isConflict ? "Your value" : "Value"} value={value} onChange={setValue} />
            </Columns>
            {isConflict && (
                <Section title="Overwriting would change">
                    <Diff before={base?.value} after={value} />
                </Section>
            )}
            <TextField
                type="number"
                min={1}
                label="Expires after, in seconds"
                placeholder="Never"
                value={seconds}
                onChange={setSeconds}
            />
        </Action>
    );
}
