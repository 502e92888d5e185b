// One memory: its records, its answers to a question, and its sources.

import { TrashKind } from "conclave-client/api";
import { Plus, Trash2 } from "lucide-react";
import { useState } from "react";

import {
    cli,
    operands,
    plural,
    preview,
    raw,
    setParams,
    useCall,
    useDebounced,
    usePages,
    useParam,
    useRoom,
} from "../../data";
import {
    Action,
    ActionDialog,
    Badge,
    Button,
    Card,
    type Column,
    Dialog,
    Filter,
    Loaded,
    Select,
    Table,
    Tabs,
    TextArea,
    TextField,
    ValueView,
} from "../../ui";
import { useDraft } from "../access/grants";
import { FROM_TABLES } from "../tables/results";
import { Delete } from "../trash/Delete";

/** A record's JSON, and those of its properties that are texts. Numbers are shown only within the JSON. */
interface Row {
    json: string;
    texts: Record<string, string | undefined>;
}

/** Memories cause no events in the room. */
export const CURRENT = { ...FROM_TABLES, everyMs: 2000 };
const RECALLED = 20;
const TABS = [
    { id: "records", label: "Records" },
    { id: "sources", label: "Sources" },
];
const ENTITIES: Column<Row>[] = [
    { title: "Name", cell: ({ texts }) => preview(texts.name ?? "") },
    { title: "Type", width: 110, cell: ({ texts }) => texts.entity_type && <Badge>{texts.entity_type}</Badge> },
    {
        title: "Context",
        width: "2fr",
        className: "muted",
        wideOnly: true,
        cell: ({ texts }) => preview(texts.context ?? ""),
    },
];
const RELATIONSHIPS: Column<Row>[] = [
    { title: "From", cell: ({ texts }) => texts.source_entity_name ?? texts.source_entity_id },
    { title: "Relationship", width: 130, cell: ({ texts }) => <Badge>{texts.relationship_type}</Badge> },
    { title: "To", cell: ({ texts }) => texts.target_entity_name ?? texts.target_entity_id },
];
const OTHERS: Column<Row>[] = [{ title: "Record", className: "mono", cell: ({ json }) => preview(json, 240) }];

export function MemoryView({ memory, onDeleted }: { memory: string; onDeleted(): void }) {
    const { room, parent } = useRoom();
    const name = `${parent}/memories/${memory}`;
    const [view, setView] = useParam("view", "records");
    const [question, ask] = useParam("q");
    const [chosen] = useParam("dataset", "Entity");
    const dataset = question ? "Entity" : chosen;
    const read = useCall("getMemory", { name }, CURRENT);
    const options = read.data?.memory?.datasets.map(({ dataset, recordCount }) => ({
        id: dataset,
        label: `${dataset} · ${plural(recordCount, "record")}`,
    }));
    const actions = view === "records" && options && (
        <>
            <Filter label="Recall by words" value={question} onChange={ask} />
            <Select
                bare
                label="Dataset"
                options={options}
                value={dataset}
                onChange={(dataset) => setParams({ dataset, q: "" })}
            />
        </>
    );
    const footer = (
        <>
            <span className="grow">
                <Delete
                    label="Delete memory…"
                    kind={TrashKind.MEMORY}
                    path={memory}
                    content="with all its records"
                    confirmName={memory}
                    command={(flag) => cli("room", "memory", "delete", flag, operands(room, memory))}
                    read={async () => (await raw.getMemory({ name })).memory}
                    remove={(purge, { etag }) => raw.deleteMemory({ name, etag, purge })}
                    onDeleted={onDeleted}
                />
            </span>
            <Ingest memory={memory} />
        </>
    );
    return (
        <Card
            fill
            tabs={<Tabs label={memory} tabs={TABS} value={view} onChange={setView} />}
            actions={actions}
            footer={footer}
        >
            <Loaded read={read}>
                {() =>
                    view === "sources" ? <Sources memory={memory} /> : <Dataset {...{ memory, dataset, question }} />
                }
            </Loaded>
        </Card>
    );
}

