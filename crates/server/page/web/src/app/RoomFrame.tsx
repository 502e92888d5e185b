// The head and the tabs that all screens of a room share.

import { RoomNotFound } from "conclave-client";
import { ArrowUp, ChevronDown, Hash, History } from "lucide-react";
import { type ComponentType, useEffect } from "react";

import {
    RoomContext,
    can,
    cli,
    formatNumber,
    onlyRoom,
    paths,
    refresh,
    setParams,
    useCall,
    useDebounced,
    useOpenRoom,
} from "../data";
import { Banner, Button, Card, Empty, Menu, MenuItem, Page, Tabs } from "../ui";
import { titleOf } from "../screens/rooms/titles";
import { AbsentService } from "./AbsentService";
import { AtTime, useCursorTime } from "./AtTime";
import { Boundary } from "./Boundary";
import { later } from "./later";
import { roomTabs } from "./places";
import { RoomActions } from "./RoomActions";
import { Redirect } from "./Routes";

const SCREENS = new Map<string, ComponentType>([
    ["", later(() => import("../screens/overview/Overview"))],
    ["actions", later(() => import("../screens/parc/Actions"))],
    ["documents", later(() => import("../screens/documents/Documents"))],
    ["queues", later(() => import("../screens/queues/Queues"))],
    ["state", later(() => import("../screens/state/State"))],
    ["messages", later(() => import("../screens/messages/Messages"))],
    ["streams", later(() => import("../screens/jobs/Streams"))],
    ["files", later(() => import("../screens/files/Files"))],
    ["tables", later(() => import("../screens/tables/Tables"))],
    ["schedules", later(() => import("../screens/schedules/Schedules"))],
    ["services", later(() => import("../screens/services/Services"))],
    ["logs", later(() => import("../screens/logs/Logs"))],
    ["webhooks", later(() => import("../screens/webhooks/Webhooks"))],
    ["mailboxes", later(() => import("../screens/mail/Mailboxes"))],
    ["routes", later(() => import("../screens/routes/Routes"))],
    ["memories", later(() => import("../screens/memories/Memories"))],
    ["tools", later(() => import("../screens/tools/Tools"))],
    ["trash", later(() => import("../screens/trash/RoomTrash"))],
    ["people", later(() => import("../screens/people/People"))],
    ["settings", later(() => import("../screens/settings/Settings"))],
]);
const Queue = later(() => import("../screens/queues/Queue"));
/** The tabs that can show the room at an earlier revision. */
const WITH_HISTORY = ["", "documents", "state", "messages"];
/** The tabs that move into a menu if there are more than `MAX_TABS`. */
const LESSER_TABS = ["logs", "webhooks", "mailboxes", "routes", "memories", "tools", "trash"];
const MAX_TABS = 13;

export default function RoomFrame({ room, tab, queue }: { room: string; tab: string; queue: string }) {
    const open = useOpenRoom(room);
    const { at } = open;
    const time = useCursorTime();
    const described = useCall(
        "getRoom",
        { name: open.parent, withSummary: true },
        { live: ["documents", "queues", "state"], enabled: can("rooms.read") },
    ).data?.room;
    // The sidebar asks rarely, but its marks should agree with the open room.
    const problemCount = useDebounced(described?.summary?.problems.length, 1000);
    useEffect(() => {
        if (problemCount !== undefined) void refresh("problems", "rooms");
    }, [problemCount]);
    const crumbs = [{ label: "Rooms", to: paths.project(onlyRoom() ? "" : "rooms") }];
    if (open.error instanceof RoomNotFound) {
        return (
            <Page title={room} crumbs={crumbs}>
                <Card fill>
                    <Empty
                        icon={Hash}
                        title="This room does not exist"
                        code={cli("rooms", "create", room)}
                        actions={
                            !onlyRoom() && <Button to={paths.project("trash", { kind: "room" })}>Open the trash</Button>
                        }
                    >
                        If it was deleted, it may be in the trash. This command creates a new one.
                    </Empty>
                </Card>
            </Page>
        );
    }

    const allowed = roomTabs();
    if (tab === "" && allowed[0]?.id) return <Redirect to={paths.room(room, allowed[0].id)} />;
    const isParc = described?.annotations.parc !== undefined;
    if (isParc || tab === "actions") allowed.splice(1, 0, { id: "actions", label: "Actions" });
    const summary = at || time ? undefined : described?.summary;
    const counts: Record<string, bigint | undefined> = {
        documents: summary?.documentCount,
        queues: summary?.queueCount,
        state: summary?.entryCount,
    };
    const tabs = allowed.map(({ id, label }) => ({
        id,
        label,
        count: counts[id] || undefined,
        to: paths.room(room, id, time && WITH_HISTORY.includes(id) ? { time } : { at }),
    }));
    const lesser = tabs.length > MAX_TABS ? tabs.filter(({ id }) => LESSER_TABS.includes(id)) : [];
    const shown = [...tabs.filter((one) => !lesser.includes(one)), ...lesser.filter(({ id }) => id === tab)];
    const more = lesser.length > 0 && (
        <Menu
            label="More tabs"
            variant="quiet"
            className="tabs-more"
            trigger={
                <>
                    More <ChevronDown />
                </>
            }
        >
            {lesser.map(({ id, label, to }) => (
                <MenuItem key={id} to={to}>
                    {label}
                </MenuItem>
            ))}
        </Menu>
    );
    const Screen = SCREENS.get(tab);
    if (!Screen) return <Redirect to={paths.room(room)} />;
    if (queue) crumbs.push({ label: room, to: paths.room(room, "", { at }) });
    return (
        <RoomContext value={open}>
            <Page
                title={queue || (described ? titleOf(described) : room)}
                crumbs={crumbs}
                live={open.error ? undefined : open.isConnected}
                actions={<RoomActions />}
                tabs={
                    <Tabs label="Room" tabs={shown} value={tab}>
                        {more}
                    </Tabs>
                }
            >
                {at !== undefined && <Past at={at} tab={tab} />}
                {open.isConnected && <AbsentService />}
                <Boundary key={`${tab}/${queue}`}>
                    {queue ? <Queue queue={queue} /> : time && tab ? <AtTime time={time} /> : <Screen />}
                </Boundary>
            </Page>
        </RoomContext>
    );
}

function Past({ at, tab }: { at: bigint; tab: string }) {
    const back = (
        <Button small icon={ArrowUp} onClick={() => setParams({ at: undefined })}>
            Back to now
        </Button>
    );
    return (
        <Banner icon={History} title={`The room at revision ${formatNumber(at)}.`} actions={back}>
            The past is read-only. {!WITH_HISTORY.includes(tab) && "This tab has no history, and shows the present."}
        </Banner>
    );
}
