// One entry of the trash.

import { type TrashEntry, TrashKind } from "conclave-client/api";
import { ArchiveRestore, Flame } from "lucide-react";
import { useState } from "react";

import { formatBytes, formatDateTime, paths, raw, setParams, shortName } from "../../data";
import { Action, Facts, Link, Panel, TextField } from "../../ui";
import { Annotations } from "../records/Records";
import { WithoutSecrets } from "../settings/Copies";
import { KINDS, commandOf, nameOf, purge, restore, scopeOf } from "./calls";

export function EntryPanel({ entry, onClose }: { entry: TrashEntry; onClose(): void }) {
    const name = nameOf(entry);
    const room = shortName(entry.room);
    const isRoom = entry.kind === TrashKind.ROOM;
    const ownName = entry.path || room;
    const [typed, setTyped] = useState(ownName);
    const newName = typed === ownName ? "" : typed;
    const isCopy = isRoom && newName !== "";
    const [withoutSecrets, setWithoutSecrets] = useState(false);
    const copy = async () => {
        const request = { parent: `rooms/${newName}`, source: entry.room, sourceTrashId: entry.id, withoutSecrets };
        setParams({ fork: (await raw.createRoomImport(request)).roomImport?.name, entry: "" });
    };
    const footer = (
        <>
            <span className="grow">
                <Action
                    label="Purge…"
                    icon={Flame}
                    scope={["purge", scopeOf(entry)]}
                    confirmName={isRoom ? name : undefined}
                    done="Purged"
                    loses={`This erases ${name}${isRoom ? ", with all its content," : ""} for good.`}
                    command={commandOf("purge", [entry], "--yes")}
                    run={() => purge([entry]).then(onClose)}
                />
            </span>
            <Action
                label="Bring back…"
                submit={isCopy ? "Copy" : undefined}
                variant="primary"
                icon={ArchiveRestore}
                scope={scopeOf(entry)}
                done={isCopy ? undefined : `${newName || name} is back`}
                onOpen={() => setTyped(ownName)}
                command={commandOf(
                    "restore",
                    [entry],
                    newName !== "" && `--to=${newName}`,
                    isCopy && withoutSecrets && "--without-secrets",
                )}
                run={() => (isCopy ? copy() : restore([entry], newName).then(onClose))}
            >
                <TextField
                    mono
                    required
                    label="Bring back as"
                    value={typed}
                    onChange={setTyped}
                    hint={
                        isRoom
                            ? "Its schedules, webhooks, routes, mailboxes and services come back paused. Another name makes a copy without them, and leaves the room in the trash."
                            : "Nothing is replaced. If the name is taken, give another."
                    }
                />
                {isCopy && <WithoutSecrets value={withoutSecrets} onChange={setWithoutSecrets} />}
            </Action>
        </>
    );
    return (
        <Panel title={isRoom ? name : name.split("/").at(-1)} footer={footer} onClose={onClose}>
            <Facts
                facts={{
                    Kind: KINDS.get(entry.kind)?.label,
                    Name: ownName,
                    Room: !isRoom && <Link to={paths.room(room)}>{room}</Link>,
                    Branch: entry.branch,
                    Size: formatBytes(entry.sizeBytes),
                    Deleted: `${formatDateTime(entry.deleteTime)} by ${entry.deleter}`,
                    "Kept until": formatDateTime(entry.expireTime),
                    Id: <code>{entry.id}</code>,
                }}
            />
            <Annotations annotations={entry.annotations} />
            <p className="muted">It goes earlier if the project’s trash grows too large, or a disk fills.</p>
        </Panel>
    );
}
