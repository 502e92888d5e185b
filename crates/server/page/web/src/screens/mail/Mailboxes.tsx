// A room's mail addresses, with the results of their outgoing mail.

import type { Mailbox, SentMail } from "conclave-client/api";
import { Mail, Pencil, Plus, SendHorizontal } from "lucide-react";

import { cli, formatDateTime, operands, paths, raw, setParams, usePages, useRoom } from "../../data";
import {
    Action,
    Badge,
    type Changes,
    Checkbox,
    type Column,
    Columns,
    Edit,
    Empty,
    Facts,
    Link,
    Panel,
    TextArea,
    TextField,
    editedFields,
} from "../../ui";
import { useDraft } from "../access/grants";
import {
    Annotations,
    CURRENT,
    History,
    Named,
    RecordMenu,
    Records,
    Status,
    creation,
    timeColumn,
} from "../records/Records";

const SCOPE = "manage=mailboxes";
const idOf = (mailbox: Mailbox) => mailbox.address;
const sendersOf = (mailbox: Mailbox) => (mailbox.public ? "Any sender" : "Signed-in senders");
const COLUMNS: Column<Mailbox>[] = [
    { title: "Address", width: "1.6fr", cell: (row) => <Named icon={Mail} name={row.address} /> },
    { title: "Queue", wideOnly: true, cell: (row) => row.queue },
    { title: "Takes mail from", wideOnly: true, cell: sendersOf },
    { title: "State", width: 76, cell: (row) => <Status paused={row.paused} /> },
];
const SENT: Column<SentMail>[] = [
    { title: "Recipient", cell: (row) => row.recipient },
    {
        title: "Result",
        width: 82,
        cell: ({ code }) => (
            <Badge tone={code < 400 ? "good" : code < 500 ? "warn" : "bad"} dot>
                {code < 400 ? "Sent" : code < 500 ? "Not sent" : "Refused"}
            </Badge>
        ),
    },
    timeColumn("Time", (row) => row.sendTime),
];

export default function Mailboxes() {
    const { room, parent } = useRoom();
    const read = usePages("listMailboxes", { parent }, (page) => page.mailboxes, CURRENT);
    const code = cli("mailboxes", "create", room, "help@example.test", "--queue", "inbox");
    return (
        <Records
            title="Mailboxes"
            param="mailbox"
            read={read}
            rows={read.rows}
            idOf={idOf}
            columns={COLUMNS}
            create={<EditMailbox />}
            empty={
                <Empty icon={Mail} title="No mailboxes yet" code={code}>
                    A mailbox is a mail address that leads to a queue.
                </Empty>
            }
            panel={(mailbox, onClose) => <MailboxPanel key={mailbox.name} mailbox={mailbox} onClose={onClose} />}
        />
    );
}

function MailboxPanel({ mailbox, onClose }: { mailbox: Mailbox; onClose(): void }) {
    const { room } = useRoom();
    const { name, address, queue, paused } = mailbox;
    const sent = usePages("listSentMail", { parent: name }, (page) => page.sent, CURRENT);
    const footer = (
        <>
            <RecordMenu
                label="Mailbox actions"
                scope={SCOPE}
                paused={paused}
                command={(verb) => cli("mailboxes", verb, operands(room, address))}
                record={mailbox}
                read={() => readMailbox(name)}
                pause={(paused, etag) => raw.updateMailbox({ name, paused, etag })}
                loses={`${address} takes no more mail, and any project may take the address. The mail in the room stays.`}
                remove={(etag) => raw.deleteMailbox({ name, etag }).then(onClose)}
            >
                <EditMailbox mailbox={mailbox} />
            </RecordMenu>
            <Send mailbox={mailbox} />
        </>
    );
    return (
        <Panel title={address} note={<Status paused={paused} />} footer={footer} onClose={onClose}>
            <Facts
                facts={{
                    "Mail arrives in": <Link to={paths.queue(room, queue)}>{queue}</Link>,
                    "Takes mail from": sendersOf(mailbox),
                    Attachments: mailbox.saveAttachments ? "Also saved as files" : "Only in the mail's file",
                    Created: creation(mailbox),
                }}
            />
            <Annotations annotations={mailbox.annotations} />
            <History
                title="Sent mail"
                read={sent}
                idOf={(row) => row.id}
                columns={SENT}
                empty="None in the last 7 days."
                detail={(row) => (
                    <Facts
                        facts={{
                            Recipient: row.recipient,
                            Reply: `${row.code} ${row.reason}`,
                            Advice:
                                row.code >= 400 &&
                                row.code < 500 &&
                                "The refusal may pass, but nothing tries again. Send the mail anew.",
                            Way: row.relayed ? "Through the relay" : "Within the cluster",
                            "Sent by": row.participant,
                            Time: formatDateTime(row.sendTime),
                            "Message id": row.messageId,
                        }}
                    />
                )}
            />
        </Panel>
    );
}

