/** Joins the class names that are set. */
export function classes(...names: unknown[]): string {
    return names.filter(Boolean).join(" ");
}
