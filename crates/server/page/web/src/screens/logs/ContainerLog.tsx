// The end of a container's output.

import { Download } from "lucide-react";

import { cli, download, formatNumber, useCall, useRoom } from "../../data";
import { Button, CopyCommand, Loaded, Section } from "../../ui";

export const FROM_ENGINE = { service: "ENGINE_UNAVAILABLE" } as const;

export function ContainerLog({
    container,
    lines = 500,
    isTall,
}: {
    container: string;
    lines?: number;
    isTall?: boolean;
}) {
    const { room, parent } = useRoom();
    const read = useCall(
        "readContainerLog",
        { name: `${parent}/containers/${container}`, tail: lines },
        { ...FROM_ENGINE, everyMs: 1000 },
    );
    const actions = (
        <>
            <DownloadLog container={container} log={read.data?.log} />
            <CopyCommand iconOnly command={cli("room", "container", "logs", "--follow", room, container)} />
        </>
    );
    return (
        <Section title="Log" note={`Up to ${formatNumber(lines)} lines`} actions={actions}>
            <Loaded read={read}>{({ log }) => <LogText log={log} isTall={isTall} />}</Loaded>
        </Section>
    );
}

export function DownloadLog({ container, log }: { container: string; log?: string }) {
    return (
        <Button
            variant="quiet"
            small
            icon={Download}
            label="Download"
            disabled={!log}
            onClick={() => download(`${container}.log`, log!)}
        />
    );
}

/** A reversed column stays scrolled to its end. */
export function LogText({ log, isTall }: { log: string; isTall?: boolean }) {
    const style = {
        display: "flex",
        flexDirection: "column-reverse",
        maxHeight: isTall ? "60dvh" : undefined,
    } as const;
    return (
        <pre className="code" role="log" tabIndex={0} style={style}>
            {log || "No output yet."}
        </pre>
    );
}
