// Short notices at the bottom of the window.

import { CircleAlert, CircleCheck } from "lucide-react";
import { type ReactNode, useEffect, useRef } from "react";

import { signedIn } from "../data/session";
import { Store, useStore } from "../data/store";
import { reworded } from "../data/wording";

const SHOWN_MS = { good: 3000, bad: 9000, action: 15_000 };
const latest = new Store<{ text: string; tone: "good" | "bad"; action?: ReactNode } | undefined>(undefined);
// An action must not run in another project, or for another person.
signedIn.subscribe(() => latest.value?.action && latest.set(undefined));

/** `action` is a button, such as Undo. */
export function toast(text: string, tone: "good" | "bad" = "good", action?: ReactNode): void {
    latest.set({ text, tone, action });
}

/** Returns an error as a sentence, which names a missing scope. */
export function describeError(error: unknown): string {
    const message = reworded(error instanceof Error ? error.message : String(error));
    const scope = (error as { metadata?: Record<string, string> } | undefined)?.metadata?.needs;
    const sentence = message.replace(/^[a-z](?=[a-z]* )/, (first) => first.toUpperCase()).replace(/\.?$/, ".");
    return scope && !message.includes(scope) ? `${sentence} It needs the scope ${scope}.` : sentence;
}

export function copy(source: string | (() => string)): void {
    const write = async () => {
        const text = typeof source === "string" ? source : source();
        if (navigator.clipboard) return navigator.clipboard.writeText(text);
        // Pages on plain HTTP have no `navigator.clipboard`.
        const fill = (event: ClipboardEvent) => {
            event.clipboardData?.setData("text/plain", text);
            event.preventDefault();
        };
        document.addEventListener("copy", fill);
        const isCopied = document.execCommand("copy");
        document.removeEventListener("copy", fill);
        if (!isCopied) throw new Error("the browser refused to copy");
    };
    write().then(
        () => toast("Copied"),
        (error) => toast(describeError(error), "bad"),
    );
}

export function Toasts() {
    const shown = useStore(latest);
    const box = useRef<HTMLDivElement>(null);
    useEffect(() => {
        // Opening it again puts it above any dialog.
        box.current?.togglePopover(false);
        if (!shown) return;
        box.current?.togglePopover(true);
        const timer = setTimeout(() => latest.set(undefined), SHOWN_MS[shown.action ? "action" : shown.tone]);
        return () => clearTimeout(timer);
    }, [shown]);
    return (
        <div aria-live="polite">
            <div ref={box} popover="manual" className="toast">
                {shown?.tone === "bad" ? <CircleAlert /> : <CircleCheck />}
                {shown?.text}
                {shown?.action}
            </div>
        </div>
    );
}
