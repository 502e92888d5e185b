// Uploads files in parts. Closing the dialog cancels the rest.

import { ConditionFailed } from "conclave-client";
import { Upload as UploadIcon } from "lucide-react";
import { useCallback, useRef, useState } from "react";

import { cli, formatBytes, operands, plural, setParams, useRoom } from "../../data";
import { Action, Checkbox, Meter, Section, TextField } from "../../ui";

export function Upload({ folder }: { folder: string }) {
    const { room, session } = useRoom();
    const [target, setTarget] = useState(folder);
    const [files, setFiles] = useState<File[]>([]);
    const [replaces, setReplaces] = useState(false);
    const [progress, setProgress] = useState<{ file: File; bytes: number }>();
    const running = useRef<AbortController>(null);
    const cancelAtClose = useCallback(() => () => running.current?.abort(), []);
    const prefix = target.replace(/([^/])$/, "$1/");
    const reset = () => {
        setTarget(folder);
        setFiles([]);
        setReplaces(false);
    };
    const upload = async () => {
        const { signal } = (running.current = new AbortController());
        for (const file of files) {
            const onProgress = (bytes: number) => setProgress({ file, bytes });
            onProgress(0);
            try {
                await session!.files.write(prefix + file.name, file, { ifAbsent: !replaces, signal, onProgress });
            } catch (cause) {
                throw cause instanceof ConditionFailed
                    ? new Error(`The file ${file.name} exists already`, { cause })
                    : cause;
            } finally {
                setProgress(undefined);
            }
            setFiles((rest) => rest.filter((other) => other !== file));
        }
        setParams({ path: prefix });
    };
    const names = files.length > 0 ? files.map((file) => file.name) : ["FILE"];
    const commands = names.map((name) =>
        cli("room", "files", "put", !replaces && "--if-absent", operands(room, `./${name}`, prefix + name)),
    );
    return (
        <Action
            label="Upload"
            variant="primary"
            icon={UploadIcon}
            scope="files"
            disabled={!session}
            isCancellable
            done="Uploaded"
            onOpen={reset}
            command={commands.join(" &&\n")}
            run={upload}
        >
            <input
                ref={cancelAtClose}
                className="input files-picker"
                type="file"
                multiple
                required
                aria-label="Files to upload"
                onChange={(event) => setFiles([...(event.target.files ?? [])])}
            />
            <TextField mono label="Folder" placeholder="The top folder" value={target} onChange={setTarget} />
            <Checkbox
                label="Replace existing files"
                hint="Their old content is lost."
                value={replaces}
                onChange={setReplaces}
            />
            {progress && (
                <Section
                    title={progress.file.name}
                    note={`${formatBytes(progress.bytes)} of ${formatBytes(progress.file.size)} · ${plural(files.length, "file")} left`}
                >
                    <Meter label="Uploaded" value={progress.bytes / progress.file.size} />
                </Section>
            )}
        </Action>
    );
}
