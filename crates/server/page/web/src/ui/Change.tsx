// Changes and deletes a stored record, but only in the state that the person has seen.

import { ConclaveError } from "conclave-client";
import { type MouseEvent, type ReactNode, useEffect, useRef, useState } from "react";

import { type FieldLabels, differences, hasChanged, isEqual, lacksEtag } from "../data/changes";
import { Action, type ActionProps } from "./Action";
import { Button } from "./Button";
import { Facts, Section } from "./Card";
import { isSecondClick, settling } from "./write";

/** The etag of a quota, provider, pool or team's record that must not exist yet. */
export const ABSENT = "-";

type Look = Omit<ActionProps, "run" | "direct" | "notice" | "writes"> & {
    /** Names the record's fields in a conflict. Default: their names in the API. */
    labels?: FieldLabels;
};
type Read<T> = () => Promise<T | undefined>;

export interface ChangeProps<T> extends Look {
    /** The record as the screen shows it. Without this property, `read` fetches it when the dialog opens. */
    record?: T;
    /** Fetches the record, to show a conflict that the server has reported. */
    read: Read<T>;
    /** Must send the etag or revision of `seen` with its request: nothing else notices a conflict. */
    run(seen: T): unknown;
}

/** An `Action` on a record as a whole, such as its deletion. */
export function Change<T>(props: ChangeProps<T>) {
    const { record, read, run, onOpen, labels, ...look } = props;
    const guard = useGuard(record, labels);
    const verb = look.submit ?? look.label.replace(/…$/, "");
    const runOnRecord = (seen: T | undefined) => {
        if (seen === undefined) throw new ConclaveError("it does not exist", { code: "NOT_FOUND" });
        return run(seen);
    };
    return (
        <Action
            {...look}
            writes="record"
            onOpen={() => {
                guard.open("record" in props ? undefined : read);
                onOpen?.();
            }}
            run={() => guard.write(read, runOnRecord)}
            notice={guard.notice(guard.conflict?.now !== undefined && `${verb} anyway`)}
        />
    );
}

export interface Changes<T, Draft> {
    /** The record to which the changes apply. */
    seen: T;
    /** The fields of `seen`, with the person's changes. */
    draft: Draft;
    /** The fields that differ from those of `seen`. */
    changed: (keyof Draft & string)[];
}

/** Returns the part of the draft that the person has changed. */
export function editedFields<Draft>({ draft, changed }: Changes<unknown, Draft>): Partial<Draft> {
    return Object.fromEntries(changed.map((key) => [key, draft[key]])) as Partial<Draft>;
}

export interface Form<T, Draft> extends Changes<T, Draft> {
    bind<Key extends keyof Draft>(key: Key): { value: Draft[Key]; onChange(value: Draft[Key]): void };
    /** After a conflict, the changes as Overwrite would save them. */
    conflict?: Changes<T | undefined, Draft>;
}

interface EditProps<T, Draft> extends Omit<Look, "command" | "children"> {
    /** The record as the screen shows it; `undefined` in a form that creates one. */
    record: T;
    /** Names the record, if the form lets the person choose it. */
    identity?: string;
    /** See `ChangeProps`. A form for a new record needs none, if the server refuses a name that is taken. */
    read?: (draft: Draft) => Promise<T | undefined>;
    /** Returns the values of the form's fields. */
    draftOf(record: T): Draft;
    /** Sends only the changed fields, or else the whole of `seen` with them. Sends the etag or revision of `seen`. */
    save(changes: Changes<T, Draft>): unknown;
    command(changes: Changes<T, Draft>): string;
    /** True if `save` also creates the record, so that Overwrite can undo a deletion. */
    creates?: boolean;
    /** True if saving has an effect even without a change. */
    savesUnchanged?: boolean;
    children(form: Form<T, Draft>): ReactNode;
}