function Dataset({ memory, dataset, question }: { memory: string; dataset: string; question: string }) {
    const name = `${useRoom().parent}/memories/${memory}`;
    const query = useDebounced(question.trim(), 400);
    const listed = usePages("listMemoryRecords", { name, dataset }, (page) => page.recordsJson.map(rowOf), {
        ...CURRENT,
        enabled: !query,
    });
    // A question may cost a call of a model, so it is not repeated at an interval.
    const recalled = useCall(
        "recallMemory",
        { name, query, limit: RECALLED, omitRelationships: true },
        { ...FROM_TABLES, enabled: Boolean(query), keep: true },
    );
    const [opened, open] = useState<Row>();
    const rows = query ? (recalled.data?.matches.map((match) => rowOf(match.entityJson)) ?? []) : listed.rows;
    return (
        <>
            <Table
                label="Records"
                read={query ? recalled : listed}
                rows={rows}
                keyOf={(row) => row.json}
                columns={dataset === "Entity" ? ENTITIES : dataset === "RELATIONSHIP" ? RELATIONSHIPS : OTHERS}
                onOpen={open}
                empty={query ? "Nothing fits these words." : "No records yet."}
            />
            {opened && <RecordDialog memory={memory} dataset={dataset} row={opened} onClose={() => open(undefined)} />}
        </>
    );
}

function RecordDialog({
    memory,
    dataset,
    row,
    onClose,
}: {
    memory: string;
    dataset: string;
    row: Row;
    onClose(): void;
}) {
    const { room, parent } = useRoom();
    const [isAsked, setAsked] = useState(false);
    const { flags, loses, request } = deletionOf(dataset, row);
    const label = request.datasets ? "Delete dataset…" : "Delete record…";
    if (isAsked)
        return (
            <ActionDialog
                label={label}
                scope={`memory=${memory}`}
                loses={loses}
                command={cli("room", "memory", "forget", flags, operands(room, memory))}
                run={() => raw.deleteMemoryRecords({ name: `${parent}/memories/${memory}`, ...request })}
                onClose={onClose}
            />
        );
    const footer = (
        <Button variant="danger" icon={Trash2} data-writes="dialog" onClick={() => setAsked(true)}>
            {label}
        </Button>
    );
    return (
        <Dialog wide title="Record" footer={footer} onClose={onClose}>
            <ValueView title={dataset} value={row.json} fileName="record.json" />
        </Dialog>
    );
}

function deletionOf(dataset: string, { texts }: Row) {
    const {
        entity_id: id = "",
        source_entity_id: from = "",
        target_entity_id: to = "",
        relationship_type: type = "",
    } = texts;
    if (dataset === "Entity")
        return {
            flags: [`--entity=${id}`],
            loses: `“${preview(texts.name ?? id, 80)}” and its relationships are lost.`,
            request: { entityIds: [id] },
        };
    if (dataset === "RELATIONSHIP")
        return {
            flags: ["--relationship", from, type, to],
            loses: "The relationship is lost. Its entities stay.",
            request: { relationships: [{ sourceEntityId: from, targetEntityId: to, relationshipType: type }] },
        };
    return {
        flags: [`--dataset=${dataset}`],
        loses: `All records of ${dataset} are lost.`,
        request: { datasets: [dataset] },
    };
}

function Sources({ memory }: { memory: string }) {
    const { room, parent } = useRoom();
    const name = `${parent}/memories/${memory}`;
    const read = usePages("listMemorySources", { name }, (page) => page.sources, CURRENT);
    const forget = (source: string) => (
        <Action
            small
            iconOnly
            label={`Forget ${source}`}
            submit="Forget"
            icon={Trash2}
            variant="quiet"
            scope={`memory=${memory}`}
            loses={`The passages of ${source} are lost, with the names and facts that came only from them.`}
            command={cli("room", "memory", "forget", `--exact-source=${source}`, operands(room, memory))}
            run={() => raw.deleteMemorySources({ name, exactSources: [source] })}
        />
    );
    return (
        <Table
            label="Sources"
            read={read}
            rows={read.rows}
            keyOf={String}
            columns={[
                { title: "Document or conversation", cell: String },
                { title: "", width: 28, cell: forget },
            ]}
            empty="No text has named its source yet."
        />
    );
}

function Ingest({ memory }: { memory: string }) {
    const { room, parent } = useRoom();
    const { draft, bind, reset } = useDraft({ text: "", source: "" });
    const flags = [`--text=${draft.text}`, draft.source !== "" && `--source=${draft.source}`];
    return (
        <Action
            label="Add text…"
            submit="Add"
            icon={Plus}
            variant="primary"
            scope={`memory=${memory}`}
            command={cli("room", "memory", "ingest", flags, operands(room, memory))}
            run={() => raw.ingestMemory({ name: `${parent}/memories/${memory}`, sources: [draft] }).then(reset)}
        >
            <TextArea required rows={8} label="Text" {...bind("text")} />
            <TextField
                label="Source"
                hint="The document or conversation that the text continues; optional"
                {...bind("source")}
            />
        </Action>
    );
}

function rowOf(json: string): Row {
    const properties = Object.entries(JSON.parse(json) as Record<string, string>);
    return { json, texts: Object.fromEntries(properties.filter(([, value]) => typeof value === "string")) };
}
