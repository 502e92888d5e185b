// Calls `developer.logs` in MeshAgent's protocol, because only its callers get the log entries of agents.
//
// A packet starts with a message id of 8 bytes and an index of 4. Packet 0 goes on with the number of further packets
// and the message's type. The others hold the body: the length of a JSON header in 8 bytes, the header, and data.

import { address, bytesOf, currentToken, raw } from "../../data";

export interface Entry {
    /** Counts the entries of this tab. */
    number: number;
    /** The time of its arrival. */
    time: number;
    type: string;
    /** The entry's message, or else its JSON. */
    text: string;
    json: string;
}

interface Header {
    method?: string;
    chunk?: { type: string; headers?: { type?: string } };
}

interface OtelLogs {
    resourceLogs: {
        resource?: { attributes?: { key: string; value: { stringValue?: string } }[] };
        scopeLogs: { logRecords: { severityText?: string; body: { stringValue?: string } }[] }[];
    }[];
}

const PACKET_HEAD = 12;
const LENGTH_BYTES = 8;
const REOPEN_MS = 2000;
const REQUEST = {
    toolkit: "developer",
    tool: "logs",
    tool_call_id: "logs",
    arguments: { type: "control", method: "open" },
};
const decoder = new TextDecoder();
let count = 0;

/** Follows a room's entries, also after a lost connection. Returns the function that ends this. */
export function followEntries(
    room: string,
    onEntry: (entry: Entry) => void,
    onLive: (isLive: boolean) => void,
): () => void {
    let socket: WebSocket | undefined;
    let isStopped = false;
    const handle = (type: string, header: Header, data: string) => {
        const { chunk } = header;
        if (type === "room_ready") send(socket!, "room.invoke_tool", REQUEST);
        else if (type === "__response__" && header.method === "open") onLive(true);
        else if (chunk?.type === "binary") entriesOf(chunk.headers?.type ?? "", data).forEach(onEntry);
        else if (chunk || type === "__response__") socket!.close();
    };
    const reopen = () => {
        if (isStopped) return;
        onLive(false);
        setTimeout(open, REOPEN_MS);
    };
    const connect = async () => {
        // This protocol would create a room that does not exist.
        await raw.listMessages({ parent: `rooms/${room}`, pageSize: 1 });
        const token = await currentToken();
        if (isStopped) return;
        socket = new WebSocket(
            `${address.replace(/^http/, "ws")}/meshagent/rooms/${encodeURIComponent(room)}`,
            `meshagent-room.${token}`,
        );
        socket.binaryType = "arraybuffer";
        socket.onmessage = assembler(handle);
        socket.onclose = reopen;
    };
    const open = () => void connect().catch(reopen);
    open();
    return () => {
        isStopped = true;
        socket?.close();
    };
}

function send(socket: WebSocket, type: string, header: object): void {
    const json = bytesOf(JSON.stringify(header));
    const first = Uint8Array.from([...new Uint8Array(PACKET_HEAD + 4), ...bytesOf(type)]);
    new DataView(first.buffer).setUint32(PACKET_HEAD, 1);
    const second = Uint8Array.from([...new Uint8Array(PACKET_HEAD + LENGTH_BYTES), ...json]);
    const view = new DataView(second.buffer);
    view.setUint32(PACKET_HEAD - 4, 1);
    view.setBigUint64(PACKET_HEAD, BigInt(json.length));
    for (const packet of [first, second]) socket.send(packet);
}

/** Returns a handler of packets, which calls `handle` with each whole message. */
function assembler(handle: (type: string, header: Header, data: string) => void) {
    let type = "";
    let partCount = 0;
    let parts: Uint8Array[] = [];
    return ({ data }: MessageEvent<ArrayBuffer>) => {
        const packet = new DataView(data);
        if (packet.getUint32(PACKET_HEAD - 4) === 0) {
            type = decoder.decode(data.slice(PACKET_HEAD + 4));
            partCount = packet.getUint32(PACKET_HEAD);
            parts = [];
        } else if (parts.push(new Uint8Array(data, PACKET_HEAD)) === partCount) {
            const body = joined(parts);
            const end = LENGTH_BYTES + Number(new DataView(body.buffer).getBigUint64(0));
            handle(
                type,
                JSON.parse(decoder.decode(body.subarray(LENGTH_BYTES, end))) as Header,
                decoder.decode(body.subarray(end)),
            );
        }
    };
}

function joined(parts: Uint8Array[]): Uint8Array {
    const whole = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
    let offset = 0;
    for (const part of parts) {
        whole.set(part, offset);
        offset += part.length;
    }
    return whole;
}

/** Returns one entry, or one for each line of a service's output. */
function entriesOf(type: string, json: string): Entry[] {
    const entry = (type: string, text: unknown, whole = json) => ({
        number: count++,
        time: Date.now(),
        type,
        text: typeof text === "string" ? text : json,
        json: whole,
    });
    try {
        if (type !== "otel.log") return [entry(type, (JSON.parse(json) as { message?: unknown }).message)];
        return (JSON.parse(json) as OtelLogs).resourceLogs.flatMap(({ resource, scopeLogs }) => {
            const service = resource?.attributes?.find(({ key }) => key === "service.name")?.value.stringValue;
            return scopeLogs
                .flatMap(({ logRecords }) => logRecords)
                .map(({ severityText, body }) => {
                    const line = `${service ? `${service}: ` : ""}${body.stringValue ?? JSON.stringify(body)}`;
                    return entry(String(severityText || "output").toLowerCase(), line, line);
                });
        });
    } catch {
        // An agent chooses both the type and the data.
        return [entry(type, json)];
    }
}
