// An open document, with its editors and the state of this window's edits.

import { DocumentNotFound } from "conclave-client";
import { TrashKind } from "conclave-client/api";
import { CloudUpload, Lock, Pencil } from "lucide-react";
import { useEffect, useMemo, useState } from "react";

import {
    can,
    cli,
    displayName,
    formatNumber,
    operands,
    raw,
    setParams,
    useParam,
    useRoom,
    useRoomEvents,
} from "../../data";
import {
    Card,
    Change,
    CopyButton,
    Failure,
    Icon,
    Loading,
    Menu,
    Segmented,
    TextField,
    Who,
    describeError,
    useObstacle,
} from "../../ui";
import { useStore } from "../../data/store";
import { Delete } from "../trash/Delete";
import { Content } from "./Content";
import { Draft, type DraftStatus, textRoots } from "./draft";
import { Editor, useEditors } from "./Editor";

const NAME_KEY = "conclave.name";
const MAX_SHOWN_EDITORS = 4;

/** A renaming keeps the draft, and with it the editor and its cursor. */
export function LiveDocument({ path }: { path: string }) {
    const draft = useDraft(path);
    return <OpenDocument key={draft.doc.guid} draft={draft} path={path} />;
}

function OpenDocument({ draft, path }: { draft: Draft; path: string }) {
    const { parent } = useRoom();
    const status = useStore(draft.status);
    const { shared, error } = status;
    const [ownName, setOwnName] = useState(sessionStorage.getItem(NAME_KEY) ?? "");
    useEffect(() => sessionStorage.setItem(NAME_KEY, ownName), [ownName]);
    const editors = useEditors(shared?.awareness, ownName.trim() || displayName());
    const obstacle = useObstacle(`sync=${path}`);
    const views = useViews(draft);
    const [chosen, choose] = useState("text");
    const view = views.includes(chosen) ? chosen : views[0]!;
    if (!shared)
        return (
            <Card fill title={path}>
                {error ? <Failure error={error} /> : <Loading />}
            </Card>
        );

    const actions = (
        <>
            <span className="inline wrap" role="group" aria-label="Editors">
                {editors.slice(0, MAX_SHOWN_EDITORS).map((name, index) => (
                    <Who key={index} name={name} role="user" />
                ))}
                {editors.length > MAX_SHOWN_EDITORS && `and ${editors.length - MAX_SHOWN_EDITORS} more`}
            </span>
            {views.length > 1 && (
                <Segmented
                    label="View"
                    options={views.map((id) => ({ id, label: id || "Tree" }))}
                    value={view}
                    onChange={choose}
                />
            )}
            <DocumentMenu path={path} />
        </>
    );
    const footer = view && (
        <>
            <span
                className="inline grow muted"
                role="status"
                aria-label="Saving"
                aria-live={error ? "assertive" : "off"}
            >
                {obstacle ? (
                    <>
                        <Lock />
                        Read-only. {obstacle}
                    </>
                ) : (
                    <Saving {...status} />
                )}
            </span>
            {Boolean(error) && (
                <CopyButton small text={() => draft.doc.getText(view).toString()}>
                    Copy text
                </CopyButton>
            )}
            <TextField
                bare
                label="Name at your cursor"
                placeholder="Name at your cursor"
                value={ownName}
                onChange={setOwnName}
            />
        </>
    );
    return (
        <Card fill title={path} actions={actions} footer={footer}>
            {view ? (
                <Editor
                    draft={draft}
                    root={view}
                    awareness={shared.awareness}
                    readOnly={Boolean(obstacle) || error instanceof DocumentNotFound}
                />
            ) : (
                <Content name={`${parent}/documents/${path}`} />
            )}
        </Card>
    );
}

function useDraft(path: string): Draft {
    const { room, session } = useRoom();
    const mayWrite = can(`sync=${path}`);
    // A copy that joins a new session is pushed, which a reader may not do.
    const draft = useMemo(() => Draft.at(room, path, mayWrite), [path, mayWrite || session]);
    const create = useParam("create")[0] !== "" && mayWrite;
    useEffect(() => draft.show(), [draft]);
    useEffect(() => session && draft.connect(session, create), [session, draft]);
    useRoomEvents((events) => {
        // Without this scope, the events include old renamings.
        if (!can("rooms.read") && (draft.status.value.shared?.path ?? path) === path) return;
        for (const { kind } of events) {
            if (kind.case !== "documentChange" || kind.value.document !== draft.path || !kind.value.newDocument)
                continue;
            draft.follow(kind.value.newDocument);
            setParams({ path: draft.path }, { replace: true });
        }
    });
    return draft;
}

/** Returns the names of the texts, and an empty name for the tree if the document has other content. */
function useViews({ doc }: Draft): string[] {
    const [rootCount, setRootCount] = useState(0);
    useEffect(() => {
        const count = doc.on("update", () =>
            setRootCount([...doc.share.values()].filter((type) => type._start || type._map.size).length),
        );
        return () => doc.off("update", count);
    }, [doc]);
    return useMemo(() => {
        const texts = textRoots(doc);
        return texts.length < doc.share.size ? [...texts, ""] : texts;
    }, [doc, rootCount]);
}

function Saving({ error, hasUnsaved, revision }: DraftStatus) {
    if (error instanceof DocumentNotFound)
        return (
            <>
                <Icon tone="bad" />
                This document was deleted.{hasUnsaved && " Your last edits were not saved."}
            </>
        );
    if (error)
        return (
            <>
                <Icon tone="bad" />
                Not saved: {describeError(error)}
            </>
        );
    if (hasUnsaved)
        return (
            <>
                <CloudUpload />
                Saving…
            </>
        );
    return (
        <>
            <Icon tone="good" />
            {revision ? `Saved at revision ${formatNumber(revision)}` : "Up to date"}
        </>
    );
}

function DocumentMenu({ path }: { path: string }) {
    const { room, parent } = useRoom();
    const [newPath, setNewPath] = useState(path);
    const name = `${parent}/documents/${path}`;
    // The document is the first of those that begin with its path.
    const read = async () => {
        const [first] = (await raw.listDocuments({ parent, prefix: path, pageSize: 1 })).documents;
        return first?.name === name ? first : undefined;
    };
    return (
        <Menu small variant="quiet" label="Document actions">
            <Change
                label="Rename…"
                icon={Pencil}
                scope={`sync=${path}`}
                command={cli("room", "documents", "rename", operands(room, path, newPath))}
                onOpen={() => setNewPath(path)}
                read={read}
                run={({ etag }) => raw.renameDocument({ name, etag, newName: `${parent}/documents/${newPath}` })}
            >
                <TextField required label="New path" value={newPath} onChange={setNewPath} />
            </Change>
            <Delete
                label="Delete…"
                kind={TrashKind.DOCUMENT}
                path={path}
                content="with all its versions"
                command={(flag) => cli("room", "documents", "delete", flag, operands(room, path))}
                read={read}
                remove={(purge, { revision }) => raw.deleteDocument({ name, ifRevision: revision, purge })}
                onDeleted={() => setParams({ path: "", create: "" })}
            />
        </Menu>
    );
}
