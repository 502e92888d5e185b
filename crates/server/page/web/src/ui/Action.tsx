// Everything that writes. An action offers its command, names a missing scope, and says what is lost.

import { Lock, Terminal } from "lucide-react";
import { type MouseEvent, type ReactNode, useContext, useEffect, useEffectEvent, useState } from "react";

import { can, noteRefusal, refresh, useAt } from "../data";
import { Store } from "../data/store";
import { Button, type ButtonProps, CopyButton } from "./Button";
import { Dialog } from "./Dialog";
import { TextField } from "./Form";
import { releaseRows } from "./heldRows";
import { Icon } from "./Marks";
import { InMenu } from "./Menu";
import { ErrorNote } from "./States";
import { describeError, toast } from "./Toast";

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
    /** Called before the dialog opens, to reset its fields. */
    onOpen?: () => void;
    /** The dialog's fields or explanation. Without any, the dialog shows the command. */
    children?: ReactNode;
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
                aria-disabled={obstacle ? true : undefined}
                disabled={disabled || write.isRunning}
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
    const { command, loses, confirmName = "", onClose, children } = props;
    const label = props.label.replace(/…$/, "");
    const obstacle = useObstacle(props.scope);
    const [typed, setTyped] = useState("");
    const [error, setError] = useState<unknown>();
    const write = useWrite(setError);
    const footer = (
        <>
            <span className="grow">
                <CopyCommand command={command} />
            </span>
            <Button onClick={() => onClose()}>Cancel</Button>
            <Button
                type="submit"
                variant="primary"
                className={loses ? "danger" : ""}
                disabled={write.isRunning || props.disabled || typed !== confirmName || Boolean(obstacle)}
                onClick={(event) => isSecondClick(event) && event.preventDefault()}
            >
                {props.submit ?? label}
            </Button>
        </>
    );
    const submit = async () => {
        setError(undefined);
        if (await write.run(props.run, props.done)) onClose();
    };
    return (
        <Dialog title={props.title ?? label} wide={props.wide} footer={footer} onClose={onClose} onSubmit={submit}>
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

/** Runs a write that has no `Action`, such as a drop on a board. `run` returns true after success. */
export function useWrite(onError: (error: unknown) => void = (error) => toast(describeError(error), "bad")) {
    const [isRunning, setRunning] = useState(false);
    const run = async (write: () => unknown, done?: string): Promise<boolean> => {
        setRunning(true);
        try {
            await write();
            if (done) toast(done);
            return true;
        } catch (error) {
            noteRefusal(error);
            onError(error);
            return false;
        } finally {
            setRunning(false);
            void refresh().then(releaseRows);
        }
    };
    return { run, isRunning };
}

/** A write may end between the two clicks of a double click. */
function isSecondClick({ detail }: MouseEvent): boolean {
    return detail > 1;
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
