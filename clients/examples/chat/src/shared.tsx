// The notes and files that a chat's tabs share with each other and with the model.

import Collaboration from "@tiptap/extension-collaboration";
import { EditorProvider } from "@tiptap/react";
import StarterKit from "@tiptap/starter-kit";
import { useDocument, useFiles, useRoom } from "conclave-client/react";
import { type ReactNode, useMemo } from "react";

const EDITOR = { attributes: { role: "textbox", "aria-label": "Notes" } };

export function Shared(): ReactNode {
    const { files } = useRoom();
    const document = useDocument("notes")?.doc;
    const extensions = useMemo(
        () => [StarterKit.configure({ undoRedo: false }), Collaboration.configure({ document })],
        [document],
    );
    const upload = (file?: File): unknown => file && files.write(`uploads/${file.name}`, file).catch(alert);
    return (
        <aside>
            <h2>Shared notes</h2>
            {document && <EditorProvider extensions={extensions} editorProps={EDITOR} />}
            <h2>Files</h2>
            {useFiles("uploads/").map(({ path }) => (
                <div key={path}>{path.replace("uploads/", "")}</div>
            ))}
            <input type="file" aria-label="Upload" onChange={({ target }) => upload(target.files?.[0])} />
        </aside>
    );
}
