// The action that moves something to the trash, and the notice that undoes it.

import { TrashKind } from "conclave-client/api";
import { Trash2 } from "lucide-react";
import { useState } from "react";

import { can, formatDuration, onlyRoom, project, toMs, useCall, useRoom } from "../../data";
import { Action, type ActionProps, Checkbox, toast, useWrite } from "../../ui";
import { type Entry, nameOf, restore, scopeOf } from "./calls";

interface DeleteProps extends Pick<ActionProps, "label" | "small" | "disabled" | "confirmName" | "onOpen"> {
    kind: TrashKind;
    /** Empty for the room itself. */
    path?: string;
    /** Follows the name in a sentence, such as "with all its versions". */
    content?: string;
    command(flag: string | false): string;
    remove(purge: boolean): Promise<{ trashId: string }>;
    onDeleted(): void;
    onUndone?: () => void;
}

export function Delete({ kind, path = "", content, command, remove, onDeleted, onUndone, ...action }: DeleteProps) {
    const target = { room: useRoom().parent, kind, path };
    const [purge, setPurge] = useState(false);
    const name = nameOf(target);
    // A credential for one room ends with it.
    const mayUndo = kind !== TrashKind.ROOM || !onlyRoom();
    const run = async () => {
        const { trashId: id } = await remove(purge);
        onDeleted();
        const undo = id && mayUndo && <Undo entry={{ ...target, id }} onDone={onUndone} />;
        toast(id ? `${name} is in the trash` : `${name} was deleted for good`, "good", undo);
    };
    const onOpen = () => {
        setPurge(false);
        action.onOpen?.();
    };
    return (
        <Action
            {...action}
            icon={Trash2}
            scope={scopeOf(target)}
            loses={<Fate what={content ? `${name}, ${content},` : name} purge={purge} mayUndo={mayUndo} />}
            command={command(purge && "--purge")}
            onOpen={onOpen}
            run={run}
        >
            {can("purge") && (
                <Checkbox label="Skip the trash" hint="erases it at once" value={purge} onChange={setPurge} />
            )}
        </Action>
    );
}

function Fate({ what, purge, mayUndo }: { what: string; purge: boolean; mayUndo: boolean }) {
    const read = useCall("getProject", { name: `projects/${project}` }, { enabled: can("project") });
    const period = read.data?.project?.settings?.trashPeriod;
    if (purge) return `${what} is lost for good.`;
    if (period && !toMs(period)) return `${what} is lost for good, because this project keeps no trash.`;
    const rule = period
        ? `It can be brought back for up to ${formatDuration(period)}.`
        : "It can be brought back from there, unless the project has turned its trash off.";
    return `${what} moves to the trash. ${rule}${mayUndo ? "" : " That needs a credential for more than this room."}`;
}

function Undo({ entry, onDone }: { entry: Entry; onDone?: () => void }) {
    const write = useWrite();
    const undo = () => {
        // This removes the button, so it acts once.
        toast(`Bringing back ${nameOf(entry)}…`);
        void write.run(() => restore([entry]).then(onDone), `${nameOf(entry)} is back`);
    };
    return (
        <button type="button" onClick={({ detail }) => detail > 1 || undo()}>
            Undo
        </button>
    );
}
