// Turns gRPC statuses into errors.

import { fromBinary } from "@bufbuild/protobuf";
import { BinaryReader, WireType, base64Decode } from "@bufbuild/protobuf/wire";
import { DurationSchema, durationMs } from "@bufbuild/protobuf/wkt";

import { ConclaveError } from "../errors.js";
import { errorClasses } from "../generated/errors.js";
import { type Status, StatusSchema } from "../generated/google/rpc/status_pb.js";

const CODES = `OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED
  RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS
  UNAUTHENTICATED`.split(/\s+/);
const TOKEN_REMEDY =
    "set the option `token` or CONCLAVE_TOKEN to a token from `conclave dev` or `conclave token create`";

export function errorOfStatus(status: Status): ConclaveError {
    const detail = (type: string) =>
        status.details.find(({ typeUrl }) => typeUrl.endsWith(`/google.rpc.${type}`))?.value;
    const info = detail("ErrorInfo");
    const [delay] = fields(detail("RetryInfo"), 1);
    const reason = text(info, 1);
    const code = CODES[status.code] ?? "UNKNOWN";
    const message = code === "UNAUTHENTICATED" ? `${status.message}; ${TOKEN_REMEDY}` : status.message;
    return new (errorClasses.get(reason) ?? ConclaveError)(message, {
        reason,
        code,
        metadata: Object.fromEntries(fields(info, 3).map((pair) => [text(pair, 1), text(pair, 2)])),
        retryAfterMs: delay && durationMs(fromBinary(DurationSchema, delay)),
    });
}

/** Returns the error in a call's trailers, or `undefined` after a success. */
export function errorOfTrailers(trailers: Record<string, unknown>): ConclaveError | undefined {
    const code = CODES[Number(trailers["grpc-status"])] ?? "UNKNOWN";
    if (code === "OK") return undefined;
    const details = trailers["grpc-status-details-bin"];
    const message = String(trailers["grpc-message"] ?? code);
    try {
        if (typeof details === "string") return errorOfStatus(fromBinary(StatusSchema, base64Decode(details)));
        return new ConclaveError(decodeURIComponent(message), { code });
    } catch (cause) {
        return new ConclaveError(message, { code, cause });
    }
}

export function parseTrailers(lines: Uint8Array): Record<string, string> {
    const pairs = new TextDecoder().decode(lines).matchAll(/^([\w-]+): *(.*)$/gm);
    return Object.fromEntries(Array.from(pairs, ([, name = "", value = ""]) => [name.toLowerCase(), value]));
}

/** Returns the values of a length-delimited field. The API's protos do not include Google's error details. */
function fields(message: Uint8Array | undefined, wanted: number): Uint8Array[] {
    const reader = new BinaryReader(message ?? new Uint8Array());
    const values = [];
    while (reader.pos < reader.len) {
        const [field, type] = reader.tag();
        if (field === wanted && type === WireType.LengthDelimited) values.push(reader.bytes());
        else reader.skip(type, field);
    }
    return values;
}

function text(message: Uint8Array | undefined, field: number): string {
    return new TextDecoder().decode(fields(message, field)[0]);
}
