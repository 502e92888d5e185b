// Everything that writes. An action offers its command, names a missing scope, and says what is lost.

import { Lock, Terminal } from "lucide-react";
import { type ReactNode, type SyntheticEvent, useContext, useEffect, useEffectEvent, useRef, useState } from "react";

import { author, can, orphaned, unsaved, useAt } from "../data";
import { Store } from "../data/store";
import { Button, type ButtonProps, CopyButton } from "./Button";
import { Dialog } from "./Dialog";
import { TextField } from "./Form";
import { Icon } from "./Marks";
import { InMenu } from "./Menu";
import { ErrorNote } from "./States";
import { describeError, toast } from "./Toast";
import { isSecondClick, useWrite } from "./write";

export interface ActionProps extends Pick<ButtonProps, "icon" | "variant" | "small" | "disabled"> {
    label: string;
    /** Makes the change. All reads on the screen run again afterwards. */
    run(): unknown;
    /** The same change as a shell command; see `cli` and `curl`. */
    command: string | (() => string);
    /** The scopes that the change needs; see `can`. */
    scope?: string | string[];
    /** A sentence that says what is lost. Marks the action as destructive. */
    loses?: ReactNode;
    /** A name that the person must type first. */
    confirmName?: string;
    /** The notice after success. */
    done?: string;
    /** The dialog's title, and the text of its button. Both default to the label. */
    title?: string;
    submit?: string;
    wide?: boolean;
    iconOnly?: boolean;
    /** Runs at once, without a dialog. "Copy as command" stands beside the button, as an icon or with its text. */
    direct?: boolean | "labelled";
    /** True if closing the dialog stops a running write, as it does an upload. Any other write goes on. */
    isCancellable?: boolean;
    /** Called before the dialog opens, to reset its fields. */
    onOpen?: () => void;
    /** The dialog's fields or explanation. Without any, the dialog shows the command. */
    children?: ReactNode;
    /** Stands at the dialog's end. `Change` and `Edit` show a conflict there. */
    notice?: ReactNode;
    /** Set by `Change` and `Edit`. The browser tests find all actions by it. */
    writes?: "record" | "edit";
}

/** The actions on the screen, for Ctrl K. */
export const offeredActions = new Store<{ label: string; start(): void }[]>([]);

/** A button or menu item that opens an `ActionDialog`. */
export function Action(props: ActionProps) {
    const { label, icon, small, disabled, iconOnly, loses, variant = loses ? "danger" : undefined } = props;
    const isInMenu = useContext(InMenu);
    const obstacle = useObstacle(props.scope);
    const [isOpen, setOpen] = useState(false);
    const write = useWrite();
    const isDirect = props.direct && !isInMenu && !loses;
    const start = () => {
        if (obstacle) return toast(obstacle, "bad");
        if (isDirect) return void write.run(props.run, props.done);
        props.onOpen?.();
        setOpen(true);
    };
    useOffer(disabled || small || iconOnly || isInMenu ? undefined : label, start);
    return (
        <>
            {isDirect && (
                <CopyCommand
                    command={props.command}
                    iconOnly={props.direct !== "labelled"}
                    small={small}
                    disabled={disabled}
                />
            )}
            <Button
                {...{ variant, small }}
                role={isInMenu ? "menuitem" : undefined}
                icon={obstacle ? Lock : icon}
                label={iconOnly ? label : undefined}
                title={obstacle}
                aria-disabled={obstacle || write.isRunning ? true : undefined}
                aria-busy={write.isRunning}
                data-writes={props.writes ?? (isDirect ? "direct" : "dialog")}
                disabled={disabled}
                onClick={(event) => isSecondClick(event) || start()}
            >
                {!iconOnly && label}
            </Button>
            {isOpen && <ActionDialog {...props} onClose={() => setOpen(false)} />}
        </>
    );
}

