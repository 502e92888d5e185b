import { useEffect, useState } from "react";

/** True while a CSS media query matches. */
export function useMedia(query: string): boolean {
    const [matches, setMatches] = useState(() => matchMedia(query).matches);
    useEffect(() => {
        const media = matchMedia(query);
        media.onchange = () => setMatches(media.matches);
        return () => void (media.onchange = null);
    }, [query]);
    return matches;
}
