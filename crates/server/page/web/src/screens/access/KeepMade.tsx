// Lets a revocation keep what its subject has made, and shows what that is.

import { shortName, useCall } from "../../data";
import { Checkbox } from "../../ui";
import { projectName } from "./grants";

interface Props {
    /** As `ListMade` takes it. Without one, nothing is listed. */
    maker?: string;
    value: boolean;
    onChange(value: boolean): void;
}

export function KeepMade({ maker, value, onChange }: Props) {
    const read = useCall("listMade", { parent: projectName(), maker }, { enabled: Boolean(maker) });
    const made = maker ? (read.data?.made ?? []).filter(({ ended }) => !ended) : [];
    const names = made.slice(0, SHOWN).map(({ name, description }) => description || shortName(name));
    const isCut = made.length > SHOWN || Boolean(read.data?.nextPageToken);
    const examples = names.length > 0 ? `: ${names.join(", ")}${isCut ? ", …" : ""}` : ".";
    return (
        <Checkbox
            label="Keep what it has made"
            hint={`Otherwise its keys and guests end, and its outgoing webhooks pause${examples}`}
            value={value}
            onChange={onChange}
        />
    );
}

const SHOWN = 10;
