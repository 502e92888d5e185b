// Cards, and their arrangement on a page.

import { ChevronDown, ChevronUp, Link2, type LucideIcon, X } from "lucide-react";
import { type CSSProperties, Fragment, type ReactNode, useEffect, useRef } from "react";

import { Button, CopyButton, Link } from "./Button";
import { classes } from "./classes";
import { useKey } from "./keys";
import { Icon, type Tone } from "./Marks";

export interface CardProps {
    title?: ReactNode;
    /** Muted text beside the title. */
    note?: ReactNode;
    /** `Tabs` in place of a title. */
    tabs?: ReactNode;
    actions?: ReactNode;
    footer?: ReactNode;
    /** Pads and spaces the content. Tables and rows need no padding. */
    padded?: boolean;
    /** Leaves out the line below the title. */
    plain?: boolean;
    /** Takes the remaining height of the page, and scrolls inside. */
    fill?: boolean;
    className?: string;
    children?: ReactNode;
}

export function Card({ title, note, tabs, actions, footer, padded, plain, fill, className, children }: CardProps) {
    return (
        <section
            className={classes("card", fill && "fill", className)}
            aria-label={typeof title === "string" ? title : undefined}
        >
            {(title || tabs || actions) && (
                <header className={classes("card-head", plain && "plain")}>
                    {title && <h2 className="clip">{title}</h2>}
                    {note && <span className="muted clip">{note}</span>}
                    {tabs}
                    {actions && <div className="card-actions">{actions}</div>}
                </header>
            )}
            <div className={classes("card-body", padded && "padded")} tabIndex={fill ? 0 : undefined}>
                {children}
            </div>
            {footer && <footer className="card-foot">{footer}</footer>}
        </section>
    );
}

/** Places its children side by side: in equal widths, or by a grid template. A narrow window has one column. */
export function Columns({ widths, fill, children }: { widths?: string; fill?: boolean; children: ReactNode }) {
    return (
        <div className={classes("columns", fill && "fill")} style={{ "--widths": widths ?? "none" } as CSSProperties}>
            {children}
        </div>
    );
}

export function Stack({ children }: { children: ReactNode }) {
    return <div className="stack">{children}</div>;
}

/** Fills the page with its content, beside a `Panel` or a `Stack` of cards if there is one. */
export function Split({
    side,
    sideWidth = "372px",
    children,
}: {
    side?: ReactNode;
    sideWidth?: string;
    children: ReactNode;
}) {
    return (
        <Columns fill widths={side ? `1fr ${sideWidth}` : "1fr"}>
            <Stack>{children}</Stack>
            {side}
        </Columns>
    );
}

interface PanelProps extends Pick<CardProps, "title" | "note" | "actions" | "footer" | "children"> {
    onClose(): void;
    onPrevious?: () => void;
    onNext?: () => void;
    /** Takes the focus. For a panel whose links open another one in its place. */
    autoFocus?: boolean;
}

/** The side panel for one item. Esc closes it, and returns the focus. In a narrow window it covers the page. */
export function Panel({ onClose, onPrevious, onNext, autoFocus, actions, ...card }: PanelProps) {
    useKey("Escape", onClose);
    const aside = useRef<HTMLElement>(null);
    useEffect(() => {
        const before = document.activeElement as HTMLElement | null;
        if (autoFocus) aside.current?.focus({ preventScroll: true });
        return () => {
            if (document.activeElement === document.body) before?.focus({ preventScroll: true });
        };
    }, []);
    const buttons = (
        <>
            {actions}
            {(onPrevious || onNext) && (
                <>
                    <Button
                        variant="quiet"
                        small
                        icon={ChevronUp}
                        label="Previous"
                        disabled={!onPrevious}
                        onClick={onPrevious}
                    />
                    <Button variant="quiet" small icon={ChevronDown} label="Next" disabled={!onNext} onClick={onNext} />
                </>
            )}
            <CopyButton icon={Link2} label="Copy link" text={() => location.href} />
            <Button variant="quiet" small icon={X} label="Close" onClick={() => onClose()} />
        </>
    );
    return (
        <aside ref={aside} className="panel" aria-label="Details" tabIndex={autoFocus ? -1 : undefined}>
            <Card {...card} actions={buttons} padded fill />
        </aside>
    );
}

/** A titled part of a padded card, a panel or a dialog. */
export function Section({
    title,
    note,
    actions,
    children,
}: Pick<CardProps, "title" | "note" | "actions" | "children">) {
    return (
        <div className="section">
            <div className="inline wrap">
                {title && <h3>{title}</h3>}
                <span className="muted small grow">{note}</span>
                {actions}
            </div>
            {children}
        </div>
    );
}

/** One line of a short list in a card. `end` stands muted at the right. */
export function Row({ to, end, children }: { to?: string; end?: ReactNode; children: ReactNode }) {
    const content = (
        <>
            {children}
            {end !== undefined && <span className="row-end">{end}</span>}
        </>
    );
    return to ? (
        <Link to={to} className="row">
            {content}
        </Link>
    ) : (
        <div className="row">{content}</div>
    );
}

/** Names with their values. Leaves out the empty ones. */
export function Facts({ facts }: { facts: Record<string, ReactNode> }) {
    const shown = Object.entries(facts).filter(([, value]) => value || value === 0);
    return (
        <dl className="facts">
            {shown.map(([name, value]) => (
                <Fragment key={name}>
                    <dt>{name}</dt>
                    <dd>{value}</dd>
                </Fragment>
            ))}
        </dl>
    );
}

interface BannerProps {
    tone?: Tone;
    icon?: LucideIcon;
    title: ReactNode;
    actions?: ReactNode;
    /** Tints the banner, and gives the title its own line. For a verdict. */
    strong?: boolean;
    children?: ReactNode;
}

export function Banner({ tone = "accent", icon, title, actions, strong, children }: BannerProps) {
    return (
        <div className={classes(`banner tone-${tone}`, strong && "strong")}>
            <div className="banner-message">
                <Icon tone={tone} icon={icon} />
                <div className="banner-text">
                    <strong>{title}</strong> {children && <div>{children}</div>}
                </div>
            </div>
            {actions && <div className="inline wrap">{actions}</div>}
        </div>
    );
}

interface StatProps {
    label: string;
    value: ReactNode;
    /** Muted text or a badge after the value. A `<b>` in it is a second figure. */
    unit?: ReactNode;
    /** Muted text or a legend at the top right. */
    note?: ReactNode;
    /** A sparkline at the right. */
    aside?: ReactNode;
    /** A chart or rows below. */
    children?: ReactNode;
}

/** A card with one large figure. */
export function Stat({ label, value, unit, note, aside, children }: StatProps) {
    return (
        <section className="card stat" aria-label={label}>
            <div className="stat-head">
                <div className="stat-text">
                    <div className="inline wrap muted">
                        <span className="grow">{label}</span>
                        {note && <span className="small">{note}</span>}
                    </div>
                    <div className="stat-value">
                        <b>{value}</b> {unit}
                    </div>
                </div>
                {aside}
            </div>
            {children}
        </section>
    );
}
