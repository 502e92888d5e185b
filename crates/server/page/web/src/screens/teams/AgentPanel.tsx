// Shows, adds, edits and removes one agent.

import type { TeamAgent } from "conclave-client";
import { Brain, ListTree, Pencil, Plus, Trash2 } from "lucide-react";
import { useState } from "react";

import { formatAgo, paths, setParams, useRead } from "../../data";
import { Action, Button, Change, Code, Edit, Facts, Panel, Section, TextArea, TextField, editedFields } from "../../ui";
import { mesh, meshRequest, startCommand } from "./commands";
import { Member, NAME_FIELD, Status, numberOf } from "./marks";
import { useTeam } from "./openTeam";

export function AgentPanel({ agent }: { agent: TeamAgent }) {
    const { api, name: team, view, now, isOwner, isPerson } = useTeam();
    const { name, role, status, task, doing } = agent;
    const read = async () => {
        const { role, launch_prompt = "", etag } = await api.agent(name);
        return { role, launch_prompt, etag };
    };
    const key = ["team-agent", team, name, role, view.revisionOf("prompts")];
    const { data } = useRead(key, read, { enabled: isPerson, keep: true });
    const stored = { record: data ?? { role, launch_prompt: "", etag: "" }, read, disabled: !data };
    const footer = isOwner && (
        <>
            <Edit
                label="Edit agent"
                icon={Pencil}
                {...stored}
                draftOf={({ role, launch_prompt }) => ({ role, launch_prompt })}
                command={(changes) => meshRequest("PATCH", [team, "agents", name], editedFields(changes))}
                save={(changes) => api.editAgent(name, editedFields(changes), { ifEtag: changes.seen.etag })}
            >
                {({ bind }) => (
                    <>
                        <TextArea label="Role" rows={2} {...bind("role")} />
                        <TextArea
                            label="Launch prompt"
                            rows={8}
                            hint="The agent reads it when it starts, and is told of this change."
                            {...bind("launch_prompt")}
                        />
                    </>
                )}
            </Edit>
            <Change
                {...stored}
                label="Remove agent"
                icon={Trash2}
                loses={`The notes, unread messages, invites and guests of ${name} are lost. Its tasks are offered to the others.`}
                command={mesh("remove-agent", [team, name], { yes: true })}
                run={({ etag }) => api.removeAgent(name, { ifEtag: etag })}
            />
        </>
    );
    return (
        <Panel
            title={<Member name={name} />}
            note={<Status status={status} />}
            footer={footer}
            onClose={() => setParams({ agent: undefined })}
        >
            <Facts
                facts={{
                    Role: role,
                    Task: task && `${numberOf(task)} ${task.title}`,
                    Editor: agent.client,
                    Guest: agent.guest,
                    Seen: formatAgo(agent.seen, now),
                }}
            />
            {doing && (
                <Section title="Last report">
                    <div className="teams-text">{doing}</div>
                </Section>
            )}
            {data?.launch_prompt && (
                <Section title="Launch prompt">
                    <div className="teams-text">{data.launch_prompt}</div>
                </Section>
            )}
            {isPerson && status === "offline" && (
                <Section title="Start it">
                    <Code code={startCommand(team, agent)} />
                </Section>
            )}
            {isPerson && (
                <div className="inline wrap">
                    <Button icon={ListTree} to={paths.team(team, "replay", { who: name })}>
                        Show its last steps
                    </Button>
                    <Button icon={Brain} to={paths.team(team, "memory", { of: name })}>
                        Memory
                    </Button>
                </div>
            )}
        </Panel>
    );
}

export function AddAgent() {
    const { api, name: team } = useTeam();
    const [draft, setDraft] = useState({ name: "", role: "" });
    const add = async () => {
        if (!(await api.addAgent(draft.name, draft.role)).created)
            throw new Error(`the team already has an agent ${draft.name}`);
    };
    return (
        <Action
            label="Add agent"
            icon={Plus}
            variant="primary"
            onOpen={() => setDraft({ name: "", role: "" })}
            command={meshRequest("POST", [team, "agents"], draft)}
            run={add}
        >
            <TextField
                label="Name"
                placeholder="backend"
                {...NAME_FIELD}
                value={draft.name}
                onChange={(name) => setDraft({ ...draft, name })}
            />
            <TextField
                label="Role"
                placeholder="Writes the server"
                value={draft.role}
                onChange={(role) => setDraft({ ...draft, role })}
            />
        </Action>
    );
}
