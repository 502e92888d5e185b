// A room's files, one folder at a time.

import type { File as StoredFile, ListFilesResponse } from "conclave-client/api";
import { CornerLeftUp, File as FileIcon, Folder } from "lucide-react";

import { caller, can, cli, formatBytes, operands, piped, setParams, usePages, useParam, useRoom } from "../../data";
import { Ago, Button, Card, type Column, Empty, Filter, Icon, Split, Table } from "../../ui";
import { FilePanel } from "./FilePanel";
import { FolderMenu } from "./Folder";
import { Upload } from "./Upload";
import "./files.css";

interface Listed {
    path: string;
    /** Absent for a folder. */
    file?: StoredFile;
}

const folderOf = (path: string) => path.slice(0, path.lastIndexOf("/") + 1);
const rowsOf = ({ folders, files }: ListFilesResponse): Listed[] => [
    ...folders.map((path) => ({ path })),
    ...files.map((file) => ({ path: file.path, file })),
];
const COLUMNS: Column<Listed>[] = [
    {
        title: "Name",
        width: "2fr",
        cell: ({ path, file }) => (
            <span className="inline">
                <Icon icon={file ? FileIcon : Folder} tone={file ? "neutral" : "warn"} />
                <span className="clip">{path.slice(folderOf(path.slice(0, -1)).length)}</span>
            </span>
        ),
    },
    { title: "Writer", wideOnly: true, cell: ({ file }) => file?.writer },
    { title: "Size", width: 80, align: "right", cell: ({ file }) => file && formatBytes(file.sizeBytes) },
    {
        title: "Changed",
        width: 100,
        align: "right",
        className: "muted",
        wideOnly: true,
        cell: ({ file }) => file && <Ago time={file.updateTime} />,
    },
];

export default function Files() {
    const { room, parent } = useRoom();
    const [path, setPath] = useParam("path", firstFolder());
    const [filter, setFilter] = useParam("q");
    const folder = folderOf(path);
    const listed = usePages("listFiles", { parent, prefix: folder + filter, delimiter: "/", pageSize: 500 }, rowsOf, {
        live: ["files"],
        keep: true,
    });
    const open = (row: Listed) => (row.file ? setPath(row.path) : setParams({ path: row.path, q: "" }));
    const actions = (
        <>
            {folder && (
                <Button
                    icon={CornerLeftUp}
                    label="Parent folder"
                    onClick={() => open({ path: folderOf(folder.slice(0, -1)) })}
                />
            )}
            <Filter label="Start of a name" value={filter} onChange={setFilter} />
            {folder && (
                <FolderMenu key={folder} folder={folder} onGone={() => open({ path: folderOf(folder.slice(0, -1)) })} />
            )}
            <Upload folder={folder} />
        </>
    );
    const code = piped("Hello", cli("room", "files", "put", operands(room, "-", `${folder}hello.txt`)));
    const empty = filter ? (
        "No file matches."
    ) : (
        <Empty icon={Folder} title="No files yet" code={code}>
            A room stores files of any size.
        </Empty>
    );
    return (
        <Split
            sideWidth="420px"
            side={path !== folder && <FilePanel key={path} path={path} onClose={() => setPath(folder)} />}
        >
            <Card fill title="Files" note={folder} actions={actions}>
                <Table
                    label="Files"
                    unfolds
                    read={listed}
                    rows={listed.rows}
                    keyOf={(row) => row.path}
                    columns={COLUMNS}
                    selected={path}
                    onOpen={open}
                    empty={empty}
                />
            </Card>
        </Split>
    );
}

/** A token for one folder starts there. */
function firstFolder(): string {
    if (can("files.read=*")) return "";
    return caller.scopes.map((scope) => /^files(?:\.read)?=(.*\/)\*$/s.exec(scope)?.[1]).find(Boolean) ?? "";
}
