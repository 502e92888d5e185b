// Small marks within a line: badges, avatars, meters, icons and times.

import {
    Braces,
    CircleAlert,
    CircleCheck,
    FileText,
    Folder,
    Info,
    Layers,
    type LucideIcon,
    MessageSquare,
    TriangleAlert,
    Users,
} from "lucide-react";
import { type ReactNode, useSyncExternalStore } from "react";

import { type LiveTopic, type Time, formatAgo, formatDateTime } from "../data";
import { Store, useStore } from "../data/store";
import { classes } from "./classes";

export type Tone = "neutral" | "accent" | "good" | "warn" | "bad" | "violet" | "teal" | "pink";

export const TOPIC_LOOKS: Record<LiveTopic, { icon: LucideIcon; tone: Tone }> = {
    documents: { icon: FileText, tone: "violet" },
    queues: { icon: Layers, tone: "accent" },
    state: { icon: Braces, tone: "teal" },
    messages: { icon: MessageSquare, tone: "pink" },
    files: { icon: Folder, tone: "warn" },
    participants: { icon: Users, tone: "neutral" },
};
const STATUS_ICONS: Partial<Record<Tone, LucideIcon>> = { good: CircleCheck, warn: TriangleAlert, bad: CircleAlert };
const NAME_TONES: Tone[] = ["teal", "accent", "violet", "pink"];
const clock = new Store(Date.now());

setInterval(() => document.hidden || clock.set(Date.now()), 5000);

export function Badge(props: { tone?: Tone; icon?: LucideIcon; dot?: boolean; title?: string; children: ReactNode }) {
    return (
        <span className={`badge tone-${props.tone ?? "neutral"}`} title={props.title}>
            {props.dot && <i className="dot" />}
            {props.icon && <props.icon />}
            {props.children}
        </span>
    );
}

/** A coloured icon. Without `icon`, each status has its own shape. */
export function Icon({ tone = "neutral", icon, label }: { tone?: Tone; icon?: LucideIcon; label?: string }) {
    const Shape = icon ?? STATUS_ICONS[tone] ?? Info;
    return <Shape className={`toned tone-${tone}`} {...(label && { role: "img", "aria-label": label })} />;
}

/** Returns a participant's colour. Numbered copies, such as `biller-1` and `biller-2`, share one. */
export function toneOfName(name: string): Tone {
    const sum = Array.from(name.replace(/#.*|-\d+$/g, "")).reduce((sum, letter) => sum + letter.charCodeAt(0), 0);
    return NAME_TONES[sum % NAME_TONES.length]!;
}

/** People (the role `user`) are circles, and programs are squares. */
export function Avatar({ name, role, tone = toneOfName(name) }: { name: string; role?: string; tone?: Tone }) {
    const initial = Array.from(name)[0]?.toUpperCase() ?? "?";
    return (
        <span
            className={classes(`avatar tone-${tone}`, role === "user" && "person")}
            title={name}
            data-initial={initial}
            aria-hidden
        />
    );
}

/** An avatar with its name. */
export function Who({ name, role, note }: { name: string; role?: string; note?: ReactNode }) {
    return (
        <span className="inline">
            <Avatar name={name} role={role} />
            <span className="clip">{name}</span>
            {note && <span className="muted small">{note}</span>}
        </span>
    );
}

/** A bar that is filled to `value`, from 0 to 1. */
export function Meter({
    value,
    label,
    tone = "accent",
    width,
}: {
    value: number;
    label: string;
    tone?: Tone;
    width?: number;
}) {
    const percent = Math.round(Math.min(1, Math.max(0, value || 0)) * 100);
    return (
        <span
            className={`meter tone-${tone}`}
            style={{ width }}
            role="meter"
            aria-label={label}
            aria-valuenow={percent}
        >
            <i style={{ width: `${percent}%` }} />
        </span>
    );
}

/** Returns the time, and draws the component again every few seconds. */
export function useNow(): number {
    useStore(clock);
    return Date.now();
}

/** "12 min ago", kept current. */
export function Ago({ time }: { time: Time }) {
    const text = useSyncExternalStore(clock.subscribe, () => formatAgo(time));
    return <time title={formatDateTime(time)}>{text}</time>;
}
