// One backup: its rooms, and the ways to restore from it.

import type { Backup, BackupRoom, ListBackupsResponse } from "conclave-client/api";
import { ArchiveRestore, ShieldCheck } from "lucide-react";
import { useState } from "react";

import {
    cli,
    curl,
    formatBytes,
    formatDateTime,
    formatNumber,
    raw,
    shortName,
    useDebounced,
    usePages,
    useParam,
} from "../../data";
import { Action, Card, Code, type Column, ErrorNote, Facts, Filter, Panel, Table, TextField } from "../../ui";
import { Instructions } from "./Guide";

/** Leaves space for "-restored" in the 63 characters of a name. */
const MAX_STEM = 54;

export function BackupPanel({
    backup,
    settings,
    onClose,
}: {
    backup: Backup;
    settings: ListBackupsResponse;
    onClose(): void;
}) {
    const { name, problem } = backup;
    const [filter, setFilter] = useParam("q");
    const rooms = usePages(
        "listBackupRooms",
        { parent: name, nameContains: useDebounced(filter) },
        (page) => page.rooms,
        { keep: true, enabled: Boolean(backup.time) },
    );
    if (!backup.time)
        return (
            <Panel title={shortName(name)} onClose={onClose}>
                <ErrorNote error={problem} />
            </Panel>
        );
    const columns: Column<BackupRoom>[] = [
        {
            title: "Room",
            cell: ({ project, room }) => (
                <span>
                    <span className="muted">{project}/</span>
                    {room}
                </span>
            ),
        },
        {
            title: "Revision",
            width: 70,
            align: "right",
            className: "muted",
            cell: ({ revision }) => formatNumber(revision),
        },
        { title: "", width: 80, align: "right", cell: (saved) => <RestoreRoom parent={name} saved={saved} /> },
    ];
    const footer = (
        <>
            <Action
                label="Verify…"
                icon={ShieldCheck}
                scope="operator"
                command={curl("POST", `/v1/${name}:verify`)}
                run={() => raw.verifyBackup({ name })}
            >
                <p>The gateway reads all {formatBytes(backup.sizeBytes)}, and checks every checksum.</p>
            </Action>
            <Instructions label="Restore the cluster…" title="Restore the cluster" icon={ArchiveRestore}>
                <p>
                    A restore makes a new cluster, and leaves this one as it is. Run it on the first new host, with an
                    empty data folder and the cluster token of the backup’s time.
                </p>
                <Code
                    code={cli(
                        "backup",
                        "restore",
                        "--repository",
                        settings.repository,
                        settings.encrypted && ["--key-file", "backup-key"],
                        "--backup",
                        shortName(name),
                        "--data",
                        "new-1",
                        "--listen",
                        "127.0.0.1:7200",
                    )}
                />
                <p>
                    Use that host’s own folder and address, and add <code>--object-store</code> if files are kept in
                    one. Then start the host, and let others join it.
                </p>
                <p>
                    <b>
                        The new cluster lacks everything since {formatDateTime(backup.time)}, and credentials revoked
                        since then work again.
                    </b>{" "}
                    Webhooks, mail and services wait for <code>conclave backup allow-effects</code>.
                </p>
            </Instructions>
        </>
    );
    return (
        <Panel title={formatDateTime(backup.time)} onClose={onClose} footer={footer}>
            <ErrorNote error={problem} />
            <Facts
                facts={{ Id: <span className="mono">{shortName(name)}</span>, Size: formatBytes(backup.sizeBytes) }}
            />
            <Card fill title="Rooms" actions={<Filter label="Find a room" value={filter} onChange={setFilter} />}>
                <Table
                    label="Rooms of the backup"
                    read={rooms}
                    rows={rooms.rows}
                    keyOf={({ project, room }) => `${project}/${room}`}
                    columns={columns}
                    empty="No room matches."
                />
            </Card>
        </Panel>
    );
}

function RestoreRoom({ parent, saved: { project, room } }: { parent: string; saved: BackupRoom }) {
    const [newRoom, setNewRoom] = useState(`${room.slice(0, MAX_STEM)}-restored`);
    return (
        <Action
            small
            label="Restore…"
            title={`Restore ${room}`}
            scope="operator"
            command={curl("POST", `/v1/${parent}:restoreRoom`, { project, room, new_room: newRoom })}
            run={() => raw.restoreRoom({ parent, project, room, newRoom })}
        >
            <p>
                The room comes back in the project {project}, and nothing is overwritten. It has no room keys, and its
                schedules and services are paused. A worker must be running.
            </p>
            <TextField
                label="New room"
                required
                value={newRoom}
                onChange={setNewRoom}
                hint="You can use the old name if that room is gone."
            />
        </Action>
    );
}
