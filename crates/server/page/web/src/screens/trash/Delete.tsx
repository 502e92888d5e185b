// The action that moves something to the trash, and the notice that undoes it.

import { TrashKind } from "conclave-client/api";
import { Trash2 } from "lucide-react";
import { useState } from "react";

import { can, formatDuration, onlyRoom, project, toMs, useCall, useRoom } from "../../data";
import { Change, type ChangeProps, Checkbox, isSecondClick, toast, useWrite } from "../../ui";
import { nameOf, restore, scopeOf } from "./calls";

interface DeleteProps<T> extends Pick<
    ChangeProps<T>,
    "label" | "small" | "disabled" | "confirmName" | "record" | "read"
> {
    kind: TrashKind;
    /** Empty for the room itself. */
    path?: string;
    /** Follows the name in a sentence, such as "with all its versions". */
    content?: string;
    command(flag: string | false): string;
    remove(purge: boolean, seen: T): Promise<{ trashId: string }>;
    onDeleted(): void;
    onUndone?: () => void;
}

export function Delete<T>({
    kind,
    path = "",
    content,
    command,
    remove,
    onDeleted,
    onUndone,
    ...action
}: DeleteProps<T>) {
    const target = { room: useRoom().parent, kind, path };
    const [purge, setPurge] = useState(false);
    const name = nameOf(target);
    // A credential for one room ends with it.
    const mayUndo = kind !== TrashKind.ROOM || !onlyRoom();
    const run = async (seen: T) => {
        const { trashId: id } = await remove(purge, seen);
        onDeleted();
        const undo = id && mayUndo && <Undo name={name} run={() => restore([{ ...target, id }]).then(onUndone)} />;
        toast(id ? `${name} is in the trash` : `${name} was deleted for good`, "good", undo);
    };
    return (
        <Change
            {...action}
            icon={Trash2}
            scope={scopeOf(target)}
            loses={<Fate what={content ? `${name}, ${content},` : name} purge={purge} mayUndo={mayUndo} />}
            command={command(purge && "--purge")}
            onOpen={() => setPurge(false)}
            run={run}
        >
            {can("purge") && (
                <Checkbox label="Skip the trash" hint="erases it at once" value={purge} onChange={setPurge} />
            )}
        </Change>
    );
}

export function Fate({ what, purge, mayUndo }: { what: string; purge: boolean; mayUndo: boolean }) {
    const read = useCall("getProject", { name: `projects/${project}` }, { enabled: can("project") });
    const period = read.data?.project?.settings?.trashPeriod;
    if (purge) return `${what} is lost for good.`;
    if (period && !toMs(period)) return `${what} is lost for good, because this project keeps no trash.`;
    const rule = period
        ? `It can be brought back for up to ${formatDuration(period)}.`
        : "It can be brought back from there, unless the project has turned its trash off.";
    return `${what} moves to the trash. ${rule}${mayUndo ? "" : " That needs a credential for more than this room."}`;
}

export function Undo({ name, run }: { name: string; run(): Promise<unknown> }) {
    const write = useWrite();
    const undo = () => {
        // This removes the button, so it acts once.
        toast(`Bringing back ${name}…`);
        void write.run(run, `${name} is back`);
    };
    return (
        <button type="button" onClick={(event) => isSecondClick(event) || undo()}>
            Undo
        </button>
    );
}
