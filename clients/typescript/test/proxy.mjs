// A proxy for gRPC or gRPC-Web, with which a test sees the requests of a client and changes their answers.

import { once } from "node:events";
import http from "node:http";
import http2 from "node:http2";
import { buffer } from "node:stream/consumers";
import { fromBinary } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { connect } from "conclave-client";
import * as api from "conclave-client/api";

const CODES = {
    PERMISSION_DENIED: 7,
    RESOURCE_EXHAUSTED: 8,
    FAILED_PRECONDITION: 9,
    UNIMPLEMENTED: 12,
    UNAVAILABLE: 14,
};

/** Returns the trailers of a failure, which a plan throws. */
export function failure(code, reason) {
    if (!reason) return { "grpc-status": CODES[code] };
    const field = (number, value) =>
        new BinaryWriter().tag(number, WireType.LengthDelimited).bytes(Buffer.from(value)).finish();
    const detail = Buffer.concat([field(1, "type.googleapis.com/google.rpc.ErrorInfo"), field(2, field(1, reason))]);
    const status = Buffer.concat([Buffer.of(8, CODES[code]), field(3, detail)]);
    return { "grpc-status": CODES[code], "grpc-status-details-bin": status.toString("base64") };
}

function framed(message, flag = 0) {
    const prefix = Buffer.of(flag, 0, 0, 0, 0);
    prefix.writeUInt32BE(message.length, 1);
    return Buffer.concat([prefix, message]);
}

async function* responsesOf(open, request) {
    const stream = open();
    let [rest, status] = [Buffer.alloc(0), {}];
    for (const event of ["response", "trailers"]) stream.on(event, (fields) => (status = fields));
    for await (const piece of stream.end(request)) {
        rest = Buffer.concat([rest, piece]);
        for (let end; rest.length >= 5 && rest.length >= (end = 5 + rest.readUInt32BE(1)); rest = rest.subarray(end))
            yield rest.subarray(5, end);
    }
    if (status["grpc-status"] !== "0")
        throw Object.fromEntries(Object.entries(status).filter(([name]) => name.startsWith("grpc-")));
}

/** Returns a client, and the proxy through which it is connected until the test ends. It passes no WebSocket. */
export async function proxied(t, protocol, options) {
    const gateway = http2.connect(process.env.CONCLAVE_ADDRESS);
    const proxy = {
        requests: [],
        /** Replacements for values of the header `authorization`. */
        swapped: new Map(),
        /** Each changes the next request of a method. It takes the gateway's responses, and yields the client's. */
        plans: new Map(),
        sent: (name) =>
            proxy.requests
                .filter(({ method }) => method === name)
                .map(({ body }) => fromBinary(api[`${name}RequestSchema`], body)),
    };
    const server = (protocol === "grpc" ? http2 : http).createServer(async (request, reply) => {
        const { url, headers } = request;
        const closed = new Promise((resolve) => reply.on("close", resolve));
        reply.flushHeaders();
        let trailers = { "grpc-status": 0 };
        try {
            const [method, body] = [url.split("/").at(-1), await buffer(request)];
            proxy.requests.push({ method, headers, closed, body: body.subarray(5) });
            const authorization = proxy.swapped.get(headers.authorization) ?? headers.authorization;
            const head = { ":method": "POST", ":path": url, "content-type": "application/grpc", authorization };
            const open = () => {
                const stream = gateway.request(head);
                void closed.then(() => stream.close(http2.constants.NGHTTP2_CANCEL));
                return stream;
            };
            const plan = proxy.plans.get(method) ?? ((same) => same);
            proxy.plans.delete(method);
            for await (const response of plan(responsesOf(open, body))) reply.write(framed(response));
        } catch (thrown) {
            if (thrown instanceof Error) return reply.destroy(thrown);
            trailers = thrown;
        }
        const lines = Object.entries(trailers).map(([name, value]) => `${name}: ${value}\r\n`);
        if (protocol === "web") return reply.end(framed(Buffer.from(lines.join("")), 0x80));
        reply.addTrailers(trailers);
        reply.end();
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const client = connect({ address: `http://127.0.0.1:${server.address().port}`, ...options });
    t.after(async () => {
        await client.close();
        server.close();
        gateway.destroy();
    });
    await client.raw.getLimits({});
    proxy.requests.length = 0;
    return { client, raw: client.raw, proxy };
}
