import { Bot, Hash, LogOut, MessageCircle, Moon, Scale, Search, Sun } from "lucide-react";
import type { ReactNode } from "react";
import { usePathname } from "wouter/use-browser-location";

import { type Pin, displayName, paths, root, signOut, usePins } from "../data";
import { useProblems } from "../screens/home/problems";
import { Avatar, Badge, Button, Icon, Link, Menu, MenuItem } from "../ui";
import { Boundary } from "./Boundary";
import { later } from "./later";
import { type Place, places } from "./places";
import { ProjectSwitch } from "./Projects";
import { useTheme } from "./theme";

const ClusterMark = later(() => import("../screens/cluster/ClusterMark"));

export function Sidebar({ onSearch }: { onSearch(): void }) {
    const groups = places();
    const path = `${usePathname()}/`;
    const current = Object.values(groups)
        .flat()
        .findLast(({ to }) => path.startsWith(`${to}/`));
    const marks: Record<string, ReactNode> = {
        [paths.project()]: <ProblemCount />,
        [paths.cluster()]: <ClusterMark />,
    };
    const item = (place: Place, mark = marks[place.to]) => (
        <Link key={place.to} to={place.to} className="nav-item" aria-current={place === current ? "page" : undefined}>
            <place.icon />
            <span className="grow clip">{place.label}</span>
            <Boundary silent>{mark}</Boundary>
        </Link>
    );
    const sections = {
        Pinned: usePins().pins.map((pin) => item(placeOf(pin), <PinMark {...pin} />)),
        Project: groups.project.map((place) => item(place)),
        Operator: groups.operator.map((place) => item(place)),
    };
    return (
        <nav className="sidebar" aria-label="Console">
            <ProjectSwitch />
            <button type="button" className="filter" onClick={onSearch}>
                <Search />
                <span className="grow">Go to…</span>
                <kbd>Ctrl K</kbd>
            </button>
            <div className="nav-items">
                {groups.main.map((place) => item(place))}
                {Object.entries(sections).map(
                    ([title, items]) =>
                        items.length > 0 && (
                            <div key={title}>
                                <div className="nav-title">{title}</div>
                                {items}
                            </div>
                        ),
                )}
            </div>
            <Account />
        </nav>
    );
}

export function placeOf({ kind, name }: Pin): Place {
    return { label: name, icon: kind === "room" ? Hash : Bot, to: paths[kind](name) };
}

function ProblemCount() {
    const { length } = useProblems().problems;
    return (
        length > 0 && (
            <Badge tone="warn" title="Problems">
                {length}
            </Badge>
        )
    );
}

function PinMark({ kind, name }: Pin) {
    const problem = useProblems().problems.find((problem) => problem[kind] === name);
    return (
        problem && <Icon tone={problem.tone} icon={kind === "team" ? MessageCircle : undefined} label={problem.title} />
    );
}

function Account() {
    const { other, toggle } = useTheme();
    const name = displayName();
    return (
        <div className="account">
            <Menu
                label="Account"
                variant="quiet"
                className="grow"
                trigger={
                    <>
                        <Avatar name={name} role="user" />
                        <span className="clip">{name}</span>
                    </>
                }
            >
                <MenuItem icon={Scale} onClick={() => open(`${root}/assets/licences.txt`)}>
                    Licences
                </MenuItem>
                <MenuItem icon={LogOut} onClick={signOut}>
                    Sign out
                </MenuItem>
            </Menu>
            <Button
                variant="quiet"
                icon={other === "dark" ? Sun : Moon}
                label={`Switch to the ${other} theme`}
                onClick={toggle}
            />
        </div>
    );
}
