// Shell commands for "Copy as command". They take CONCLAVE_ADDRESS and CONCLAVE_TOKEN from the environment.

import { type Value, bytesOf, textOf, toBase64 } from "./values";

type Word = string | number | bigint | false | undefined;

export function quote(word: string): string {
    return /^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

/** Returns `conclave` with quoted arguments. Leaves out `false` and `undefined`. */
export function cli(...words: (Word | Word[])[]): string {
    const given = words.flat().filter((word) => word !== false && word !== undefined);
    return ["conclave", ...given.map((word) => quote(String(word)))].join(" ");
}

/** Returns the last arguments of a command, protected from being read as flags. */
export function operands(...words: Word[]): Word[] {
    return words.some((word) => /^-./s.test(String(word))) ? ["--", ...words] : words;
}

/** Passes a value of any size or kind to the standard input of a command. */
export function piped(value: Value, command: string): string {
    const text = textOf(value);
    // A terminal acts on the control characters in pasted text.
    if (text !== undefined && !/[^\P{Cc}\n]/u.test(text)) return `printf %s ${quote(text)} | ${command}`;
    return `printf %s ${toBase64(bytesOf(value))} | base64 -d | ${command}`;
}

/** Returns a call of an HTTP API. `path` starts with a slash, and is percent-encoded. A text is sent as it is. */
export function curl(method: string, path: string, body?: object | string): string {
    const command = `curl -sS --path-as-is --oauth2-bearer "$CONCLAVE_TOKEN" -X ${method} "$CONCLAVE_ADDRESS"${quote(path)}`;
    if (body === undefined) return command;
    const json = typeof body === "string" ? body : JSON.stringify(body, asProtoJson);
    return piped(json, `${command} -H content-type:application/json --data-binary @-`);
}

function asProtoJson(_: string, value: unknown): unknown {
    if (value instanceof Uint8Array) return toBase64(value);
    return typeof value === "bigint" ? String(value) : value;
}
