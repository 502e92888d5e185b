// The other half of clients/python/tests/exchange.py: writes the value of each recipe, and describes all that it reads.

import { json } from "node:stream/consumers";
import { FieldInvalid, connect } from "conclave-client";

const STRANGERS = [
    new Map([[1, 2]]),
    new Set([1]),
    new Blob(["a"]),
    Promise.resolve(),
    new Error(),
    new Date(NaN),
    [undefined],
    [Uint8Array.of(1)],
    Float32Array.of(1),
    Symbol(),
    () => {},
];

const build = ([kind, content]) =>
    ({
        plain: () => content,
        integer: () => BigInt(content),
        float: () => Buffer.from(content, "hex").readDoubleBE(),
        text: () => Buffer.from(content, "hex").toString("utf16le"),
        bytes: () => Buffer.from(content, "hex"),
        list: () => content.map(build),
        object: () => Object.fromEntries(content.map(([key, field]) => [build(["text", key]), build(field)])),
        stranger: () => STRANGERS[content % STRANGERS.length],
    })[kind]();

function describe(value) {
    if (typeof value === "bigint") return ["integer", String(value)];
    if (typeof value === "number")
        return ["float", Buffer.from(Float64Array.of(value).buffer).swap64().toString("hex")];
    if (typeof value === "string") return ["text", Buffer.from(value, "utf16le").toString("hex")];
    if (value instanceof Uint8Array) return ["bytes", Buffer.from(value).toString("hex")];
    if (Array.isArray(value)) return ["list", value.map(describe)];
    if (value instanceof Object)
        return ["object", Object.entries(value).map(([key, field]) => [describe(key)[1], describe(field)])];
    return ["plain", value];
}

const { id, token, recipes } = await json(process.stdin);
const client = connect({ token });
const { state } = await client.room(id);
for (const { reason } of await Promise.allSettled(
    recipes.map((each, index) => state.put(`typescript/${index}`, build(each))),
)) {
    if (reason && !(reason instanceof FieldInvalid)) throw reason;
}
const described = [];
for await (const { key, value } of state.list()) described.push([key, describe(value)]);
console.log(JSON.stringify(described));
await client.close();
