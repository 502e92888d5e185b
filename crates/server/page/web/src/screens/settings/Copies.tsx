// Exports and forks a room.

import { pages } from "conclave-client";
import { RoomImport_State as State } from "conclave-client/api";
import { Download, GitFork } from "lucide-react";
import { useEffect, useRef, useState } from "react";

import { can, cli, download, formatBytes, paths, raw, useCall, useParam, useRoom } from "../../data";
import { Action, Button, Checkbox, Dialog, ErrorNote, TextField } from "../../ui";

const PROGRESS_MS = 500;

/** Without this choice, a copy that would lack the room's secrets is refused. */
export function WithoutSecrets(props: { value: boolean; onChange(value: boolean): void }) {
    return <Checkbox label="Leave out the secrets" {...props} />;
}

export function Export() {
    const { room, parent } = useRoom();
    const [choice, setChoice] = useState<"--secrets" | "--without-secrets" | false>(false);
    const [secrets, withoutSecrets] = [choice === "--secrets", choice === "--without-secrets"];
    const [size, setSize] = useState(0);
    const progress = useRef<HTMLDivElement>(null);
    const run = async () => {
        const shown = progress.current;
        // The browser can keep a large blob on disk.
        let archive = new Blob();
        for await (const { data } of pages(raw.exportRoom, { name: parent, secrets, withoutSecrets })) {
            // Closing the dialog cancels the export.
            if (!shown?.isConnected) return;
            archive = new Blob([archive, data as BlobPart]);
            setSize(archive.size);
        }
        download(`${room}.room`, archive);
    };
    return (
        <Action
            label="Export"
            icon={Download}
            scope="admin"
            isCancellable
            onOpen={() => setSize(0)}
            run={run}
            command={cli("rooms", "export", room, `${room}.room`, choice)}
        >
            <div ref={progress} role="status">
                {size
                    ? `${formatBytes(size)} received…`
                    : "Downloads one snapshot of the room, which “conclave rooms import” reads."}
            </div>
            <Checkbox
                label="Include the secrets"
                disabled={!can("secrets.read=*")}
                hint={can("secrets.read=*") ? "unencrypted" : "needs the scope secrets"}
                value={secrets}
                onChange={(isTicked) => setChoice(isTicked && "--secrets")}
            />
            <WithoutSecrets
                value={withoutSecrets}
                onChange={(isTicked) => setChoice(isTicked && "--without-secrets")}
            />
        </Action>
    );
}

export function Fork() {
    const { room, parent } = useRoom();
    const [name, setName] = useState(`${room}-fork`);
    const [, setRunning] = useParam("fork");
    const [withoutSecrets, setWithoutSecrets] = useState(false);
    const request = { parent: `rooms/${name}`, source: parent, withoutSecrets };
    const start = async () => setRunning((await raw.createRoomImport(request)).roomImport?.name);
    return (
        <>
            <Action
                label="Fork"
                icon={GitFork}
                scope="admin"
                run={start}
                command={cli("rooms", "fork", room, name, withoutSecrets && "--without-secrets")}
            >
                <TextField
                    label="Name of the new room"
                    required
                    hint="The new room is a copy of this room as it is now."
                    value={name}
                    onChange={setName}
                />
                <WithoutSecrets value={withoutSecrets} onChange={setWithoutSecrets} />
            </Action>
            <ForkProgress />
        </>
    );
}

export function ForkProgress() {
    const [running, setRunning] = useParam("fork");
    return running && <Progress name={running} onClose={() => setRunning("")} />;
}

function Progress({ name, onClose }: { name: string; onClose(): void }) {
    const [hasEnded, setEnded] = useState(false);
    const read = useCall("getRoomImport", { name }, hasEnded ? {} : { everyMs: PROGRESS_MS });
    const { state = State.RUNNING, sizeBytes = 0n, error, warnings } = read.data?.roomImport ?? {};
    useEffect(() => setEnded(state !== State.RUNNING || Boolean(read.error)), [state, read.error]);
    const room = name.split("/")[1] ?? "";
    const footer = state === State.DONE && (
        <>
            <span className="grow" />
            <Button variant="primary" to={paths.room(room)}>
                Open {room}
            </Button>
        </>
    );
    return (
        <Dialog title={`Fork ${room}`} onClose={onClose} footer={footer}>
            <div role="status">
                {formatBytes(sizeBytes)} copied.{" "}
                {state === State.DONE ? "The fork is ready." : !hasEnded && "A worker goes on if you close this."}
            </div>
            {[read.error, error, ...(warnings ?? [])].map((problem, index) => (
                <ErrorNote key={index} error={problem} />
            ))}
        </Dialog>
    );
}
