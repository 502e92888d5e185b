// A screen's head, tabs and body.

import { CloudOff, History } from "lucide-react";
import {
    Fragment,
    type ReactNode,
    createContext,
    useContext,
    useEffect,
    useRef,
    useState,
    useSyncExternalStore,
} from "react";
import { createPortal } from "react-dom";

import { formatNumber, isOutage, onReadChange, queries, useAt } from "../data";
import { Link } from "./Button";
import { arrowKeys } from "./keys";
import { Ago, Badge, type Tone } from "./Marks";
import { useMedia } from "./media";

export interface Tab<Id extends string = string> {
    id: Id;
    label: string;
    count?: number | bigint | string;
    tone?: Tone;
    /** Makes the tab a link. */
    to?: string;
}

interface PageProps {
    title: string;
    /** The pages above this one. */
    crumbs?: { label: string; to: string }[];
    /** Shows "Live view" if true, and the age of the data if false or while a read fails. */
    live?: boolean;
    actions?: ReactNode;
    tabs?: ReactNode;
    children?: ReactNode;
}

const ActionSlot = createContext<HTMLElement | null>(null);

export function Page({ title, crumbs = [], live, actions, tabs, children }: PageProps) {
    const [slot, setSlot] = useState<HTMLElement | null>(null);
    useEffect(() => void (document.title = `${title} · Conclave`), [title]);
    return (
        <main className="page">
            <header className="page-head">
                <div className="page-bar">
                    <div className="crumbs">
                        {crumbs.map(({ label, to }) => (
                            <Fragment key={to}>
                                <Link to={to} className="clip">
                                    {label}
                                </Link>
                                <i />
                            </Fragment>
                        ))}
                        <h1 className="clip">{title}</h1>
                    </div>
                    <Freshness live={live} />
                    <div className="page-actions" ref={setSlot} />
                    <div className="page-actions">{actions}</div>
                </div>
                {tabs}
            </header>
            <div className="page-body" tabIndex={0}>
                <ActionSlot value={slot}>{children}</ActionSlot>
            </div>
        </main>
    );
}

/** Replaces the actions in the head of the surrounding page. */
export function PageActions({ children }: { children: ReactNode }) {
    const slot = useContext(ActionSlot);
    return slot && createPortal(children, slot);
}

export function Tabs<Id extends string>(props: {
    label: string;
    tabs: Tab<Id>[];
    value: Id;
    onChange?: (id: Id) => void;
    /** Follows the last tab. */
    children?: ReactNode;
}) {
    const { label, tabs, value, onChange } = props;
    const bar = useRef<HTMLDivElement>(null);
    const isNarrow = useMedia("(max-width: 1000px)");
    useEffect(() => {
        const current = bar.current?.querySelector<HTMLElement>("[aria-current], [aria-selected=true]");
        if (current) bar.current?.scrollTo(current.offsetLeft - bar.current.clientWidth / 3, 0);
    }, [value, isNarrow]);
    return (
        <div
            ref={bar}
            className="tabs"
            role={tabs[0]?.to ? "navigation" : "tablist"}
            aria-label={label}
            onKeyDown={arrowKeys(".tab", ["ArrowLeft", "ArrowRight"])}
        >
            {tabs.map(({ id, label, count, tone, to }) => {
                const badge = count !== undefined && (
                    <Badge tone={tone}>{typeof count === "string" ? count : formatNumber(count)}</Badge>
                );
                return to ? (
                    <Link key={id} to={to} className="tab" aria-current={id === value ? "page" : undefined}>
                        {label} {badge}
                    </Link>
                ) : (
                    <button
                        key={id}
                        type="button"
                        role="tab"
                        className="tab"
                        aria-selected={id === value}
                        onClick={() => onChange?.(id)}
                    >
                        {label} {badge}
                    </button>
                );
            })}
            {props.children}
        </div>
    );
}

function Freshness({ live }: { live?: boolean }) {
    const at = useAt();
    const [lostAt, setLostAt] = useState(Infinity);
    useEffect(() => setLostAt(live === false ? Date.now() : Infinity), [live]);
    const staleSince = Math.min(useSyncExternalStore(onReadChange, oldestStaleRead), lostAt);
    if (staleSince < Infinity)
        return (
            <Badge tone="warn" icon={CloudOff}>
                <span>
                    Reconnecting · data from <Ago time={staleSince} />
                </span>
            </Badge>
        );
    if (!live) return null;
    return at ? (
        <Badge tone="accent" icon={History}>
            Read-only
        </Badge>
    ) : (
        <Badge>
            <i className="dot toned tone-good" />
            Live view
        </Badge>
    );
}

function oldestStaleRead(): number {
    // The sidebar reads rooms on every screen, but Cluster stays current without them.
    const reads = queries
        .getQueryCache()
        .getAll()
        .filter(({ state, meta }) => isOutage(state.error) && !meta?.isAside);
    return Math.min(...reads.filter((read) => read.isActive()).map(({ state }) => state.dataUpdatedAt || Infinity));
}
