// The projects in the trash, which only an operator sees.

import { type DeletedProject, DeletedProject_State as State } from "conclave-client/api";
import { ArchiveRestore, Flame, Folder } from "lucide-react";
import { useState } from "react";

import { cli, formatDateTime, raw, shortName, useCall, useParam } from "../../data";
import { Action, Ago, Card, Checkbox, type Column, Empty, Facts, Panel, Split, Table } from "../../ui";
import { CURRENT, Named, timeColumn } from "../records/Records";

const STEPS: Partial<Record<State, string>> = {
    [State.DELETING]: "Being deleted",
    [State.KEPT]: "In the trash",
    [State.RESTORING]: "Coming back",
    [State.PURGING]: "Being erased",
};
const COLUMNS: Column<DeletedProject>[] = [
    { title: "Project", cell: ({ name }) => <Named icon={Folder} name={shortName(name)} /> },
    { title: "State", width: 100, cell: ({ state }) => STEPS[state] },
    { title: "Deleted by", wideOnly: true, cell: ({ deleter }) => deleter },
    { title: "Expires", width: 72, align: "right", wideOnly: true, cell: (row) => <Ago time={row.expireTime} /> },
    timeColumn("Deleted", ({ deleteTime }) => deleteTime),
];

export function DeletedProjects() {
    const [id, setId] = useParam("entry");
    const read = useCall("listDeletedProjects", {}, CURRENT);
    const rows = read.data?.deletedProjects ?? [];
    const open = rows.find((row) => row.id === id);
    const none = (
        <Empty icon={Folder} title="No deleted projects" code={cli("projects", "list", "--deleted")}>
            A deleted project waits here with all its rooms, and can be brought back.
        </Empty>
    );
    return (
        <Split side={open && <ProjectPanel key={id} deleted={open} onClose={() => setId("")} />}>
            <Card fill title="Deleted projects">
                <Table
                    label="Deleted projects"
                    read={read}
                    rows={rows}
                    keyOf={(row) => row.id}
                    columns={COLUMNS}
                    selected={id}
                    onOpen={(row) => setId(row.id)}
                    empty={none}
                />
            </Card>
        </Split>
    );
}

function ProjectPanel({ deleted, onClose }: { deleted: DeletedProject; onClose(): void }) {
    const { name, id, state } = deleted;
    const project = shortName(name);
    const [withKeys, setWithKeys] = useState(false);
    const shared = { scope: "operator", disabled: state === State.RESTORING || state === State.PURGING };
    const footer = (
        <>
            <span className="grow">
                <Action
                    {...shared}
                    label="Purge…"
                    icon={Flame}
                    confirmName={project}
                    done={`Workers are erasing ${project}`}
                    loses={`This erases the deleted project ${project}, with all its rooms, for good.`}
                    command={cli("projects", "purge", project, `--id=${id}`, "--yes")}
                    run={() => raw.purgeProject({ name, id })}
                />
            </span>
            <Action
                {...shared}
                label="Bring back…"
                variant="primary"
                icon={ArchiveRestore}
                done={`Workers are bringing ${project} back`}
                onOpen={() => setWithKeys(false)}
                command={cli("projects", "restore", project, `--id=${id}`, withKeys && "--with-keys")}
                run={() => raw.restoreProject({ name, id, withKeys })}
            >
                <div>Its schedules, webhooks, routes, mailboxes and services come back paused.</div>
                <Checkbox
                    label="Let its keys work again"
                    hint="API keys, identity providers and their tokens"
                    value={withKeys}
                    onChange={setWithKeys}
                />
            </Action>
        </>
    );
    return (
        <Panel title={project} footer={footer} onClose={onClose}>
            <Facts
                facts={{
                    State: STEPS[state],
                    Deleted: `${formatDateTime(deleted.deleteTime)} by ${deleted.deleter}`,
                    "Kept until": formatDateTime(deleted.expireTime),
                    Id: <code>{id}</code>,
                }}
            />
        </Panel>
    );
}
