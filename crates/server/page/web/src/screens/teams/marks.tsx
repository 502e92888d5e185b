// Names, statuses and task states as all panels show them.

import type { AgentStatus, TaskState } from "conclave-client";
import {
    Activity,
    Circle,
    CircleCheck,
    CircleDot,
    CircleX,
    Clock,
    type LucideIcon,
    Moon,
    Plug,
    Unplug,
} from "lucide-react";

import { Avatar, Badge, type Tone } from "../../ui";

interface Look {
    label: string;
    tone: Tone;
    icon: LucideIcon;
}

export const STATUSES: Record<AgentStatus, Look> = {
    working: { label: "Working", tone: "good", icon: Activity },
    waiting: { label: "Waiting", tone: "accent", icon: Clock },
    online: { label: "Online", tone: "teal", icon: Plug },
    idle: { label: "Idle", tone: "neutral", icon: Moon },
    offline: { label: "Offline", tone: "neutral", icon: Unplug },
};

export const STATES: Record<TaskState, Look> = {
    open: { label: "Open", tone: "neutral", icon: Circle },
    claimed: { label: "Claimed", tone: "accent", icon: CircleDot },
    done: { label: "Done", tone: "good", icon: CircleCheck },
    failed: { label: "Failed", tone: "bad", icon: CircleX },
};

/** Properties of a field for the name of a team or an agent. */
export const NAME_FIELD = {
    required: true,
    pattern: "[a-z0-9]([a-z0-9\\-]{0,61}[a-z0-9])?",
    hint: "Up to 63 lower case letters, digits and hyphens.",
};

export const plainName = (member: string) => (member === "*" ? "everyone" : member.replace(/^@/, ""));
export const numberOf = ({ id }: { id: string }) => id.replace("t", "#");

export function matches(filter: string, ...texts: (string | undefined)[]): boolean {
    return !filter || texts.some((text) => text?.toLowerCase().includes(filter.toLowerCase()));
}

/** "3 working, 1 waiting". */
export function describeStatuses(count: (status: AgentStatus) => number | undefined): string {
    return (Object.keys(STATUSES) as AgentStatus[])
        .filter(count)
        .map((status) => `${count(status)} ${status}`)
        .join(", ");
}

export function Face({ member, isOffline }: { member: string; isOffline?: boolean }) {
    return (
        <Avatar
            name={plainName(member)}
            role={member.startsWith("@") ? "user" : "agent"}
            tone={isOffline ? "neutral" : undefined}
        />
    );
}

export function Member({ name }: { name: string }) {
    return (
        <span className="inline">
            <Face member={name} />
            <span className="clip">{plainName(name)}</span>
        </span>
    );
}

export function Status({ status }: { status: AgentStatus }) {
    const { label, tone, icon } = STATUSES[status];
    return (
        <Badge tone={tone} {...(status === "working" ? { dot: true } : { icon })}>
            {label}
        </Badge>
    );
}
