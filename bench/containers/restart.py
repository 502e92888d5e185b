"""Compares the start of a container with 3,000 unchanged room files to one without files.

Run it as root: tests/containers/engine.sh python3 bench/containers/restart.py PATH_OF_CONCLAVE
"""

import os
import re
import statistics
import subprocess
import sys
import time

import engine  # type: ignore[import-not-found]  # engine.sh puts it on the path.

FILES, FILE_BYTES, ROUNDS = 3_000, 66_667, 5


def compare(binary: str) -> None:
    def seconds(line: str) -> float:
        began = time.perf_counter()
        subprocess.run([binary, *line.split()], check=True, stdout=subprocess.DEVNULL)
        return time.perf_counter() - began

    def start(flags: str) -> float:
        return seconds(f"room container run lab localhost/busybox:1 {flags} --wait -- true")

    folder = engine.folder()
    for number in range(FILES):
        (folder / str(number)).write_bytes(os.urandom(FILE_BYTES))
    seconds("rooms create lab")
    seconds(f"room files sync lab {folder}")
    print(f"first start: {start('--files /data'):.2f} s")
    rounds = [(start(""), start("--files /data")) for _ in range(ROUNDS)]
    bare, mounted = map(statistics.median, zip(*rounds, strict=True))
    print(f"without files: {bare:.2f} s; with files: {mounted:.2f} s, which is {mounted / bare:.1f} times as long")


def main(binary: str) -> None:
    command = [*engine.server_command(binary), "dev", "--ephemeral", "--containers"]
    command += ["--container-allowed-images", "localhost/*"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as dev:
        try:
            exports = next(line for line in dev.stdout or [] if "export " in line)
            os.environ.update(re.findall(r"(CONCLAVE_\w+)=(\S+)", exports))
            compare(binary)
        finally:
            dev.terminate()


if __name__ == "__main__":
    main(sys.argv[1])
