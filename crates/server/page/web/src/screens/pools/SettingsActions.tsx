// The forms that change and delete a pool's settings.

import "../queues/queues.css";

import type { PoolSettings } from "conclave-client/api";
import { Pencil, Plus, Trash2 } from "lucide-react";
import { type ReactNode, useState } from "react";

import { cli, operands, raw, setParams, shortName } from "../../data";
import { Action, TextField } from "../../ui";
import { FIELDS, type Field, describe, parse, storedIn, textOf } from "./settings";

const SCOPE = "manage=pools";

/** Sends only the fields that the person has changed. Without `settings`, asks for the pool's name. */
export function EditSettings({ settings }: { settings?: PoolSettings }): ReactNode {
    const [seen, setSeen] = useState(settings);
    const [edits, setEdits] = useState<Partial<Record<Field["key"] | "name", string>>>({});
    const queue = settings ? shortName(settings.name) : (edits.name ?? "");
    const name = `pools/${queue}`;
    const shown = (field: Field) => edits[field.key] ?? textOf(seen, field);
    const changed = FIELDS.filter((field) => shown(field) !== textOf(seen, field));
    const given = changed.filter((field) => shown(field) !== "");
    const save = async () => {
        if (!settings && changed.length === 0) throw new Error("enter at least one setting");
        if (changed.length === 0) return;
        await requireUnchanged(name, seen, settings ? changed : FIELDS);
        await raw.configurePool({
            name,
            settings: Object.fromEntries(given.map((field) => [field.key, parse(shown(field), field)])),
            updateMask: { paths: changed.map(({ path }) => path) },
        });
        if (!settings) setParams({ pool: queue });
    };
    const flagOf = (field: Field) => {
        const flag = field.path.replaceAll("_", "-");
        if (shown(field) === "") return `--remove=${field.path}`;
        return `--${flag}=${field.isTime ? `${Math.round(Number(shown(field)) * 1000)}ms` : shown(field)}`;
    };
    const look = settings
        ? { label: "Edit settings…", icon: Pencil, title: `Settings of the pool ${queue}` }
        : { label: "Configure a pool", icon: Plus };
    return (
        <Action
            {...look}
            wide
            submit="Save"
            done="Saved"
            scope={SCOPE}
            onOpen={() => {
                setSeen(settings);
                setEdits({});
            }}
            run={save}
            command={() =>
                cli("pools", changed.length > 0 ? "configure" : "settings", changed.map(flagOf), operands(queue))
            }
        >
            {!settings && (
                <TextField
                    label="Name of the queues"
                    required
                    placeholder="jobs"
                    value={queue}
                    onChange={(name) => setEdits({ ...edits, name })}
                />
            )}
            <div className="queues-fields">
                {FIELDS.map((field) => (
                    <TextField
                        key={field.key}
                        label={field.label + (field.isTime ? " in seconds" : field.min === 0 ? " (0: no limit)" : "")}
                        type="number"
                        min={field.min}
                        max={field.max}
                        step={field.isTime ? "any" : 1}
                        placeholder={field.unset}
                        value={shown(field)}
                        onChange={(text) => setEdits({ ...edits, [field.key]: text })}
                    />
                ))}
            </div>
            <div className="muted">
                These apply to the workers of the pool, in all rooms. A room's own attempts and backoff come first. The
                group of the room Org:42/Chat_7 is Org:42. Parked jobs do not count.
            </div>
        </Action>
    );
}

export function DeleteSettings({ settings }: { settings: PoolSettings }): ReactNode {
    const [seen, setSeen] = useState(settings);
    const { name } = settings;
    const lost = storedIn(seen).map((field) => `${field.label.toLowerCase()} (${describe(seen, field)})`);
    const remove = async () => {
        await requireUnchanged(name, seen, FIELDS);
        await raw.deletePoolSettings({ name });
    };
    return (
        <Action
            label="Delete settings…"
            icon={Trash2}
            scope={SCOPE}
            disabled={storedIn(settings).length === 0}
            loses={`The pool ${shortName(name)} loses its settings: ${lost.join(", ")}. Its items stay, and are delivered without these limits.`}
            onOpen={() => setSeen(settings)}
            command={cli("pools", "reset", operands(shortName(name)))}
            run={remove}
            done="Deleted"
        />
    );
}

/** Settings have no revision, so this compares them just before a write. */
async function requireUnchanged(name: string, seen: PoolSettings | undefined, fields: readonly Field[]): Promise<void> {
    const { settings } = await raw.getPoolSettings({ name });
    const others = fields.filter((field) => textOf(settings, field) !== textOf(seen, field));
    if (others.length === 0) return;
    const values = others.map((field) => `${field.label}: ${describe(settings, field)}`).join(", ");
    throw new Error(
        seen
            ? `the settings have changed since you opened this form (${values}). Open it again to go on`
            : `this pool has settings already (${values}). Open it in the list to change them`,
    );
}
