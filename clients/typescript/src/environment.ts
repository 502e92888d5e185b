/** Returns a variable on any server runtime, and nothing in a browser. */
export function variable(name: string): string | undefined {
    return (globalThis as { process?: { env?: Record<string, string | undefined> } }).process?.env?.[name];
}
