// A button that opens a menu. The browser closes it at Esc, and at a click elsewhere.

import { Ellipsis } from "lucide-react";
import { type ReactNode, type ToggleEvent, createContext, useId, useLayoutEffect, useRef, useState } from "react";

import { navigate } from "../data";
import { Button, type ButtonProps } from "./Button";
import { arrowKeys } from "./keys";

const GAP = 6;

export const InMenu = createContext(false);

/** Its children are `MenuItem`s, `Action`s and `<hr />`. Without `trigger`, the button shows three dots. */
export function Menu({ label = "More", trigger, children, ...button }: ButtonProps & { trigger?: ReactNode }) {
    const id = useId();
    const menu = useRef<HTMLDivElement>(null);
    // The items are drawn at the first opening, and then stay, because an action's dialog outlives the menu.
    const [openings, setOpenings] = useState(0);
    useLayoutEffect(() => {
        if (openings > 0) place(menu.current!);
    }, [openings]);
    const toggled = ({ newState, target }: ToggleEvent) => {
        if (newState === "open" && target === menu.current) setOpenings(openings + 1);
    };
    return (
        <>
            <Button
                icon={trigger ? undefined : Ellipsis}
                // A button with a text must be named by it, so that people can say its name.
                label={trigger ? undefined : label}
                title={label}
                aria-haspopup="menu"
                popoverTarget={id}
                {...button}
            >
                {trigger}
            </Button>
            <div
                ref={menu}
                id={id}
                popover="auto"
                role="menu"
                className="menu"
                onToggle={toggled}
                onKeyDown={arrowKeys("button:enabled")}
                onClick={() => menu.current?.hidePopover()}
            >
                <InMenu value>{openings > 0 && children}</InMenu>
            </div>
        </>
    );
}

export function MenuItem({ to, ...button }: ButtonProps) {
    return <Button role="menuitem" onClick={() => to && navigate(to)} {...button} />;
}

function place(menu: HTMLElement): void {
    const { left, right, top, bottom } = menu.previousElementSibling!.getBoundingClientRect();
    const { offsetWidth: width, offsetHeight: height } = menu;
    menu.style.left = `${Math.max(GAP, left + width + GAP < innerWidth ? left : right - width)}px`;
    menu.style.top = `${Math.max(GAP, bottom + height + GAP < innerHeight ? bottom + GAP : top - height - GAP)}px`;
    menu.querySelector<HTMLElement>("button:enabled")?.focus();
}
