import { useLayoutEffect } from "react";

import { usePreference } from "../data";
import { useMedia } from "../ui";

/** Applies the theme. It follows the system's until the person chooses the other one. */
export function useTheme() {
    const system = useMedia("(prefers-color-scheme: dark)") ? "dark" : "light";
    const [theme, choose] = usePreference<string | undefined>("theme", system);
    useLayoutEffect(() => void (document.documentElement.dataset.theme = theme), [theme]);
    const other = theme === "dark" ? "light" : "dark";
    return { other, toggle: () => choose(other === system ? undefined : other) };
}
