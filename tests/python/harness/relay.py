"""A mail relay on loopback that delivers nothing."""

import socketserver
import threading


class Relay(socketserver.ThreadingTCPServer):
    daemon_threads = True
    max_recipients = 100

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Dialogue)
        self.url = f"smtp://127.0.0.1:{self.server_address[1]}"
        #: The commands and the content of each accepted mail.
        self.mails: list[tuple[list[str], bytes]] = []
        #: The reply to a command, by its verb.
        self.replies = {"EHLO": "250-relay\r\n250-SMTPUTF8\r\n250 8BITMIME", "DATA": "354 go on"}
        threading.Thread(target=self.serve_forever, daemon=True).start()


class _Dialogue(socketserver.StreamRequestHandler):
    server: Relay

    def handle(self) -> None:
        commands = []
        self.wfile.write(b"220 relay\r\n")
        while (command := self.rfile.readline().decode().strip()) not in ("", "QUIT"):
            commands.append(command)
            if sum(earlier.startswith("RCPT") for earlier in commands) > self.server.max_recipients:
                self.wfile.write(b"452 too many recipients\r\n")
                continue
            self.wfile.write(self.server.replies.get(command[:4], "250 ok").encode() + b"\r\n")
            if command == "DATA":
                self.server.mails.append(
                    (commands, b"".join(iter(lambda: self.rfile.readline() or b".\r\n", b".\r\n")))
                )
                self.wfile.write(b"250 ok\r\n")
        self.wfile.write(b"221 goodbye\r\n")
