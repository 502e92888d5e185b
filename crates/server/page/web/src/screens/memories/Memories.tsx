// A room's memories, beside the open one.

import type { Memory } from "conclave-client/api";
import { Brain, Plus } from "lucide-react";
import { useState } from "react";

import { cli, formatBytes, operands, raw, setParams, shortName, usePages, useParam, useRoom } from "../../data";
import { Action, Card, type Column, Columns, Empty, Stack, Table, TextField } from "../../ui";
import { useFirstChoice } from "../tables/firstChoice";
import { Named } from "../records/Records";
import { CURRENT, MemoryView } from "./MemoryView";

const idOf = (memory?: Memory) => shortName(memory?.name ?? "");
const show = (memory: string) => setParams({ memory, view: "", dataset: "", q: "" });
const COLUMNS: Column<Memory>[] = [
    { title: "Name", cell: (row) => <Named icon={Brain} name={idOf(row)} /> },
    { title: "Size", width: 64, align: "right", className: "muted small", cell: (row) => formatBytes(row.sizeBytes) },
];

export default function Memories() {
    const { room, parent } = useRoom();
    const read = usePages("listMemories", { parent }, (page) => page.memories, CURRENT);
    const [memory] = useParam("memory");
    useFirstChoice(memory !== "", !read.isFetching && { memory: idOf(read.rows[0]) }, "listMemories");
    const isOpen = memory !== "" && read.rows.length > 0;
    const code = [
        cli("room", "memory", "create", room, "facts"),
        cli("room", "memory", "ingest", room, "facts", "--text", "Marie Curie found radium in Paris."),
    ];
    const list = (
        <Card fill title="Memories" actions={<Create isCompact={isOpen} />}>
            <Table
                headless
                label="Memories"
                read={read}
                rows={read.rows}
                keyOf={idOf}
                columns={COLUMNS}
                selected={memory}
                onOpen={(row) => show(idOf(row))}
                empty={
                    <Empty icon={Brain} title="No memories yet" code={code.join("\n")}>
                        A memory is a graph of entities, which agents fill from text and search in plain words.
                    </Empty>
                }
            />
        </Card>
    );
    return (
        <Columns fill widths={isOpen ? "260px 1fr" : "1fr"}>
            <Stack>{list}</Stack>
            {isOpen && (
                <Stack>
                    <MemoryView key={memory} memory={memory} onDeleted={() => show("")} />
                </Stack>
            )}
        </Columns>
    );
}

function Create({ isCompact }: { isCompact: boolean }) {
    const { room, parent } = useRoom();
    const [memory, setMemory] = useState("");
    return (
        <Action
            {...(isCompact ? { small: true, iconOnly: true } : { variant: "primary" })}
            label="New memory"
            submit="Create"
            icon={Plus}
            scope="memory"
            onOpen={() => setMemory("")}
            command={cli("room", "memory", "create", operands(room, memory))}
            run={() => raw.createMemory({ name: `${parent}/memories/${memory}` }).then(() => show(memory))}
        >
            <TextField required label="Name" value={memory} onChange={setMemory} />
        </Action>
    );
}
