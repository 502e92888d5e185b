"""A terminal window in which nobody types."""

import contextlib
import os
import re
import select
import subprocess
import termios
import threading

# A terminal answers these questions by itself: the position of the cursor, and its own kind.
REPLIES = {b"\x1b[6n": b"\x1b[1;1R", b"\x1b[c": b"\x1b[?62c"}
ESCAPES = re.compile(r"\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*|.)")
KEPT_BYTES = 1 << 18
SHOWN_CHARACTERS = 3000


class Terminal:
    def __init__(self, command, environment, folder):
        self.master, slave = os.openpty()
        termios.tcsetwinsize(slave, (50, 160))
        self.process = subprocess.Popen(
            ["setsid", "--ctty", *command], env=environment, cwd=folder, stdin=slave, stdout=slave, stderr=slave
        )
        os.close(slave)
        self.output, self.is_open = b"", True
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        # Reading fails once the program has ended.
        with contextlib.suppress(OSError):
            while self.is_open:
                if select.select([self.master], [], [], 0.5)[0]:
                    data = os.read(self.master, KEPT_BYTES)
                    self.output = (self.output + data)[-KEPT_BYTES:]
                    os.write(self.master, b"".join(reply for question, reply in REPLIES.items() if question in data))
        os.close(self.master)

    def close(self):
        """Closes the window, so that the program gets SIGHUP."""
        self.is_open = False
        self.reader.join()

    def last_words(self):
        return " ".join(ESCAPES.sub(" ", self.output.decode(errors="replace")).split())[-SHOWN_CHARACTERS:]
