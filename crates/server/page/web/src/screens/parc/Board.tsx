// Polls a parc room, and arranges its sections as the entry `_shared._dashboard` asks.

import { ParcRoom, type TokenSource } from "conclave-client";
import { Eye } from "lucide-react";
import { type ReactNode, useId, useMemo } from "react";

import { address, isOutage, preview, setParams, useParam, useRead } from "../../data";
import { Badge, Button, Card, Columns, Failure, Loading, Select, Stat, Tabs, Who } from "../../ui";
import { Expressions } from "./Expressions";
import { POLLED, type Visit, asList, asObject, asText } from "./model";
import { ActionList, Agents, AuditLog, Messages, State, Views } from "./sections";

const SECTIONS = [
    { id: "agents", label: "Agents", View: Agents },
    { id: "state", label: "State", View: State },
    { id: "messages", label: "Messages", View: Messages },
    { id: "actions", label: "Actions", View: ActionList },
    { id: "views", label: "Views", View: Views },
    { id: "audit", label: "Audit", View: AuditLog },
    { id: "cel", label: "Expressions", View: Expressions },
];
const MAX_PINNED_VIEWS = 5;
/** The cursor of state just before the dashboard's settings. */
const BEFORE_SETTINGS = "_shared/_dashboar";
const SETTINGS_EVERY_MS = 30_000;

interface BoardProps {
    id: string;
    token: TokenSource;
    firstTab?: string;
    frame(head: { title: string; subtitle: string; isLive: boolean }, content: ReactNode): ReactNode;
}

export function Board({ id, token, firstTab, frame }: BoardProps) {
    const room = useMemo(() => new ParcRoom(address, id, token), [id, token]);
    // Keeps the reads of different tokens apart.
    const reader = useId();
    const [agent, setAgent] = useParam("as");
    const [tab] = useParam("tab", firstTab);
    const read = useRead(
        ["parc", reader, agent],
        () => room.poll({ only: "agents,actions,views", caller: true, view_as: agent }),
        POLLED,
    );
    const stored = useRead(
        ["parc settings", reader],
        () => room.poll({ only: "state", state_after: BEFORE_SETTINGS }),
        { everyMs: SETTINGS_EVERY_MS },
    );
    const settings = asObject(
        stored.data?.state?.find(({ scope, key }) => scope === "_shared" && key === "_dashboard")?.value,
    );
    const head = { title: asText(settings.title) || id, subtitle: asText(settings.subtitle), isLive: !read.error };
    const poll = read.data;
    if (read.error && !(poll && isOutage(read.error))) {
        return frame(
            head,
            <Card fill footer={agent && <Button onClick={() => setAgent("")}>Stop viewing as {agent}</Button>}>
                <Failure error={read.error} retry={read.refetch} />
            </Card>,
        );
    }
    if (!poll || stored.isLoading) return frame(head, <Loading />);

    const listed = SECTIONS.filter(({ id }) => asList(settings.tabs).includes(id));
    const sections = listed.length > 0 && !firstTab ? listed : SECTIONS;
    const section = sections.find(({ id }) => id === (tab || settings.default_tab)) ?? sections[0]!;
    const counts: Record<string, number | undefined> = {
        ...poll.last,
        agents: poll.agents?.length,
        actions: poll.actions?.length,
        views: poll.views?.length,
    };
    const tabs = (
        <Tabs
            label="Sections"
            tabs={sections.map(({ id, label }) => ({ id, label, count: counts[id] }))}
            value={section.id}
            onChange={(tab) => setParams({ tab, item: "", q: "" })}
        />
    );
    const pins = new Set([settings.hero, ...asList(settings.pinned_views)]);
    const pinned = [...pins]
        .flatMap((pin) => poll.views?.find((view) => view.id === pin) ?? [])
        .slice(0, MAX_PINNED_VIEWS);
    const visit: Visit = { id, room, agent, poll };
    return frame(
        head,
        <>
            {pinned.length > 0 && (
                <Columns>
                    {pinned.map((view) => (
                        <Stat
                            key={view.id}
                            label={asText(view.description) || view.id}
                            value={preview(asText(view.value), 24) || "–"}
                        />
                    ))}
                </Columns>
            )}
            <section.View visit={visit} tabs={tabs} identity={<Identity visit={visit} onChange={setAgent} />} />
        </>,
    );
}

function Identity({ visit: { poll, agent }, onChange }: { visit: Visit; onChange(agent: string): void }) {
    if (poll.caller?.agent) return <Who name={poll.caller.agent} note="you" />;
    if (poll.caller?.role !== "owner") return <Badge icon={Eye}>Read-only</Badge>;
    const agents = poll.agents?.map(({ id }) => ({ id, label: `As ${preview(id, 24)}` })) ?? [];
    return (
        <Select
            bare
            label="View and act as"
            options={[{ id: "", label: "As the owner" }, ...agents]}
            value={agent}
            onChange={onChange}
        />
    );
}
