// The tools that participants offer now. They are not stored, so the console can only read and call them.

import { CallTimeout, OutcomeUnknown } from "conclave-client";
import type { CallItem, Tool, Toolkit } from "conclave-client/api";
import { Play, Wrench } from "lucide-react";
import { useState } from "react";

import { bytesOf, cli, isJson, operands, raw, usePages, useParam, useRoom } from "../../data";
import {
    Action,
    Badge,
    type Column,
    Empty,
    Facts,
    Panel,
    Section,
    TextArea,
    TextField,
    ValueView,
    Who,
} from "../../ui";
import { Annotations, CURRENT, Named, Records } from "../records/Records";

/** A toolkit without tools accepts any name, and has one row without `tool`. */
interface Offer {
    toolkit: Toolkit;
    tool?: Tool;
    /** True if its provider has left while its panel is open. */
    isGone?: boolean;
}

const EXAMPLE = `await room.tools.offer("text", { shout: (text: string) => text.toUpperCase() });`;
const idOf = ({ toolkit, tool }: Offer) => `${toolkit.name}/${tool?.name ?? ""}`;
const COLUMNS: Column<Offer>[] = [
    { title: "Tool", cell: ({ tool }) => <Named icon={Wrench} name={tool?.name ?? "Any name"} /> },
    { title: "Toolkit", cell: ({ toolkit }) => toolkit.name },
    {
        title: "Purpose",
        width: "2fr",
        className: "muted",
        wideOnly: true,
        cell: ({ toolkit, tool }) => (tool ?? toolkit).description || "–",
    },
    {
        title: "Provider",
        wideOnly: true,
        cell: ({ toolkit, isGone }) => (isGone ? <Badge>Has left</Badge> : <Who name={toolkit.identity} />),
    },
];

export default function Tools() {
    const { parent } = useRoom();
    const read = usePages("listToolkits", { parent }, offersOf, CURRENT);
    // Several sessions may offer one toolkit.
    const offers = new Map(read.rows.map((offer) => [idOf(offer), offer]));
    // The open panel outlasts its provider, because it may hold a call's input or its outcome.
    const [id] = useParam("tool");
    const [opened, setOpened] = useState<Offer>();
    if (offers.has(id) && offers.get(id) !== opened) setOpened(offers.get(id));
    if (opened && idOf(opened) === id && !offers.has(id)) offers.set(id, { ...opened, isGone: true });
    const rows = [...offers.values()];
    return (
        <Records
            title="Tools"
            param="tool"
            read={read}
            rows={rows}
            idOf={idOf}
            columns={COLUMNS}
            empty={
                <Empty icon={Wrench} title="No tools on offer" code={EXAMPLE}>
                    A participant offers tools for as long as it is connected. Private toolkits are not listed.
                </Empty>
            }
            panel={(offer, onClose) => (
                <ToolPanel
                    key={idOf(offer)}
                    {...offer}
                    providers={read.rows
                        .filter((other) => idOf(other) === idOf(offer))
                        .map((other) => other.toolkit.provider)}
                    onClose={onClose}
                />
            )}
        />
    );
}

function offersOf({ toolkits }: { toolkits: Toolkit[] }): Offer[] {
    return toolkits.flatMap((toolkit) =>
        toolkit.tools.length > 0 ? toolkit.tools.map((tool) => ({ toolkit, tool })) : [{ toolkit }],
    );
}

function explainUnknown(cause: unknown): never {
    if (!(cause instanceof OutcomeUnknown || cause instanceof CallTimeout)) throw cause;
    const fate = cause instanceof CallTimeout ? "did not answer in time" : "was lost during the call";
    throw new Error(`the outcome is unknown, because the provider ${fate}. The tool may have run`, { cause });
}

function ToolPanel({ toolkit, tool, isGone, providers, onClose }: Offer & { providers: string[]; onClose(): void }) {
    const { room, parent } = useRoom();
    const [name, setName] = useState(tool?.name ?? "");
    const [text, setText] = useState("{}");
    const [result, setResult] = useState<{ output?: CallItem }>();
    const call = async () => {
        setResult(undefined);
        const input = {
            data: bytesOf(text),
            contentType: isJson(text) ? "application/json" : "text/plain; charset=utf-8",
        };
        setResult(await raw.callTool({ parent, toolkit: toolkit.name, tool: name, input }).catch(explainUnknown));
    };
    const footer = (
        <Action
            label="Call…"
            title={`Call ${tool?.name ?? toolkit.name}`}
            icon={Play}
            variant="primary"
            scope={`calls.call=${toolkit.name}`}
            command={cli(
                "room",
                "tools",
                "call",
                `--${isJson(text) ? "json" : "text"}=${text}`,
                operands(room, toolkit.name, name),
            )}
            run={call}
        >
            {!tool && <TextField required label="Tool" value={name} onChange={setName} />}
            <TextArea
                mono
                rows={8}
                label="Input"
                hint={isJson(text) ? "JSON" : "Text"}
                value={text}
                onChange={setText}
            />
        </Action>
    );
    return (
        <Panel
            title={tool?.name ?? toolkit.name}
            note={isGone && <Badge tone="warn">No longer offered</Badge>}
            footer={footer}
            onClose={onClose}
        >
            <Facts
                facts={{
                    Title: tool?.title,
                    Purpose: tool?.description,
                    Toolkit: [toolkit.name, toolkit.title, toolkit.description].filter(Boolean).join(" · "),
                    "Offered by": providers.join(", "),
                    Streams: [tool?.inputStream && "its input", tool?.outputStream && "its output"]
                        .filter(Boolean)
                        .join(" and "),
                }}
            />
            {result?.output && (
                <ValueView
                    title={tool?.outputStream ? "Last result" : "Result"}
                    value={result.output.data}
                    fileName={name}
                />
            )}
            {result && !result.output && <Section title="Result" note="The tool returned nothing." />}
            {tool?.inputSchema && <ValueView title="Input schema" value={tool.inputSchema} fileName="input.json" />}
            {tool?.outputSchema && <ValueView title="Output schema" value={tool.outputSchema} fileName="output.json" />}
            <Annotations annotations={{ ...toolkit.annotations, ...tool?.annotations }} />
        </Panel>
    );
}
