// Fields. Each `onChange` receives the new value.

import { Search } from "lucide-react";
import { type ComponentProps, type ReactNode, useId, useRef } from "react";

import { classes } from "./classes";
import { useKey } from "./keys";

interface FieldProps<T> {
    label: string;
    value: T;
    onChange(value: T): void;
    hint?: ReactNode;
    /** Hides the label from view, for a toolbar. */
    bare?: boolean;
}

type Native<Tag extends "input" | "textarea" | "select"> = Omit<ComponentProps<Tag>, "value" | "onChange">;
/** Values that are their own labels, or values with labels. */
export type Options<T extends string> = readonly (T | { id: T; label: string })[];

export function TextField({
    label,
    hint,
    bare,
    mono,
    onChange,
    ...input
}: FieldProps<string> & Native<"input"> & { mono?: boolean }) {
    return (
        <Field {...{ label, hint, bare }}>
            {(ids) => (
                <input
                    className={classes("input", mono && "mono")}
                    autoComplete="off"
                    {...ids}
                    {...input}
                    onChange={({ target }) => onChange(target.value)}
                />
            )}
        </Field>
    );
}

export function TextArea({
    label,
    hint,
    bare,
    mono,
    onChange,
    ...input
}: FieldProps<string> & Native<"textarea"> & { mono?: boolean }) {
    return (
        <Field {...{ label, hint, bare }}>
            {(ids) => (
                <textarea
                    className={classes("input", mono && "mono")}
                    rows={4}
                    spellCheck={!mono}
                    {...ids}
                    {...input}
                    onChange={({ target }) => onChange(target.value)}
                />
            )}
        </Field>
    );
}

export function Select<T extends string>({
    label,
    hint,
    bare,
    options,
    onChange,
    ...input
}: FieldProps<T> & Native<"select"> & { options: Options<NoInfer<T>> }) {
    return (
        <Field {...{ label, hint, bare }}>
            {(ids) => (
                <select className="input" {...ids} {...input} onChange={({ target }) => onChange(target.value as T)}>
                    {labelled(options).map(({ id, label }) => (
                        <option key={id} value={id}>
                            {label}
                        </option>
                    ))}
                </select>
            )}
        </Field>
    );
}

export function Checkbox({ label, hint, bare, value, onChange, ...input }: FieldProps<boolean> & Native<"input">) {
    return (
        <label className="checkbox">
            <input
                type="checkbox"
                aria-label={label}
                checked={value}
                {...input}
                onChange={({ target }) => onChange(target.checked)}
            />
            {!bare && (
                <span>
                    {label} <span className="muted small">{hint}</span>
                </span>
            )}
        </label>
    );
}

/** A choice among a few values, such as "5 min", "1 h" and "24 h". */
export function Segmented<T extends string>({
    label,
    options,
    value,
    onChange,
}: FieldProps<T> & { options: Options<NoInfer<T>> }) {
    return (
        <div className="segmented" role="group" aria-label={label}>
            {labelled(options).map(({ id, label }) => (
                <button key={id} type="button" aria-pressed={id === value} onClick={() => onChange(id)}>
                    {label}
                </button>
            ))}
        </div>
    );
}

/** A search box, which the key `/` focuses. */
export function Filter({ label, value, onChange }: FieldProps<string>) {
    const input = useRef<HTMLInputElement>(null);
    useKey("/", () => input.current?.focus());
    return (
        <label className="filter">
            <Search />
            <input
                ref={input}
                type="search"
                aria-label={label}
                placeholder={label}
                value={value}
                onChange={({ target }) => onChange(target.value)}
                onKeyDown={({ key }) => key === "Escape" && !value && input.current?.blur()}
            />
            <kbd aria-hidden>/</kbd>
        </label>
    );
}

function Field({
    label,
    hint,
    bare,
    children,
}: Pick<FieldProps<unknown>, "label" | "hint" | "bare"> & { children(ids: object): ReactNode }) {
    const id = useId();
    return (
        <div className="field">
            {!bare && <label htmlFor={id}>{label}</label>}
            {children({
                id,
                "aria-label": bare ? label : undefined,
                "aria-describedby": hint ? `${id}-hint` : undefined,
            })}
            {hint && (
                <div id={`${id}-hint`} className="muted small">
                    {hint}
                </div>
            )}
        </div>
    );
}

function labelled<T extends string>(options: Options<T>): { id: T; label: string }[] {
    return options.map((option) => (typeof option === "string" ? { id: option, label: option } : option));
}
