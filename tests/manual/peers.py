"""Servers on loopback that stand for the other parties of the examples, and accept everything."""

import http.server
import json
import socketserver
import threading


class Web(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


class ModelProvider(Web):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps({"has_key": self.headers["authorization"] == "Bearer sk-..."}).encode())


class Relay(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 relay\r\n")
        for command in self.rfile:
            if command == b"DATA\r\n":
                self.wfile.write(b"354 go\r\n")
                while self.rfile.readline() not in (b".\r\n", b""):
                    pass
            self.wfile.write(b"250 ok\r\n")


def start(scheme, handler):
    server = socketserver.TCPServer(("127.0.0.1", 0), handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"{scheme}://127.0.0.1:{server.server_address[1]}"


def start_web_server():
    return start("http", Web)


def start_model_provider():
    return start("http", ModelProvider)


def start_relay():
    return start("smtp", Relay)