/** The form of an action. It stays open, with its draft, if the change fails. */
export function ActionDialog(props: ActionProps & { onClose(): void }) {
    const { command, loses, confirmName = "", children } = props;
    const label = props.label.replace(/…$/, "");
    const obstacle = useObstacle(props.scope);
    const [typed, setTyped] = useState("");
    const [error, setError] = useState<unknown>();
    const typing = useTyping(label);
    const write = useWrite((error) =>
        typing.isShown ? setError(error) : props.isCancellable || typing.failLate(error),
    );
    const isBlocked = write.isRunning || props.disabled || typed !== confirmName || Boolean(obstacle);
    const goesOn = write.isRunning && !props.isCancellable;
    const onClose = () => {
        if (goesOn) toast(`“${label}” cannot be cancelled, and goes on`);
        typing.isClosed = true;
        props.onClose();
    };
    const footer = (
        <>
            <span className="grow">
                <CopyCommand command={command} />
            </span>
            <Button onClick={onClose}>{goesOn ? "Leave it running" : "Cancel"}</Button>
            <Button
                type="submit"
                variant="primary"
                className={loses ? "danger" : ""}
                disabled={isBlocked}
                onClick={(event) => isSecondClick(event) && event.preventDefault()}
            >
                {props.submit ?? label}
            </Button>
        </>
    );
    const submit = async () => {
        if (isBlocked) return;
        setError(undefined);
        // A repeated submission runs nothing, and must not mark the first one's text as unsent.
        const send = async () => {
            typing.isSent = true;
            try {
                await props.run();
            } catch (error) {
                typing.isSent = false;
                throw error;
            }
        };
        if (!(await write.run(send, props.done))) return;
        if (!typing.isClosed) props.onClose();
        else if (!props.done && !props.isCancellable) toast(`“${label}” is done`);
    };
    return (
        <Dialog
            title={props.title ?? label}
            wide={props.wide}
            footer={footer}
            onClose={onClose}
            onSubmit={submit}
            onInput={typing.note}
        >
            {loses && (
                <div className="note tone-warn">
                    <Icon tone="warn" />
                    <div>{loses}</div>
                </div>
            )}
            {children ??
                (!loses && (
                    <pre className="code" tabIndex={0}>
                        {typeof command === "string" ? command : command()}
                    </pre>
                ))}
            {confirmName && <TextField label={`Type ${confirmName} to confirm`} value={typed} onChange={setTyped} />}
            <ErrorNote error={obstacle ?? error} />
            {props.notice}
        </Dialog>
    );
}

export function CopyCommand({
    command,
    iconOnly,
    ...button
}: Pick<ActionProps, "command" | "iconOnly" | "small" | "disabled">) {
    return (
        <CopyButton icon={Terminal} text={command} label="Copy as command" {...button}>
            {!iconOnly && "Copy as command"}
        </CopyButton>
    );
}

/** Returns the reason why the person cannot write now, if there is one. */
export function useObstacle(scope: string | string[] = []): string | undefined {
    if (useAt() !== undefined) return "The past is read-only. Go back to now to change it.";
    const missing = [scope].flat().find((scope) => !can(scope));
    return missing && `Needs the scope ${missing}`;
}

/** Follows the typing in a dialog, so that it is not lost if the dialog vanishes with its record or its screen. */
function useTyping(label: string) {
    const typing = useRef({
        texts: {} as Record<string, string>,
        author: author(),
        isShown: true,
        isClosed: false,
        isSent: false,
        note({ target }: SyntheticEvent) {
            const { type, labels, ariaLabel, value } = target as HTMLInputElement;
            const name = labels?.[0]?.textContent ?? ariaLabel ?? "";
            if (!/^(text|url)/.test(type) || /^Type .* to confirm$/.test(name)) return;
            typing.texts[name] = value;
            unsaved.add(typing);
        },
        /** Returns false if there is no text to offer. */
        offer(reason: string): boolean {
            const isWanted = typing.author === author() && Object.values(typing.texts).some(Boolean);
            if (isWanted) orphaned.set([...orphaned.value, { reason, texts: typing.texts }]);
            return isWanted;
        },
        failLate(error: unknown) {
            const reason = `${label}: ${describeError(error)}`;
            if (!typing.offer(reason)) toast(reason, "bad");
        },
    }).current;
    useEffect(
        () => () => {
            typing.isShown = false;
            unsaved.delete(typing);
            if (!typing.isClosed && !typing.isSent)
                typing.offer(`The form “${label}” has closed, because its screen or its record is gone.`);
        },
        [],
    );
    return typing;
}

function useOffer(label: string | undefined, begin: () => void): void {
    const start = useEffectEvent(begin);
    useEffect(() => {
        if (!label) return;
        const offer = { label, start };
        offeredActions.set([...offeredActions.value, offer]);
        return () => offeredActions.set(offeredActions.value.filter((other) => other !== offer));
    }, [label]);
}
