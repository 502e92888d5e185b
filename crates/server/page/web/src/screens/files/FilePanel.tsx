// One file. Its preview is a raster image or plain text, so nothing in a file can run.

import { type File, TrashKind } from "conclave-client/api";
import { Download, Link2, Pencil } from "lucide-react";
import { useEffect, useState } from "react";

import {
    cli,
    formatBytes,
    formatDateTime,
    operands,
    raw,
    setParams,
    textOf,
    useCall,
    useRead,
    useRoom,
} from "../../data";
import {
    Action,
    Button,
    Change,
    Code,
    Facts,
    Loaded,
    Menu,
    Panel,
    Section,
    Select,
    TextField,
    ValueView,
    useWrite,
} from "../../ui";
import { Delete } from "../trash/Delete";

const MAX_IMAGE_BYTES = 16 << 20;
const MAX_TEXT_BYTES = 256 << 10;
const HOUR_MS = 3_600_000;
const LIFETIMES = [
    { id: "1", label: "1 hour" },
    { id: "24", label: "1 day" },
    { id: "168", label: "7 days" },
];

export function FilePanel({ path, onClose }: { path: string; onClose(): void }) {
    const { room, parent, session } = useRoom();
    const name = `${parent}/files/${path}`;
    const read = useCall("getFile", { name }, { live: ["files"] });
    const [newPath, setNewPath] = useState(path);
    const [hours, setHours] = useState("1");
    const [link, setLink] = useState("");
    const write = useWrite();
    const command = (verb: string[], ...more: string[]) => cli("room", "files", verb, operands(room, path, ...more));
    const save = async () => {
        const href = await session!.files.url(path, { download: true });
        Object.assign(document.createElement("a"), { href, download: "" }).click();
    };
    const stored = { record: read.data?.file, read: async () => (await raw.getFile({ name })).file };
    const asSeen = (file?: { etag: string }) => ({
        name,
        condition: file && { kind: { case: "etag" as const, value: file.etag } },
    });
    const footer = session && (
        <>
            <Menu label="File actions">
                <Change
                    label="Move…"
                    icon={Pencil}
                    scope={`files=${path}`}
                    command={command(["move"], newPath)}
                    {...stored}
                    run={(seen) => raw.moveFile({ ...asSeen(seen), newPath }).then(() => setParams({ path: newPath }))}
                >
                    <TextField mono required label="New path" value={newPath} onChange={setNewPath} />
                </Change>
                <Delete
                    label="Delete…"
                    kind={TrashKind.FILE}
                    path={path}
                    {...stored}
                    command={(flag) => command(flag ? ["delete", flag] : ["delete"])}
                    remove={(purge, seen) => raw.deleteFile({ ...asSeen(seen), purge })}
                    onDeleted={onClose}
                />
            </Menu>
            <Action
                label="Signed link"
                submit="Create link"
                icon={Link2}
                command={command(["url", `--ttl=${hours}h`])}
                run={() => session.files.url(path, { ttlMs: Number(hours) * HOUR_MS }).then(setLink)}
            >
                <Select
                    label="Valid for"
                    options={LIFETIMES}
                    value={hours}
                    onChange={setHours}
                    hint="The link reads this file without a credential. It ends early if your own credential does."
                />
            </Action>
            <Button icon={Download} onClick={() => write.run(save)}>
                Download
            </Button>
        </>
    );
    return (
        <Panel title={path.split("/").at(-1)} footer={footer} onClose={onClose}>
            {link && (
                <Section title="Signed link">
                    <Code code={link} />
                </Section>
            )}
            <Loaded read={read}>
                {({ file }) =>
                    file && (
                        <>
                            <Preview file={file} />
                            <Facts
                                facts={{
                                    Size: formatBytes(file.sizeBytes),
                                    "Media type": file.contentType,
                                    Written: `${formatDateTime(file.updateTime)} by ${file.writer}`,
                                    "Stored in": file.object ? "The object store" : "The room",
                                    Etag: <code>{file.etag}</code>,
                                }}
                            />
                            <Facts facts={file.metadata} />
                        </>
                    )
                }
            </Loaded>
        </Panel>
    );
}

function Preview({ file: { path, etag, contentType, sizeBytes } }: { file: File }) {
    const { parent, session } = useRoom();
    const format = /^image\/(png|jpeg|gif|webp|avif)$/.exec(contentType) ?? /\.(png|jpe?g|gif|webp|avif)$/i.exec(path);
    const isImage = format !== null && sizeBytes <= MAX_IMAGE_BYTES;
    const length = isImage ? MAX_IMAGE_BYTES : MAX_TEXT_BYTES;
    const read = useRead(["preview", parent, path, etag], (signal) => session!.files.read(path, { length, signal }), {
        enabled: Boolean(session),
    });
    const show = (bytes: Uint8Array<ArrayBuffer>) => {
        if (isImage) return <Picture bytes={bytes} type={`image/${format[1]}`} />;
        const isWhole = bytes.length >= sizeBytes;
        // The cut may split a character.
        const text = textOf(
            isWhole
                ? bytes
                : bytes.subarray(
                      0,
                      bytes.findLastIndex((byte) => byte >> 6 !== 0b10),
                  ),
        );
        if (text === undefined) return <p className="muted">This file has no preview.</p>;
        return (
            <ValueView
                title={isWhole ? "Content" : "Start of the content"}
                value={text}
                fileName={isWhole ? path : `${path}.start`}
            />
        );
    };
    return <Loaded read={read}>{show}</Loaded>;
}

function Picture({ bytes, type }: { bytes: Uint8Array<ArrayBuffer>; type: string }) {
    const [url, setUrl] = useState<string>();
    useEffect(() => {
        const created = URL.createObjectURL(new Blob([bytes], { type }));
        setUrl(created);
        return () => URL.revokeObjectURL(created);
    }, [bytes, type]);
    return <img className="files-picture" src={url} alt="Preview" />;
}
