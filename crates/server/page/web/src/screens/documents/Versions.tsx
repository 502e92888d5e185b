// The versions of a document, and their differences from its present content.

import { ConditionFailed } from "conclave-client";
import type { DocumentVersion } from "conclave-client/api";
import { Bookmark, Clock, Plus, RotateCcw, Trash2 } from "lucide-react";
import { useState } from "react";

import { cli, operands, raw, usePages, useParam, useRoom } from "../../data";
import { Action, Ago, Card, type Column, Dialog, Diff, Icon, Loaded, Table, TextField } from "../../ui";
import { useSnapshot } from "./Content";

const COLUMNS: Column<DocumentVersion>[] = [
    {
        title: "Version",
        cell: ({ label, automatic, author, version }) => (
            <span className="inline">
                <Icon icon={automatic ? Clock : Bookmark} />
                <span className="clip">
                    {label || (automatic ? "Automatic" : `Version ${version}`)}{" "}
                    <span className="muted small">{author}</span>
                </span>
            </span>
        ),
    },
    {
        title: "Saved",
        width: 70,
        align: "right",
        className: "muted small",
        cell: (row) => <Ago time={row.createTime} />,
    },
];

export function Versions({ path }: { path: string }) {
    const { room, parent } = useRoom();
    const name = `${parent}/documents/${path}`;
    const [version, setVersion] = useParam("version");
    const [label, setLabel] = useState("");
    // A new version causes no event.
    const versions = usePages("listDocumentVersions", { parent: name }, (page) => page.versions, {
        live: ["documents"],
        everyMs: 3000,
    });
    const save = (
        <Action
            small
            label="Save version"
            icon={Plus}
            scope={`sync=${path}`}
            onOpen={() => setLabel("")}
            command={cli("room", "documents", "save", operands(room, path, label))}
            run={() => raw.createDocumentVersion({ name, label })}
        >
            <TextField label="Label" value={label} onChange={setLabel} />
        </Action>
    );
    return (
        <Card fill title="Versions" actions={save}>
            <Table
                headless
                label="Versions"
                read={versions}
                rows={versions.rows}
                keyOf={(row) => String(row.version)}
                columns={COLUMNS}
                selected={version}
                onOpen={(row) => setVersion(String(row.version))}
                empty="No versions yet."
            />
            {/^\d{1,19}$/.test(version) && (
                <Comparison
                    path={path}
                    label={versions.rows.find((row) => String(row.version) === version)?.label}
                    version={BigInt(version)}
                    onClose={() => setVersion("")}
                />
            )}
        </Card>
    );
}

function Comparison({
    path,
    label,
    version,
    onClose,
}: {
    path: string;
    label?: string;
    version: bigint;
    onClose(): void;
}) {
    const { room, parent } = useRoom();
    const name = `${parent}/documents/${path}`;
    const old = useSnapshot(name, version);
    const present = useSnapshot(name);
    const shared = (verb: string) => ({
        scope: `sync=${path}`,
        command: cli("room", "documents", verb, operands(room, path, version)),
    });
    // The comparison shows what the restore undoes, and follows each edit.
    const ifRevision = present.data?.revision;
    const restore = async () => {
        await raw.restoreDocument({ name, ifRevision, target: { case: "version", value: version } }).catch((cause) => {
            if (!(cause instanceof ConditionFailed)) throw cause;
            throw new Error("nothing was done, because the document has changed meanwhile", { cause });
        });
        onClose();
    };
    const footer = (
        <>
            <Action
                label="Delete version…"
                icon={Trash2}
                {...shared("delete-version")}
                loses="This version can no longer be read or restored."
                run={() => raw.deleteDocumentVersion({ name, version }).then(onClose)}
            />
            <Action
                direct="labelled"
                variant="primary"
                label="Restore"
                icon={RotateCcw}
                {...shared("restore")}
                done="Restored"
                disabled={!ifRevision}
                run={restore}
            />
        </>
    );
    return (
        <Dialog
            wide
            title={`Changes since ${label ? `“${label}”` : `version ${version}`}`}
            footer={footer}
            onClose={onClose}
        >
            <Loaded read={old}>
                {(before) => (
                    <Loaded read={present}>
                        {(after) => <Diff before={before.text ?? before.json} after={after.text ?? after.json} />}
                    </Loaded>
                )}
            </Loaded>
            <p className="muted">Restoring undoes these changes. It first saves the present content as a version.</p>
        </Dialog>
    );
}
