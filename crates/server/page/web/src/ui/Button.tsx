// Buttons and links.

import { Copy, type LucideIcon } from "lucide-react";
import type { ComponentProps, MouseEvent } from "react";

import { navigate } from "../data";
import { classes } from "./classes";
import { copy } from "./Toast";

export interface ButtonProps extends ComponentProps<"button"> {
    variant?: "primary" | "danger" | "quiet" | "link";
    icon?: LucideIcon;
    /** The name of a button that shows only its icon. */
    label?: string;
    small?: boolean;
    /** Makes the button a link. */
    to?: string;
}

export function Button({ variant, icon: Icon, label, small, to, className, children, ...rest }: ButtonProps) {
    const shared = {
        className: classes("button", variant, small && "compact", !children && "icon-only", className),
        "aria-label": label,
        children: (
            <>
                {Icon && <Icon />}
                {children}
            </>
        ),
    };
    const title = rest.title ?? label;
    return to ? (
        <Link to={to} title={title} {...shared} />
    ) : (
        <button type="button" {...shared} {...rest} title={title} />
    );
}

/** Links to one of `paths`, or to an HTTP address in a new tab. Any other address stays text. */
export function Link({ to, onClick, ...rest }: { to: string } & ComponentProps<"a">) {
    if (/^https?:\/\//i.test(to)) return <a href={to} target="_blank" rel="noreferrer" {...rest} />;
    if (!/^(\/[^/\\\s]|\?)/.test(to)) return <span>{rest.children}</span>;
    const follow = (event: MouseEvent<HTMLAnchorElement>) => {
        onClick?.(event);
        if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
        event.preventDefault();
        navigate(to);
    };
    return <a href={to} onClick={follow} {...rest} />;
}

export function CopyButton({ text, ...rest }: { text: string | (() => string) } & ButtonProps) {
    const look: ButtonProps = rest.children ? {} : { label: "Copy", variant: "quiet", small: true };
    return <Button icon={Copy} {...look} {...rest} onClick={() => copy(text)} />;
}