/** A form that starts from the stored record. Without a change, it writes nothing. */
export function Edit<T, Draft extends object>(props: EditProps<T, Draft>) {
    const {
        record,
        identity,
        read,
        draftOf,
        save,
        command,
        creates,
        savesUnchanged,
        onOpen,
        children,
        labels,
        ...look
    } = props;
    const guard = useGuard(record, labels);
    const seen = guard.seen as T;
    const [edits, setEdits] = useState<Partial<Draft>>({});
    useEffect(() => guard.open(), [identity]);
    const first = draftOf(seen);
    const keysThatDiffer = (draft: Partial<Draft>, from: Draft) =>
        (Object.keys(draft) as (keyof Draft & string)[]).filter((key) => !isEqual(draft[key], from[key]));
    const changesOf = (base: T | undefined): Changes<T, Draft> => {
        const own = Object.fromEntries(keysThatDiffer(edits, first).map((key) => [key, edits[key]]));
        const stored = draftOf(base as T);
        const draft = { ...(base === undefined ? first : stored), ...own };
        return { seen: base as T, draft, changed: keysThatDiffer(draft, stored) };
    };
    const changes = changesOf(seen);
    const bind: Form<T, Draft>["bind"] = (key) => ({
        value: changes.draft[key],
        onChange: (value) => setEdits((edits) => ({ ...edits, [key]: value })),
    });
    const write = (base: T | undefined) => {
        const changes = changesOf(base);
        return (base === undefined || savesUnchanged || changes.changed.length > 0) && save(changes);
    };
    // The record has the person's changes already if only the answer to an earlier attempt was lost.
    const isSaved = (now: T | undefined) =>
        now !== undefined && seen !== undefined && changes.changed.length > 0 && changesOf(now).changed.length === 0;
    const { conflict } = guard;
    const mayOverwrite = conflict && (conflict.now !== undefined || creates);
    return (
        <Action
            submit="Save"
            {...look}
            writes={record === undefined ? undefined : "edit"}
            onOpen={() => {
                guard.open();
                setEdits({});
                onOpen?.();
            }}
            command={() => command(changes)}
            run={() => (read ? guard.write(() => read(changes.draft), write, isSaved) : write(seen))}
            notice={guard.notice(mayOverwrite && "Overwrite", "Only the fields that you edited are replaced.")}
        >
            {children({ ...changes, bind, conflict: mayOverwrite ? changesOf(conflict.now) : undefined })}
        </Action>
    );
}

/** Remembers the record that a dialog has opened with, and shows the conflict if the server refuses its etag. */
function useGuard<T>(record: T | undefined, labels?: FieldLabels) {
    const [seen, setSeen] = useState(record);
    const [conflict, setConflict] = useState<{ now: T | undefined }>();
    const state = useRef({
        record,
        opened: Promise.resolve(record) as Promise<T | undefined>,
        accepted: undefined as typeof conflict,
    }).current;
    state.record = record;

    const open = (read?: Read<T>) => {
        const opened = read?.() ?? settling?.then(() => state.record) ?? Promise.resolve(record);
        state.opened = opened;
        setSeen(record);
        setConflict(undefined);
        // `write` reads again after a failure.
        opened.then((found) => state.opened === opened && setSeen(found)).catch(() => {});
    };
    const write = async (read: Read<T>, run: (base: T | undefined) => unknown, isSaved?: (now?: T) => boolean) => {
        const { accepted } = state;
        const base = accepted ? accepted.now : await state.opened.catch(read);
        // A request with an empty etag would have no condition.
        if (lacksEtag(base)) throw new Error("nothing was done, because this needs all nodes to be upgraded first");
        try {
            await run(base);
        } catch (error) {
            if (!hasCode(error, "ABORTED", "NOT_FOUND")) throw error;
            const now = await read().catch((failure: unknown) => (hasCode(failure, "NOT_FOUND") ? undefined : base));
            if (!hasChanged(base, now)) throw error;
            if (isSaved?.(now)) return;
            setConflict({ now });
            const fate = now === undefined ? "was deleted" : base === undefined ? "was created" : "has changed";
            throw new Error(`nothing was done, because this ${fate} since you last saw it`, { cause: error });
        }
    };
    // This is no submit button, so that Enter in a field never overwrites.
    const accept = (event: MouseEvent<HTMLButtonElement>) => {
        if (isSecondClick(event)) return;
        state.accepted = conflict;
        event.currentTarget.form?.requestSubmit();
        state.accepted = undefined;
    };
    const notice = (verb: string | false | undefined, hint?: string) =>
        conflict && (
            <div className="stack" role="group" aria-label="Conflict">
                <Section title={conflict.now === undefined ? "It no longer exists" : "Changed meanwhile"}>
                    {conflict.now !== undefined && <Facts facts={differences(seen, conflict.now, labels)} />}
                </Section>
                {verb && (
                    <div className="inline wrap">
                        <Button variant="danger" onClick={accept}>
                            {verb}
                        </Button>
                        <span className="muted small">{hint}</span>
                    </div>
                )}
            </div>
        );
    return { seen, conflict, open, write, notice };
}

function hasCode(error: unknown, ...codes: string[]): boolean {
    return error instanceof ConclaveError && codes.includes(error.code);
}
