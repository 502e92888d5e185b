// A banner or a lane that comes or goes would move the rows below it.

import { useEffect, useState } from "react";

/** Returns `value`, or the earlier value for as long as the mouse is over the events. */
export function useSteady<T>(value: T): T {
    const [steady, setSteady] = useState(value);
    const [isPointing, setPointing] = useState(false);
    useEffect(() => {
        const note = ({ relatedTarget, pointerType }: PointerEvent) =>
            setPointing(
                pointerType === "mouse" && relatedTarget instanceof Element && relatedTarget.matches(".rows-body *"),
            );
        addEventListener("pointerout", note);
        return () => removeEventListener("pointerout", note);
    }, []);
    if (!isPointing && steady !== value) setSteady(value);
    return steady ?? value;
}
