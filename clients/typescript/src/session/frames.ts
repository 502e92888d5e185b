// Encodes a session's frames. A body is encoded once, and gets new numbers each time that it is sent.

import { type MessageInitShape, create, toBinary } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

import { ClientFrameSchema, type ServerFrame } from "../generated/api.js";
import { prefix } from "../transport/framing.js";

export type Body = NonNullable<MessageInitShape<typeof ClientFrameSchema>["body"]>;
export type BodyName = NonNullable<Body["case"]>;
export type RequestOf<Name extends BodyName> = Extract<Body, { case: Name }>["value"];
export type ReplyOf<Name> = Extract<ServerFrame["body"], { case: Name }>["value"];

const WRITES = new Set(
    ClientFrameSchema.fields.filter(({ number }) => number >= 20 && number < 60).map((field) => field.localName),
);

export function isWrite(name: BodyName): boolean {
    return WRITES.has(name);
}

export function encodeBody<Name extends BodyName>(name: Name, value: RequestOf<Name>, subscription = 0n): Uint8Array {
    return toBinary(
        ClientFrameSchema,
        create(ClientFrameSchema, { subscription, body: { case: name, value } as Body }),
    );
}

/** Returns the pieces of a frame on the wire. */
export function framed(body: Uint8Array, sequence: number, acknowledged: number): Uint8Array[] {
    const writer = new BinaryWriter().tag(1, WireType.Varint).uint64(sequence);
    const header = writer.tag(2, WireType.Varint).uint64(acknowledged).finish();
    return [prefix(header.length + body.length), header, body];
}
