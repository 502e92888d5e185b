// Describes what a step has thrown as JSON, and rebuilds it for a later attempt.

import * as ownErrors from "../errors.js";
import { errorClasses } from "../generated/errors.js";
import { kindOf, toJson } from "../json.js";
import * as jobErrors from "./errors.js";

/** These limits keep a description far below the size of a step. */
const MAX_TEXT = 8192;
const MAX_ERRORS = 8;
const BUILT_IN = [Error, AggregateError, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError];

export type ErrorClass = abstract new (...values: never[]) => unknown;

export interface Failure {
    /** The class's name, or empty for a thrown value that is no error. */
    type: string;
    message: string;
    name?: string;
    properties?: Record<string, unknown>;
    cause?: Failure;
    errors?: Failure[];
    value?: unknown;
}

/** The classes that steps have thrown in this process. A name that two classes share stands for neither. */
const seen = new Map<string, ErrorClass | undefined>();

export function describeFailure(thrown: unknown, budget = { errors: MAX_ERRORS }): Failure {
    if (!(thrown instanceof Error) && kindOf(thrown) !== "Error")
        return { type: "", message: typeof thrown, value: fits(thrown) ? thrown : undefined };
    const error = thrown as Error & { errors?: unknown };
    const own = error.constructor as ErrorClass;
    const type = typeOf(own);
    seen.set(type, seen.has(type) && seen.get(type) !== own ? undefined : own);

    const properties: Record<string, unknown> = {};
    let room = MAX_TEXT;
    for (const [key, value] of Object.entries(error)) {
        if (["name", "message", "stack", "cause"].includes(key) || !fits(value, room)) continue;
        properties[key] = value;
        room -= toJson({ [key]: value }).length;
    }
    const describe = (inner: unknown) => (--budget.errors > 0 ? [describeFailure(inner, budget)] : []);
    return {
        type,
        message: String(error.message).slice(0, MAX_TEXT),
        name: String(error.name),
        properties,
        cause: error.cause === undefined ? undefined : describe(error.cause)[0],
        errors: error instanceof AggregateError ? error.errors.flatMap(describe) : undefined,
    };
}

/** Returns an error of the stored class, or else a `StepFailed`. It calls no constructor of the program. */
export function rebuildFailure(failure: Failure, listed: readonly ErrorClass[]): unknown {
    const { type, message, name, properties = {}, cause, errors } = failure;
    if (type === "") return failure.value;
    if (type === "DOMException") return new DOMException(message, name);
    const library = [...Object.values(ownErrors), ...Object.values(jobErrors), ...errorClasses.values()];
    const known = [...listed, ...BUILT_IN, ...library].find((one) => typeOf(one as ErrorClass) === type);
    const error = new Error(message, cause && { cause: rebuildFailure(cause, listed) });
    Object.setPrototypeOf(error, (known ?? seen.get(type) ?? jobErrors.StepFailed).prototype);
    const define = (key: string, value: unknown, enumerable: boolean) =>
        Object.defineProperty(error, key, { value, enumerable, writable: true, configurable: true });
    for (const [key, value] of Object.entries(properties)) define(key, value, true);
    if (name) define("name", name, false);
    const members = errors?.map((member) => rebuildFailure(member, listed));
    return members ? define("errors", members, false) : error;
}

/** A bundler may rename the library's classes, so these go by their `kind`. */
function typeOf(type: ErrorClass & { kind?: unknown }): string {
    const isOwn = Object.hasOwn(type, "kind") && String(type.kind).startsWith("conclave.");
    return isOwn ? String(type.kind) : type.name || "anonymous";
}

function fits(value: unknown, room = MAX_TEXT): boolean {
    try {
        return toJson(value).length <= room;
    } catch {
        return false;
    }
}
