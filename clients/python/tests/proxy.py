"""A proxy for gRPC or gRPC-Web, with which a test sees the requests of a client and changes their answers."""

import asyncio
import base64
import os
import struct
from contextlib import aclosing, asynccontextmanager
from urllib.parse import urlsplit

import grpc
from aiohttp import web
from google.rpc.error_details_pb2 import ErrorInfo
from google.rpc.status_pb2 import Status

import conclave
from conclave import v1

DETAILS = "grpc-status-details-bin"


def failure(code, reason=None):
    status = Status(code=grpc.StatusCode[code].value[0])
    status.details.add().Pack(ErrorInfo(domain="conclave", reason=reason))
    trailers = grpc.aio.Metadata(*[(DETAILS, status.SerializeToString())] if reason else [])
    return grpc.aio.AioRpcError(grpc.StatusCode[code], grpc.aio.Metadata(), trailers, "planted")


class Proxy(grpc.GenericRpcHandler):
    def __init__(self, channel):
        #: The method, headers and bytes of each request.
        self.requests = []
        #: Replacements for values of the header `authorization`.
        self.swapped = {}
        #: Each changes the next request of a method. It takes the gateway's responses, and yields the client's.
        self.plans = {}
        self._channel = channel

    def sent(self, method):
        return [getattr(v1, f"{name}Request").FromString(data) for name, _, data in self.requests if name == method]

    async def forward(self, path, data, headers):
        method = path.rpartition("/")[2]
        self.requests.append((method, headers, data))
        metadata = [("authorization", self.swapped.get(headers["authorization"], headers["authorization"]))]

        async def responses():
            call = self._channel.unary_stream(path)(data, metadata=metadata)
            try:
                async for response in call:
                    yield response
            finally:
                call.cancel()

        async with aclosing(self.plans.pop(method, lambda same: same)(responses())) as changed:
            async for response in changed:
                yield response

    def service(self, details):
        async def serve(data, context):
            try:
                async for response in self.forward(details.method, data, dict(details.invocation_metadata)):
                    await context.write(response)
            except grpc.aio.AioRpcError as error:
                await context.abort(error.code(), error.details(), tuple(error.trailing_metadata()))

        return grpc.unary_stream_rpc_method_handler(serve)

    async def serve_web(self, request):
        data, reply, trailers = (await request.read())[5:], web.StreamResponse(), b"grpc-status: 0"
        await reply.prepare(request)
        try:
            async for response in self.forward(request.path, data, request.headers):
                await reply.write(struct.pack(">BI", 0, len(response)) + response)
        except grpc.aio.AioRpcError as error:
            details = base64.b64encode(error.trailing_metadata().get(DETAILS) or b"").rstrip(b"=")
            trailers = b"grpc-status: %d\r\n%s: %s" % (error.code().value[0], DETAILS.encode(), details)
        await reply.write(struct.pack(">BI", 0x80, len(trailers)) + trailers)
        return reply


@asynccontextmanager
async def proxied(protocol, **options):
    """Yields a client, and the proxy through which it is connected. The proxy passes no WebSocket."""
    async with grpc.aio.insecure_channel(urlsplit(os.environ["CONCLAVE_ADDRESS"]).netloc) as channel:
        proxy = Proxy(channel)
        if protocol == "grpc":
            server = grpc.aio.server(handlers=[proxy])
            port = server.add_insecure_port("127.0.0.1:0")
            await server.start()
        else:
            runner = web.ServerRunner(web.Server(proxy.serve_web, handler_cancellation=True))
            await runner.setup()
            await web.TCPSite(runner, "127.0.0.1", 0).start()
            port = runner.addresses[0][1]
        try:
            async with conclave.connect(f"http://127.0.0.1:{port}", **options) as client:
                proxy.requests.clear()
                yield client, proxy
        finally:
            await asyncio.shield(server.stop(None) if protocol == "grpc" else runner.cleanup())
