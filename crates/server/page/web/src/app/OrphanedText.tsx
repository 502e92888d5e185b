// Offers the text of a form or document that has vanished before it was saved.

import { orphaned } from "../data";
import { useStore } from "../data/store";
import { Button, Dialog, TextArea } from "../ui";

export function OrphanedText() {
    const [first, ...rest] = useStore(orphaned);
    if (!first) return null;
    const discard = () => orphaned.set(rest);
    const footer = <Button onClick={discard}>Discard</Button>;
    return (
        <Dialog key={first.reason} wide title="Your text was not saved" footer={footer} onClose={discard}>
            <div>{first.reason} Copy what you still need.</div>
            {Object.entries(first.texts).map(([label, text]) => (
                <TextArea key={label} mono readOnly label={label} value={text} onChange={() => {}} />
            ))}
        </Dialog>
    );
}
