// Users' values as text. JSON is handled as tokens and never as numbers, which would round 9007199254740993.

export type Value = Uint8Array | string;

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
/** Control characters other than white space. */
const CONTROL = /[^\P{Cc}\s]/u;
/** Deeper levels are not indented further, so that the output stays proportional to the input. */
const MAX_INDENT = 16;
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;

export function bytesOf(value: Value): Uint8Array {
    return typeof value === "string" ? new TextEncoder().encode(value) : value;
}

/** Returns `undefined` for binary data. */
export function textOf(value: Value): string | undefined {
    if (typeof value === "string") return value;
    try {
        const text = decoder.decode(value);
        return CONTROL.test(text) ? undefined : text;
    } catch {
        return undefined;
    }
}

export function isJson(text: string): boolean {
    try {
        JSON.parse(text);
        return true;
    } catch {
        return false;
    }
}

/** Indents JSON, and keeps each token as it is. Returns other text unchanged. */
export function indentJson(text: string): string {
    if (!isJson(text)) return text;
    let depth = 0;
    const newline = (step: number) => `\n${"  ".repeat(Math.min((depth += step), MAX_INDENT))}`;
    return Array.from(text.matchAll(JSON_TOKEN), ([token]) => {
        if (token === "{" || token === "[") return token + newline(1);
        if (token === "}" || token === "]") return newline(-1) + token;
        if (token === ",") return token + newline(0);
        return token === ":" ? ": " : token;
    }).join("");
}

/** Returns the start of a value, on one line. */
export function preview(value: Value, length = 160): string {
    const text = textOf(value) ?? `binary: ${toHex(bytesOf(value).subarray(0, length))}`;
    return text.slice(0, length).replace(/\s+/g, " ") + (text.length > length ? "…" : "");
}

export function toHex(bytes: Uint8Array): string {
    return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

export function toBase64(bytes: Uint8Array): string {
    return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

export function fromBase64(text: string): Uint8Array {
    return Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0));
}

/** Saves a file. Its type keeps the browser from showing it as a page of this origin. */
export function download(name: string, content: Value | Blob | Value[]): void {
    const href = URL.createObjectURL(new Blob([content].flat() as BlobPart[], { type: "application/octet-stream" }));
    Object.assign(document.createElement("a"), { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
