// Modal dialogs. The browser traps the focus, handles Esc, and returns the focus afterwards.

import { X } from "lucide-react";
import { type ReactNode, type SyntheticEvent, useLayoutEffect, useRef } from "react";
import { createPortal } from "react-dom";

import { Button } from "./Button";
import { InMenu } from "./Menu";

interface DialogProps {
    title: string;
    onClose(): void;
    /** Called by Enter in a field, and by a button of the type `submit`. */
    onSubmit?: () => void;
    onInput?: (event: SyntheticEvent) => void;
    footer?: ReactNode;
    wide?: boolean;
    children?: ReactNode;
}

/** React passes events from a portal to its owner, which may be a row, a menu or another form. */
const contain = (event: SyntheticEvent) => event.stopPropagation();

/** A dialog, which is open for as long as it is drawn. */
export function Dialog({ title, onClose, onSubmit, onInput, footer, wide, children }: DialogProps) {
    const submit = (event: SyntheticEvent) => {
        event.preventDefault();
        onSubmit?.();
    };
    return (
        <Modal label={title} className={wide ? "wide" : ""} onClose={onClose}>
            <form onSubmit={submit} onInput={onInput}>
                <header className="card-head">
                    <h2 className="grow clip">{title}</h2>
                    <Button variant="quiet" small icon={X} label="Close" onClick={() => onClose()} />
                </header>
                <div className="card-body padded">{children}</div>
                {footer && <footer className="card-foot">{footer}</footer>}
            </form>
        </Modal>
    );
}

/** A dialog without head or foot. With `closedby="any"`, a click beside it closes it. */
export function Modal(props: {
    label: string;
    className: string;
    closedby?: "any";
    onClose(): void;
    children: ReactNode;
}) {
    const ref = useRef<HTMLDialogElement>(null);
    useLayoutEffect(() => {
        const dialog = ref.current!;
        dialog.showModal();
        dialog.querySelector<HTMLElement>("input:enabled, textarea, select")?.focus();
        return () => dialog.close();
    }, []);
    return createPortal(
        <dialog
            ref={ref}
            className={`dialog ${props.className}`}
            aria-label={props.label}
            closedby={props.closedby}
            onClose={({ target }) => target === ref.current && props.onClose()}
            onClick={contain}
            onKeyDown={contain}
            onSubmit={contain}
            onPointerMove={contain}
        >
            <InMenu value={false}>{props.children}</InMenu>
        </dialog>,
        document.body,
    );
}
