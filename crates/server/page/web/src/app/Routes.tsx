// Maps the address to a screen.

import { Compass, Lock } from "lucide-react";
import { type ComponentType, useEffect } from "react";

import { can, navigate, paths, project, root, useSegments } from "../data";
import { Button, Card, Empty, Page } from "../ui";
import { later } from "./later";
import { places } from "./places";
import { OtherProject } from "./Projects";

const PROJECT_SCREENS = new Map<string, ComponentType>([
    ["", later(() => import("../screens/home/Home"))],
    ["rooms", later(() => import("../screens/rooms/Rooms"))],
    ["pools", later(() => import("../screens/pools/Pools"))],
    ["trash", later(() => import("../screens/trash/Trash"))],
    ["teams", later(() => import("../screens/teams/Teams"))],
    ["access", later(() => import("../screens/access/Access"))],
    ["usage", later(() => import("../screens/access/Usage"))],
    ["audit", later(() => import("../screens/access/Audit"))],
]);
const RoomFrame = later(() => import("./RoomFrame"));
const Team = later(() => import("../screens/teams/Team"));
const Cluster = later(() => import("../screens/cluster/Cluster"));
const Backups = later(() => import("../screens/cluster/Backups"));

export function Routes() {
    const [first = "", second = "", screen = "", name, tab = "", ...rest] = useSegments();
    if (first === "cluster") return second === "backups" ? <Backups /> : <Cluster tab={second} />;
    if (first === "" || first === "callback") return <Start />;
    if (PROJECT_SCREENS.has(first) && project)
        return <Redirect to={paths.project() + location.pathname.slice(root.length) + location.search} />;
    if (first !== "p" || !second) return <NotFound />;
    if (second !== project) return <OtherProject name={second} />;
    if (screen === "" && !can("rooms.list")) return <Start />;
    if (screen === "rooms" && name) return <RoomFrame key={name} room={name} tab={tab} queue={rest.join("/")} />;
    if (screen === "teams" && name) return <Team key={name} team={name} tab={tab} />;
    const Screen = PROJECT_SCREENS.get(screen);
    return Screen ? <Screen /> : <NotFound />;
}

export function Redirect({ to }: { to: string }) {
    useEffect(() => navigate(to, { replace: true }), [to]);
    return null;
}

/** Opens the first place that the caller may see. */
function Start() {
    const [first] = Object.values(places()).flat();
    if (first) return <Redirect to={first.to} />;
    return (
        <Page title="Home">
            <Card fill>
                <Empty icon={Lock} title="Your credential opens no screen">
                    Ask for one with the scopes rooms.list and rooms.read.
                </Empty>
            </Card>
        </Page>
    );
}

function NotFound() {
    return (
        <Page title="Not found">
            <Card fill>
                <Empty
                    icon={Compass}
                    title="The console has no such page"
                    actions={<Button to={paths.project()}>Go to Home</Button>}
                />
            </Card>
        </Page>
    );
}
