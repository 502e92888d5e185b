// The forms that change and delete a pool's settings.

import "../queues/queues.css";

import type { PoolSettings } from "conclave-client/api";
import { Pencil, Plus, Trash2 } from "lucide-react";
import type { ReactNode } from "react";

import { cli, operands, raw, setParams, shortName } from "../../data";
import { ABSENT, Change, type Changes, Edit, TextField } from "../../ui";
import { FIELDS, type Field, describe, parse, storedIn, textOf } from "./settings";

const SCOPE = "manage=pools";
const LABELS = Object.fromEntries(FIELDS.map(({ key, label }) => [key, label]));

type Draft = Record<Field["key"] | "name", string>;
type PoolChanges = Changes<PoolSettings | undefined, Draft>;

async function readSettings(name: string): Promise<PoolSettings | undefined> {
    return (await raw.getPoolSettings({ name })).settings;
}

function draftOf(settings: PoolSettings | undefined): Draft {
    const texts = FIELDS.map((field) => [field.key, textOf(settings, field)]);
    return { ...Object.fromEntries(texts), name: shortName(settings?.name ?? "") };
}

const changedFields = ({ changed }: PoolChanges) => FIELDS.filter(({ key }) => changed.includes(key));

async function save(changes: PoolChanges): Promise<void> {
    const { seen, draft } = changes;
    const fields = changedFields(changes);
    if (fields.length === 0) throw new Error("enter at least one setting");
    const given = fields.filter(({ key }) => draft[key] !== "");
    await raw.configurePool({
        name: `pools/${draft.name}`,
        etag: seen?.etag ?? ABSENT,
        settings: Object.fromEntries(given.map((field) => [field.key, parse(draft[field.key], field)])),
        updateMask: { paths: fields.map(({ path }) => path) },
    });
}

function commandOf(changes: PoolChanges): string {
    const flags = changedFields(changes).map(({ key, path, isTime }) => {
        const text = changes.draft[key];
        if (text === "") return `--remove=${path}`;
        return `--${path.replaceAll("_", "-")}=${isTime ? `${Math.round(Number(text) * 1000)}ms` : text}`;
    });
    return cli("pools", flags.length > 0 ? "configure" : "settings", flags, operands(changes.draft.name));
}

/** Without `settings`, asks for the pool's name. */
export function EditSettings({ settings }: { settings?: PoolSettings }): ReactNode {
    const look = settings
        ? { label: "Edit settings…", icon: Pencil, title: `Settings of the pool ${shortName(settings.name)}` }
        : { label: "Configure a pool", icon: Plus };
    const read = async ({ name }: Draft) => {
        const found = await readSettings(`pools/${name}`);
        return settings || found?.etag !== ABSENT ? found : undefined;
    };
    return (
        <Edit
            {...look}
            wide
            done="Saved"
            scope={SCOPE}
            record={settings}
            read={read}
            labels={LABELS}
            draftOf={draftOf}
            save={(changes) => save(changes).then(() => settings || setParams({ pool: changes.draft.name }))}
            command={commandOf}
        >
            {({ bind }) => (
                <>
                    {!settings && (
                        <TextField label="Name of the queues" required placeholder="jobs" {...bind("name")} />
                    )}
                    <div className="queues-fields">
                        {FIELDS.map((field) => (
                            <TextField
                                key={field.key}
                                label={
                                    field.label +
                                    (field.isTime ? " in seconds" : field.min === 0 ? " (0: no limit)" : "")
                                }
                                type="number"
                                min={field.min}
                                max={field.max}
                                step={field.isTime ? "any" : 1}
                                placeholder={field.unset}
                                {...bind(field.key)}
                            />
                        ))}
                    </div>
                    <div className="muted">
                        These apply to the workers of the pool, in all rooms. A room's own attempts and backoff come
                        first. The group of the room Org:42/Chat_7 is Org:42. Parked jobs do not count.
                    </div>
                </>
            )}
        </Edit>
    );
}

export function DeleteSettings({ settings }: { settings: PoolSettings }): ReactNode {
    const { name } = settings;
    const lost = storedIn(settings).map((field) => `${field.label.toLowerCase()} (${describe(settings, field)})`);
    return (
        <Change
            label="Delete settings…"
            icon={Trash2}
            scope={SCOPE}
            disabled={lost.length === 0}
            loses={`The pool ${shortName(name)} loses its settings: ${lost.join(", ")}. Its items stay, and are delivered without these limits.`}
            command={cli("pools", "reset", operands(shortName(name)))}
            record={settings}
            read={() => readSettings(name)}
            labels={LABELS}
            run={({ etag }) => raw.deletePoolSettings({ name, etag })}
            done="Deleted"
        />
    );
}
