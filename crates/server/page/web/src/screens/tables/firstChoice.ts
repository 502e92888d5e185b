// Opens the first row of a list whenever none is open.

import { useEffect, useState } from "react";

import { type Params, refresh, setParams } from "../../data";

/**
 * The choice enters the address, so that a new row cannot replace it. After a row was open, the lists of `methods` are
 * read again first, because they may still have a row that was just deleted.
 */
export function useFirstChoice(isOpen: boolean, choice: Params | false, ...methods: string[]): void {
    const [isListed, setListed] = useState(!isOpen);
    useEffect(() => {
        if (isOpen) return setListed(false);
        let isWanted = !isListed;
        if (isWanted)
            void Promise.all(methods.map((method) => refresh(method))).then(() => isWanted && setListed(true));
        return () => void (isWanted = false);
    }, [isOpen]);
    useEffect(() => {
        if (!isOpen && isListed && choice) setParams(choice, { replace: true });
    });
}
