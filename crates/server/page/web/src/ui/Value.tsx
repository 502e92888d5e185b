// Views, edits and compares users' values without changing a byte.

import { diffLines } from "diff";
import { ArrowRight, Download } from "lucide-react";
import { type ReactNode, useEffect, useLayoutEffect, useMemo, useRef, useState } from "react";

import {
    type Value,
    bytesOf,
    download,
    formatBytes,
    fromBase64,
    indentJson,
    isJson,
    plural,
    preview,
    textOf,
    toBase64,
    toHex,
} from "../data";
import { Button, CopyButton } from "./Button";
import { Facts, Section } from "./Card";
import { Segmented, TextArea } from "./Form";

/** Longer JSON is shown without colours, which cost an element for each token. */
const MAX_COLOURED_LENGTH = 32_000;
const DIFF_TIMEOUT_MS = 300;
const CONTEXT_LINES = 3;
/** Distance from the end within which a view follows it. */
const END_PIXELS = 20;
const JSON_LITERAL = /("[^"\\]*(?:\\.[^"\\]*)*":?|[\w.+-]+)/;

/** Code to copy: one text, or one for each language. */
export function Code({ code }: { code: string | Record<string, string> }) {
    const texts = typeof code === "string" ? { "": code } : code;
    const languages = Object.keys(texts);
    const [language, setLanguage] = useState(languages[0]!);
    const text = texts[language] ?? texts[languages[0]!] ?? "";
    return (
        <div className="section snippet">
            {languages.length > 1 && (
                <Segmented label="Language" options={languages} value={language} onChange={setLanguage} />
            )}
            <div className="code-box">
                <pre className="code" tabIndex={0}>
                    {text}
                </pre>
                <span className="code-tools">
                    <CopyButton text={text} />
                </span>
            </div>
        </div>
    );
}

interface ValueViewProps {
    value: Value;
    title?: string;
    headers?: Record<string, string>;
    /** Name of the downloaded file. */
    fileName?: string;
    /** Starts at the end, and stays there as the value grows, unless the person scrolls away. */
    follow?: boolean;
}

/** Shows a value as JSON, as text or in hexadecimal, with buttons to copy and to download it. */
export function ValueView({ value, title = "Value", headers, fileName = "value", follow }: ValueViewProps) {
    const { bytes, text, forms } = useMemo(() => formsOf(value), [value]);
    const views = [...Object.keys(forms), ...(headers ? ["Headers"] : [])];
    const [chosen, setChosen] = useState("");
    const view = views.includes(chosen) ? chosen : views[0]!;
    const box = useRef<HTMLPreElement>(null);
    const isAtEnd = useRef(true);
    useLayoutEffect(() => {
        if (follow && isAtEnd.current) box.current?.scrollTo(0, box.current.scrollHeight);
    }, [follow, value, view]);
    const notePlace = () => {
        const { scrollTop, scrollHeight, clientHeight } = box.current!;
        isAtEnd.current = scrollHeight - scrollTop - clientHeight < END_PIXELS;
    };
    return (
        <Section
            title={title}
            note={formatBytes(bytes.length)}
            actions={views.length > 1 && <Segmented label="Format" options={views} value={view} onChange={setChosen} />}
        >
            {view === "Headers" ? (
                <div className="code">
                    {Object.keys(headers!).length > 0 ? <Facts facts={headers!} /> : "No headers"}
                </div>
            ) : (
                <div className="code-box">
                    <pre ref={box} className="code" tabIndex={0} onScroll={follow ? notePlace : undefined}>
                        {follow ? forms[view] : inPieces(forms[view])}
                    </pre>
                    <span className="code-tools">
                        <CopyButton text={() => text ?? String(forms[view])} />
                        <Button
                            variant="quiet"
                            small
                            icon={Download}
                            label="Download"
                            onClick={() => download(fileName, bytes)}
                        />
                    </span>
                </div>
            )}
        </Section>
    );
}

/** Edits bytes: as text where a text field keeps them all, and otherwise as Base64. Invalid Base64 blocks the form. */
export function ValueEditor({
    label = "Value",
    value,
    onChange,
    rows = 8,
}: {
    label?: string;
    value: Uint8Array;
    onChange(value: Uint8Array): void;
    rows?: number;
}) {
    const field = useRef<HTMLTextAreaElement>(null);
    const [edited, setEdited] = useState<ReturnType<typeof draftOf>>();
    const draft = useMemo(() => (edited?.value === value ? edited : draftOf(value)), [edited, value]);
    useEffect(() => field.current?.setCustomValidity(draft.problem), [draft.problem]);
    const edit = (text: string) => {
        try {
            const value = draft.isBase64 ? fromBase64(text) : bytesOf(text);
            setEdited({ ...draft, text, value, problem: "" });
            onChange(value);
        } catch {
            setEdited({ ...draft, text, problem: "This is not valid Base64." });
        }
    };
    const kind = draft.isBase64 ? "Bytes as Base64" : isJson(draft.text) ? "JSON" : "Text";
    return (
        <TextArea
            mono
            ref={field}
            label={label}
            rows={rows}
            value={draft.text}
            onChange={edit}
            hint={draft.problem || `${kind} · ${formatBytes(value.length)}`}
        />
    );
}

/** Compares two values line by line. */
export function Diff({ before = "", after = "" }: { before?: Value; after?: Value }) {
    const parts = useMemo(() => {
        const [old, next] = [linesOf(before), linesOf(after)];
        const whole = [
            { value: old, removed: true, added: false },
            { value: next, removed: false, added: true },
        ];
        return diffLines(old, next, { timeout: DIFF_TIMEOUT_MS }) ?? whole;
    }, [before, after]);
    return (
        <pre className="code diff" tabIndex={0}>
            {parts.map(({ value, added, removed }, index) => {
                const lines = value.slice(0, -1).split("\n");
                if (added) return <ins key={index}>{inPieces(`+ ${lines.join("\n+ ")}`)}</ins>;
                if (removed) return <del key={index}>{inPieces(`− ${lines.join("\n− ")}`)}</del>;
                const hidden = lines.length - 2 * CONTEXT_LINES;
                if (hidden > 1) lines.splice(CONTEXT_LINES, hidden, `… ${plural(hidden, "unchanged line")}`);
                return <span key={index}>{inPieces(`  ${lines.join("\n  ")}`)}</span>;
            })}
        </pre>
    );
}

/** Shows the starts of an old and a new value within a line. */
export function ValueChange({ before, after }: { before?: Value; after?: Value }) {
    return (
        <span className="inline change">
            {before !== undefined && <del className="clip">{preview(before, 60)}</del>}
            {before !== undefined && after !== undefined && <ArrowRight />}
            {after !== undefined && <ins className="clip">{preview(after, 60)}</ins>}
        </span>
    );
}

function formsOf(value: Value): { bytes: Uint8Array; text?: string; forms: Record<string, ReactNode> } {
    const bytes = bytesOf(value);
    const text = textOf(value);
    if (text === undefined) return { bytes, forms: { Hex: toHex(bytes), Base64: toBase64(bytes) } };
    return { bytes, text, forms: isJson(text) ? { JSON: coloured(indentJson(text)), Raw: text } : { Raw: text } };
}

/** Splits a long text, at line ends where possible, so that the browser lays out only the pieces in view. */
function inPieces(text: ReactNode): ReactNode {
    if (typeof text !== "string" || text.length <= MAX_COLOURED_LENGTH) return text;
    return text.match(/.{1,4000}\n|.{1,4000}/gsu)!.map((piece, index) => (
        <span key={index} className="code-piece">
            {piece}
        </span>
    ));
}

function coloured(json: string): ReactNode {
    if (json.length > MAX_COLOURED_LENGTH) return json;
    return json.split(JSON_LITERAL).map((part, index) => {
        if (index % 2 === 0 || part.endsWith(":")) return part;
        return (
            <span key={index} className={part.startsWith('"') ? "toned tone-teal" : "toned tone-violet"}>
                {part}
            </span>
        );
    });
}

function draftOf(value: Uint8Array) {
    const text = textOf(value);
    // A text field turns each carriage return into a line feed.
    const isBase64 = text === undefined || text.includes("\r");
    return { value, isBase64, text: isBase64 ? toBase64(value) : text, problem: "" };
}

function linesOf(value: Value): string {
    const text = textOf(value);
    const lines = text === undefined ? toHex(bytesOf(value)).replace(/(.{35}) /g, "$1\n") : indentJson(text);
    return lines && `${lines}\n`;
}
