// CodeMirror on a Yjs text, with the cursors of the other editors.

import { defaultKeymap } from "@codemirror/commands";
import { Compartment, EditorState } from "@codemirror/state";
import { EditorView, drawSelection, keymap, placeholder } from "@codemirror/view";
import { yCollab, yUndoManagerKeymap } from "y-codemirror.next";
import type { Awareness } from "y-protocols/awareness";
import { useEffect, useLayoutEffect, useRef, useState } from "react";

import { bytesOf, toHex } from "../../data";
import { toneOfName } from "../../ui";
import type { Draft } from "./draft";

const MAX_NAME_LENGTH = 40;
const BINDING = new Compartment();
const THEME = EditorView.theme({
    "&": { height: "100%", fontSize: "14px" },
    "&.cm-focused": { outline: "none" },
    // The names at the cursors fit between the lines.
    ".cm-scroller": { fontFamily: "inherit", lineHeight: "28px", overflow: "auto" },
    ".cm-content": { padding: "20px 22px", maxWidth: "820px" },
    "& .cm-line": { padding: "0 2px", margin: "0" },
    ".cm-placeholder": { color: "var(--muted)" },
    ".cm-cursor": { borderLeft: "2px solid var(--text)" },
    "&.cm-focused > .cm-scroller > .cm-selectionLayer .cm-selectionBackground, .cm-selectionBackground": {
        background: "color-mix(in srgb, var(--accent) 25%, transparent)",
    },
    "& .cm-ySelectionInfo": {
        opacity: "1",
        top: "-13px",
        padding: "0 5px",
        borderRadius: "4px 4px 4px 0",
        color: "var(--on-accent)",
        font: "600 11px/14px Inter, sans-serif",
    },
    ".cm-ySelectionCaretDot": { display: "none" },
});

export function Editor({
    draft,
    root,
    awareness,
    readOnly,
}: {
    draft: Draft;
    root: string;
    awareness: Awareness;
    readOnly: boolean;
}) {
    const host = useRef<HTMLDivElement>(null);
    const view = useRef<EditorView>(null);
    useEffect(() => {
        // The content policy forbids style elements. In a shadow root, CodeMirror adopts style sheets instead.
        const shadow = host.current!.shadowRoot ?? host.current!.attachShadow({ mode: "open" });
        const extensions = [
            keymap.of([...yUndoManagerKeymap, ...defaultKeymap]),
            drawSelection(),
            // A carriage return must count as a character, as it does in Yjs.
            EditorState.lineSeparator.of("\n"),
            EditorView.clipboardInputFilter.of((text) => text.replaceAll("\r\n", "\n")),
            EditorView.lineWrapping,
            EditorView.contentAttributes.of({ "aria-label": "Text of the document", tabindex: "0" }),
            placeholder("Write here. The others see it as you type."),
            BINDING.of([]),
            THEME,
        ];
        view.current = new EditorView({
            parent: shadow,
            root: shadow,
            doc: draft.doc.getText(root).toString(),
            extensions,
        });
        return () => view.current!.destroy();
    }, [draft, root]);
    useEffect(() => {
        const binding = yCollab(draft.doc.getText(root), awareness, { undoManager: draft.undo });
        // The binding's plug-ins read their settings only when they start.
        view.current!.dispatch({ effects: BINDING.reconfigure([]) });
        view.current!.dispatch({ effects: BINDING.reconfigure([binding, EditorState.readOnly.of(readOnly)]) });
    }, [draft, root, awareness, readOnly]);
    return <div ref={host} className="documents-editor" />;
}

/** Announces this editor's name, and returns the names of all editors. */
export function useEditors(awareness: Awareness | undefined, ownName: string): string[] {
    const [names, setNames] = useState<string[]>([]);
    // A layout effect listens before the editor does.
    useLayoutEffect(() => {
        if (!awareness) return;
        const changed = () => {
            const states = [...awareness.getStates()].filter(([, state]) => state.user);
            for (const [id, state] of states) if (id !== awareness.clientID) state.user = cursorOf(state.user.name);
            setNames(states.map(([, state]) => state.user.name).sort());
        };
        changed();
        awareness.on("change", changed);
        return () => awareness.off("change", changed);
    }, [awareness]);
    useEffect(() => {
        const leave = () => awareness?.setLocalState({});
        awareness?.setLocalStateField("user", { name: ownName });
        addEventListener("pagehide", leave);
        return () => removeEventListener("pagehide", leave);
    }, [awareness, ownName]);
    return names;
}

/** Replaces a peer's colours, which the binding would copy into a style attribute unchecked. */
function cursorOf(given: unknown) {
    const name = typeof given === "string" ? given.slice(0, MAX_NAME_LENGTH) : "Guest";
    const tone = toneOfName(name);
    // The binding draws a cursor again only if the text of its colour changes.
    return { name, color: `var(--${tone}) /* ${toHex(bytesOf(name))} */`, colorLight: `var(--${tone}-soft)` };
}
