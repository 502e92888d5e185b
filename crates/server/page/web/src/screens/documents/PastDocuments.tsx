// A room's documents at an earlier revision, under the paths that they had then.

import { DocumentNotFound, pages } from "conclave-client";
import { DocumentChange_Kind as Kind, Topic } from "conclave-client/api";
import { FileText } from "lucide-react";
import type { ReactNode } from "react";

import { paths, raw, shortName, useParam, useRead, useRoom } from "../../data";
import { Button, Card, type Column, Empty, Filter, Loaded, Split, Table } from "../../ui";
import { Named } from "../records/Records";
import { Content, useSnapshot } from "./Content";

interface PastDocument {
    path: string;
    /** The path under which the room has it now; absent if it was deleted. */
    present?: string;
}

const COLUMNS: Column<PastDocument>[] = [
    { title: "Path", width: "1.4fr", cell: ({ path }) => <Named icon={FileText} name={path} /> },
    {
        title: "Since then",
        className: "muted",
        cell: ({ path, present }) => (present === undefined ? "deleted" : present !== path && `now ${present}`),
    },
];

export function PastDocuments({ at }: { at: bigint }): ReactNode {
    const { parent } = useRoom();
    const [path, setPath] = useParam("path");
    const [filter, setFilter] = useParam("q");
    const read = useRead(["pastDocuments", parent, at], (signal) => listAt(parent, at, signal), {
        live: ["documents"],
    });
    const all = read.data ?? [];
    // The events of edits link to a document by its present path.
    const open = all.find((one) => one.path === path) ?? all.find((one) => one.present === path);
    const list = (
        <Card
            fill
            title="Documents"
            actions={!path && <Filter label="Start of a path" value={filter} onChange={setFilter} />}
        >
            <Table
                label="Documents"
                headless={path !== ""}
                read={read}
                rows={path ? all : all.filter((one) => one.path.startsWith(filter))}
                keyOf={(one) => one.path}
                columns={COLUMNS}
                selected={open?.path}
                onOpen={(one) => setPath(one.path)}
                empty={filter ? "No document matches." : "The room had no documents at this revision."}
            />
        </Card>
    );
    if (!path) return list;
    const absent = <Empty icon={FileText} title="This document did not exist at this revision" />;
    return (
        <Split sideWidth="340px" side={list}>
            <Card fill title={open?.path ?? path}>
                <Loaded read={read}>
                    {() =>
                        !open ? (
                            absent
                        ) : open.present ? (
                            <PastContent name={`${parent}/documents/${open.present}`} />
                        ) : (
                            <Deleted />
                        )
                    }
                </Loaded>
            </Card>
        </Split>
    );
}

/** A document that has the path of a deleted one is either that one, back from the trash, or a new one. */
function PastContent({ name }: { name: string }): ReactNode {
    return useSnapshot(name).error instanceof DocumentNotFound ? <Deleted /> : <Content name={name} />;
}

function Deleted(): ReactNode {
    const trash = <Button to={paths.room(useRoom().room, "trash")}>Open the trash</Button>;
    return (
        <Empty icon={FileText} title="This document was deleted since" actions={trash}>
            To read its past, bring it back from the trash.
        </Empty>
    );
}

/** Undoes on the present list each creation, renaming and deletion after `at`. */
async function listAt(parent: string, at: bigint, signal: AbortSignal): Promise<PastDocument[]> {
    const presentOf = new Map<string, string | undefined>();
    let maxRevision: bigint | undefined;
    for await (const page of pages(raw.listDocuments, { parent, pageSize: 1000 }, { signal })) {
        maxRevision ??= page.revision;
        for (const { name } of page.documents) presentOf.set(shortName(name), shortName(name));
    }
    const successors = new Map<string, string | undefined>();
    const request = { parent, topics: [Topic.DOCUMENTS], omitDocumentUpdates: true, afterRevision: at, maxRevision };
    for await (const { events } of pages(raw.listEvents, { ...request, pageSize: 1000 }, { signal })) {
        for (const change of events.flatMap(({ kind }) => (kind.case === "documentChange" ? kind.value : []))) {
            const { kind, document, newDocument } = change;
            if (kind === Kind.CREATED) successors.set(document, presentOf.get(document));
            else presentOf.set(document, kind === Kind.RENAMED ? presentOf.get(newDocument) : successors.get(document));
            presentOf.delete(kind === Kind.CREATED ? document : newDocument);
        }
    }
    return Array.from(presentOf, ([path, present]) => ({ path, present })).sort((a, b) => (a.path < b.path ? -1 : 1));
}
