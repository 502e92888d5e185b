// The console's addresses, and the state that lives in their query.

import { useCallback } from "react";
import { navigate, usePathname, useSearch } from "wouter/use-browser-location";

import { root } from "./prefix";
import { project } from "./session";

export { navigate };
export { address, prefix, root } from "./prefix";

export type Params = Record<string, string | number | bigint | undefined>;

/** Browsers remove the segments `.` and `..`, even if they are percent-encoded. A tilde protects them. */
const DOTS = /^~*\.\.?$/;

function pathOf(segments: string[], params: Params = {}): string {
    const encoded = segments.filter(Boolean).map((part) => (DOTS.test(part) ? `~${part}` : encodeURIComponent(part)));
    return `${root}/${encoded.join("/")}${searchOf(params)}`;
}

function searchOf(params: Params, before = ""): string {
    const search = new URLSearchParams(before);
    for (const [name, value] of Object.entries(params)) {
        if (value === undefined || value === "") search.delete(name);
        else search.set(name, String(value));
    }
    return search.size > 0 ? `?${search}` : "";
}

export const paths = {
    /** Home, or `rooms`, `teams`, `pools`, `trash`, `access`, `usage` or `audit`. */
    project: (screen = "", params?: Params) => pathOf(project ? ["p", project, screen] : [], params),
    room: (room: string, tab = "", params?: Params) => pathOf(["p", project, "rooms", room, tab], params),
    queue: (room: string, queue: string, params?: Params) =>
        pathOf(["p", project, "rooms", room, "queues", queue], params),
    team: (team: string, tab = "", params?: Params) => pathOf(["p", project, "teams", team, tab], params),
    cluster: (tab = "", params?: Params) => pathOf(["cluster", tab], params),
};

/** Returns the decoded segments of the path below `/console/`. */
export function useSegments(): string[] {
    return usePathname().slice(root.length).split("/").filter(Boolean).map(decodeSegment);
}

function decodeSegment(part: string): string {
    try {
        return DOTS.test(part) ? part.slice(1) : decodeURIComponent(part);
    } catch {
        return part;
    }
}

/** Changes parameters of the query. An empty or undefined value removes its parameter. */
export function setParams(params: Params, { replace = false } = {}): void {
    const search = searchOf(params, location.search);
    // A spectator's key is in the hash.
    if (search !== location.search) navigate(location.pathname + search + location.hash, { replace });
}

/** Keeps a text in the query. Back undoes each change, except those of the filter `q` or with `replace`. */
export function useParam<T extends string = string>(
    name: string,
    fallback = "" as NoInfer<T>,
    { replace = name === "q" } = {},
): [T, (value: T | undefined) => void] {
    const set = useCallback(
        (value: T | undefined) => setParams({ [name]: value === fallback ? undefined : value }, { replace }),
        [name, fallback, replace],
    );
    return [(new URLSearchParams(useSearch()).get(name) as T | null) ?? fallback, set];
}

/** Returns the revision in `?at=`, or `undefined` for the present. */
export function useAt(): bigint | undefined {
    const [at] = useParam("at");
    return /^[1-9]\d{0,18}$/.test(at) ? BigInt(at) : undefined;
}
