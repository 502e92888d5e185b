// Writes and deletes a room's secrets. No value is ever read, or put into a command.

import type { Secret } from "conclave-client/api";
import { LockKeyhole, Pencil, Plus, Trash2 } from "lucide-react";

import { bytesOf, can, cli, raw, shortName, useCall, useRoom } from "../../data";
import { Action, Ago, Card, type Column, Empty, Menu, Table, TextArea, TextField } from "../../ui";
import { POLLED, useDraft } from "../access/grants";

export function Secrets() {
    const { room, parent } = useRoom();
    const read = useCall("listSecrets", { parent }, can("secrets.read") ? POLLED : {});
    const menu = (secret: Secret, name = shortName(secret.name)) => (
        <Menu label={`Actions for ${name}`} variant="quiet" small>
            <PutSecret present={secret} />
            <Action
                label="Delete…"
                icon={Trash2}
                scope={`secrets=${name}`}
                done="Secret deleted"
                loses={`The value of ${name} is lost. Secrets have no history.`}
                command={cli("room", "secrets", "delete", room, "--", name)}
                run={() => raw.deleteSecret({ name: secret.name })}
            />
        </Menu>
    );
    const columns: Column<Secret>[] = [
        { title: "Name", className: "mono", cell: (secret) => shortName(secret.name) },
        {
            title: "Written",
            wideOnly: true,
            align: "right",
            className: "muted",
            cell: (secret) => (
                <>
                    {secret.updatedBy}, <Ago time={secret.updateTime} />
                </>
            ),
        },
        { title: "", width: 28, cell: (secret) => menu(secret) },
    ];
    const empty = (
        <Empty
            icon={LockKeyhole}
            title="No secrets"
            code={cli("room", "secrets", "put", room, "api-key", "--file=key.txt")}
        />
    );
    return (
        <Card title="Secrets" note="Values are never shown" actions={<PutSecret />}>
            <Table
                label="Secrets"
                read={read}
                rows={read.data?.secrets ?? []}
                keyOf={(secret) => secret.name}
                columns={columns}
                empty={empty}
            />
        </Card>
    );
}

function PutSecret({ present }: { present?: Secret }) {
    const { room, parent } = useRoom();
    const { draft, bind, reset } = useDraft({
        name: shortName(present?.name ?? ""),
        value: "",
        ifVersion: present?.version ?? 0n,
    });
    const { name, value, ifVersion } = draft;
    return (
        <Action
            {...(present
                ? { label: "Replace…", icon: Pencil, loses: "The old value is lost.", variant: "quiet" }
                : { label: "Add secret", icon: Plus })}
            scope={present ? `secrets=${name}` : "secrets"}
            done="Secret saved"
            onOpen={reset}
            command={cli("room", "secrets", "put", room, `--if-version=${ifVersion}`, "--file=-", "--", name)}
            run={() =>
                raw.putSecret({ name: `${parent}/secrets/${name}`, value: bytesOf(value), ifVersion }).then(reset)
            }
        >
            <TextField label="Name" mono required disabled={Boolean(present)} {...bind("name")} />
            <TextArea
                label="Value"
                mono
                required
                autoComplete="off"
                hint="The copied command reads the value from standard input."
                {...bind("value")}
            />
        </Action>
    );
}
