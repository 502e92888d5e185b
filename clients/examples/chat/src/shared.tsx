// The notes and files that a chat's tabs share with each other and with the model.

import { useDocument, useFiles, useRoom } from "conclave-client/react";
import { simpleDiffString as diff } from "lib0/diff";
import type { ReactNode } from "react";

export function Notes(): ReactNode {
    const text = useDocument("notes")?.doc.getText("text");
    if (!text) return null;
    const bind = (area: HTMLTextAreaElement): (() => void) => {
        const show = (): void => {
            const { index, remove, insert } = diff(area.value, text.toString());
            if (remove || insert) area.setRangeText(insert, index, index + remove);
        };
        area.oninput = () => {
            const { index, remove, insert } = diff(text.toString(), area.value);
            text.doc?.transact(() => {
                text.delete(index, remove);
                text.insert(index, insert);
            });
        };
        show();
        text.observe(show);
        return () => text.unobserve(show);
    };
    return <textarea ref={bind} aria-label="Notes" />;
}

export function Uploads(): ReactNode {
    const { files } = useRoom();
    const upload = (file?: File): unknown => file && files.write(`uploads/${file.name}`, file).catch(alert);
    return (
        <>
            {useFiles("uploads/").map(({ path }) => (
                <div key={path}>{path.replace("uploads/", "")}</div>
            ))}
            <input type="file" aria-label="Upload" onChange={({ target }) => upload(target.files?.[0])} />
        </>
    );
}
