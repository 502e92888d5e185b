// Writes and deletes a room's secrets. No value is ever read, or put into a command.

import type { Secret } from "conclave-client/api";
import { LockKeyhole, Pencil, Plus, Trash2 } from "lucide-react";

import { bytesOf, can, cli, raw, shortName, useCall, useRoom } from "../../data";
import { Ago, Card, Change, type Column, Edit, Empty, Menu, Table, TextArea, TextField } from "../../ui";
import { POLLED } from "../access/grants";

export function Secrets() {
    const { room, parent } = useRoom();
    const read = useCall("listSecrets", { parent }, can("secrets.read") ? POLLED : {});
    const menu = (secret: Secret, name = shortName(secret.name)) => (
        <Menu label={`Actions for ${name}`} variant="quiet" small>
            <PutSecret present={secret} />
            <Change
                label="Delete…"
                icon={Trash2}
                scope={`secrets=${name}`}
                done="Secret deleted"
                loses={`The value of ${name} is lost. Secrets have no history.`}
                command={cli("room", "secrets", "delete", room, "--", name)}
                record={secret}
                read={() => describeSecret(parent, name)}
                run={({ version }) => raw.deleteSecret({ name: secret.name, ifVersion: version })}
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

/** GetSecret would also send the value. */
async function describeSecret(parent: string, name: string): Promise<Secret | undefined> {
    return (await raw.listSecrets({ parent })).secrets.find((secret) => shortName(secret.name) === name);
}

function PutSecret({ present }: { present?: Secret }) {
    const { room, parent } = useRoom();
    const look = present
        ? ({
              label: "Replace…",
              submit: "Replace",
              icon: Pencil,
              loses: "The old value is lost.",
              variant: "quiet",
          } as const)
        : { label: "Add secret", submit: "Add secret", icon: Plus };
    return (
        <Edit
            {...look}
            creates
            scope={present ? `secrets=${shortName(present.name)}` : "secrets"}
            done="Secret saved"
            record={present}
            draftOf={(secret) => ({ name: shortName(secret?.name ?? ""), value: "" })}
            read={({ name }) => describeSecret(parent, name)}
            command={({ seen, draft }) =>
                cli("room", "secrets", "put", room, `--if-version=${seen?.version ?? 0}`, "--file=-", "--", draft.name)
            }
            save={({ seen, draft: { name, value } }) =>
                raw.putSecret({
                    name: `${parent}/secrets/${name}`,
                    value: bytesOf(value),
                    ifVersion: seen?.version ?? 0n,
                })
            }
        >
            {({ bind }) => (
                <>
                    <TextField label="Name" mono required disabled={Boolean(present)} {...bind("name")} />
                    <TextArea
                        label="Value"
                        mono
                        required
                        autoComplete="off"
                        hint="The copied command reads the value from standard input."
                        {...bind("value")}
                    />
                </>
            )}
        </Edit>
    );
}
