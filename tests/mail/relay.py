"""Plays the operator's relay, which requires STARTTLS and a password, and delivers nothing."""

import base64
import os
import socketserver
import ssl
import threading
from urllib.parse import urlsplit

URL = urlsplit(os.environ["CONCLAVE_GATEWAY_MAIL_RELAY"])
SIGN_IN = b"AUTH PLAIN " + base64.b64encode(f"\0{URL.username}\0{URL.password}".encode())
REPLIES = {
    b"RCPT TO:<unknown@far.test>": b"550 no such user",
    b"RCPT TO:<later@far.test>": b"451 busy",
    b"RCPT TO:<endless@far.test>": b"250-more\r\n" * 20_000 + b"250-more",
}
# The commands and the content of each accepted mail.
accepted = []


class Dialogue(socketserver.StreamRequestHandler):
    timeout = 60

    def ask(self, reply):
        self.connection.sendall(reply + b"\r\n")
        return self.rfile.readline().rstrip()

    def handle(self):
        self.ask(b"220 relay")
        assert self.ask(b"250-relay\r\n250 STARTTLS") == b"STARTTLS"
        self.connection.sendall(b"220 go\r\n")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(os.environ["CONCLAVE_GATEWAY_SMTP_TLS_CERT"], os.environ["CONCLAVE_GATEWAY_SMTP_TLS_KEY"])
        with tls.wrap_socket(self.connection, server_side=True) as self.connection:
            self.rfile = self.connection.makefile("rb")
            self.rfile.readline()
            assert self.ask(b"250-relay\r\n250-8BITMIME\r\n250 AUTH PLAIN") == SIGN_IN
            self.take_mail()

    def take_mail(self):
        commands, reply = [], b"235 ok"
        while (command := self.ask(reply)) not in (b"DATA", b"QUIT", b""):
            commands.append(command.decode())
            reply = REPLIES.get(command, b"250 ok")
        if command == b"DATA":
            self.connection.sendall(b"354 go\r\n")
            lines = []
            while (line := self.rfile.readline()) not in (b".\r\n", b""):
                lines.append(line.removeprefix(b"."))
            accepted.append((commands, b"".join(lines)))
            self.ask(b"250 queued")
        self.connection.sendall(b"221 goodbye\r\n")


def start():
    server = socketserver.TCPServer(("127.0.0.1", URL.port), Dialogue)
    threading.Thread(target=server.serve_forever, daemon=True).start()