async function readMailbox(name: string): Promise<Mailbox | undefined> {
    return (await raw.getMailbox({ name })).mailbox;
}

function draftOf(mailbox?: Mailbox) {
    const { address = "", queue = "", public: isPublic = false, saveAttachments = false } = mailbox ?? {};
    return { address, queue, public: isPublic, saveAttachments };
}

type MailboxChanges = Changes<Mailbox | undefined, ReturnType<typeof draftOf>>;

function EditMailbox({ mailbox }: { mailbox?: Mailbox }) {
    const { room, parent } = useRoom();
    const save = async (changes: MailboxChanges) => {
        const { seen, draft } = changes;
        const saved = await (seen
            ? raw.updateMailbox({ name: seen.name, etag: seen.etag, ...editedFields(changes) })
            : raw.createMailbox({ parent, ...draft }));
        setParams({ mailbox: saved.mailbox?.address });
    };
    const command = ({ draft }: MailboxChanges) => {
        const toggle = (flag: string, isOn: boolean) => (mailbox ? `${flag}=${isOn}` : isOn && flag);
        const flags = [
            `--queue=${draft.queue}`,
            toggle("--public", draft.public),
            toggle("--save-attachments", draft.saveAttachments),
        ];
        return cli("mailboxes", mailbox ? "update" : "create", flags, operands(room, draft.address));
    };
    return (
        <Edit
            {...(mailbox
                ? { label: "Edit…", icon: Pencil, read: () => readMailbox(mailbox.name) }
                : { label: "New mailbox", submit: "Create", icon: Plus, variant: "primary" })}
            scope={SCOPE}
            record={mailbox}
            draftOf={draftOf}
            command={command}
            save={save}
        >
            {({ bind }) => (
                <>
                    <Columns>
                        <TextField required label="Address" disabled={Boolean(mailbox)} {...bind("address")} />
                        <TextField required label="Queue" {...bind("queue")} />
                    </Columns>
                    <Checkbox
                        label="Public"
                        hint="Takes mail from any sender, who can claim any address."
                        {...bind("public")}
                    />
                    <Checkbox label="Save attachments" hint="Each also becomes a file." {...bind("saveAttachments")} />
                </>
            )}
        </Edit>
    );
}

function Send({ mailbox: { name, address, queue, paused } }: { mailbox: Mailbox }) {
    const { room } = useRoom();
    const { draft, bind, reset } = useDraft({ to: "", subject: "", text: "" });
    const { subject, text } = draft;
    const recipients = draft.to.split(/[\s,]+/).filter(Boolean);
    const flags = [...recipients.map((to) => `--to=${to}`), `--subject=${subject}`, `--text=${text}`];
    return (
        <Action
            label="Send mail…"
            submit="Send"
            icon={SendHorizontal}
            variant="primary"
            disabled={paused}
            scope={`queues.send=${queue}`}
            done="Mail sent"
            command={cli("mailboxes", "send", flags, operands(room, address))}
            run={() => raw.sendMail({ name, recipients, subject, text }).then(reset)}
        >
            <TextField required label="To" hint="Addresses, with commas between them" {...bind("to")} />
            <TextField label="Subject" {...bind("subject")} />
            <TextArea label="Text" rows={8} {...bind("text")} />
        </Action>
    );
}
