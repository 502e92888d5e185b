"""Runs the stock command line. It takes seconds to import, so that happens once and each command is a fork."""

import ast
import asyncio
import contextlib
import functools
import gc
import importlib
import json
import os
import re
import signal
import ssl
import sys
import traceback
from multiprocessing import Pipe
from pathlib import Path


def load():
    """Imports the command line; returns the function that runs one command."""
    import certifi
    import typer.main
    from meshagent.cli.cli import app

    # Commands import these late, each for itself.
    for module in ("mcp.client.stdio", "meshagent.mcp", "openai.resources", "textual.app"):
        importlib.import_module(module)

    # Reading the root certificates is most of a short command's time.
    ssl.create_default_context = functools.cache(ssl.create_default_context)
    ssl.create_default_context(cafile=certifi.where())

    tree = typer.main.get_command(app)
    return lambda words: tree.main(words, prog_name="meshagent")


def execute(words):
    """Becomes the installed program."""
    os.execv(Path(sys.executable).with_name("meshagent"), ["meshagent", *words])


def child(run, words, variables, stem):
    """In a fork: runs one command on the files named by `stem`; returns its status."""
    os.chdir(stem.parent)
    for descriptor, ending, mode in ((0, ".in", os.O_RDONLY), (1, ".out", os.O_WRONLY), (2, ".err", os.O_WRONLY)):
        os.dup2(os.open(stem.with_suffix(ending), mode), descriptor)
    sys.stdin, sys.stdout = open(0, closefd=False), open(1, "w", buffering=1, closefd=False)  # noqa: SIM115
    os.environ.clear()
    os.environ.update(variables)
    sys.argv = ["meshagent", *words]
    try:
        run(words)
    except SystemExit as e:
        if not isinstance(e.code, str):
            return e.code or 0
        print(e.code, file=sys.stderr)
    except BaseException:  # noqa: BLE001
        traceback.print_exc()
    finally:
        sys.stdout.flush()
    return 1


def serve(pipe, run):
    """Starts, polls and ends commands until the kit is gone; then ends those that are left."""
    running, ended = set(), {}
    try:
        while True:
            verb, what = pipe.recv()
            if verb == "start":
                if (pid := os.fork()) == 0:
                    try:
                        pipe.close()
                        os.setpgid(0, 0)
                        os._exit(child(run, *what))
                    finally:
                        os._exit(1)
                with contextlib.suppress(OSError):
                    os.setpgid(pid, pid)
                running.add(pid)
                pipe.send(pid)
                continue
            if what in running:
                if verb == "end":
                    os.killpg(what, signal.SIGKILL)
                done, status = os.waitpid(what, 0 if verb == "end" else os.WNOHANG)
                if done:
                    running.remove(what)
                    ended[what] = os.waitstatus_to_exitcode(status)
            pipe.send(ended.get(what))
    finally:
        for pid in running:
            os.killpg(pid, signal.SIGKILL)


class Launcher:
    """The process that commands are forked from. Make it before any thread, socket or event loop."""

    def __init__(self, fork):
        # Garbage collection would slow the import down, and would copy the memory of each fork.
        gc.disable()
        run = load() if fork else execute
        gc.freeze()
        gc.enable()
        self.pipe, far = Pipe()
        if os.fork() == 0:
            try:
                self.pipe.close()
                os.setsid()
                serve(far, run)
            finally:
                os._exit(0)
        far.close()

    def ask(self, verb, what):
        self.pipe.send((verb, what))
        return self.pipe.recv()


class Command:
    """One run of `meshagent` and what it has printed so far."""

    def __init__(self, launcher, words, variables, stem, stdin):
        self.launcher, self.stem = launcher, stem
        self.name = " ".join(words[:3]).split(" -")[0]
        for ending, text in ((".in", stdin), (".out", ""), (".err", "")):
            stem.with_suffix(ending).write_text(text)
        self.pid = launcher.ask("start", (words, variables, stem))

    @property
    def status(self):
        """None while it runs."""
        return self.launcher.ask("poll", self.pid)

    @property
    def out(self):
        return self.stem.with_suffix(".out").read_text(errors="replace")

    @property
    def err(self):
        return self.stem.with_suffix(".err").read_text(errors="replace")

    @property
    def last_words(self):
        out, err = (re.sub(r"[\s─-╿]+", " ", text) for text in (self.out, self.err))
        return f"{out[-200:]} {err[-300:]}".strip()

    @property
    def word(self):
        """The last word printed, which is the id after `create` and its like."""
        return self.out.split()[-1]

    @property
    def value(self):
        """The object or list printed last: some commands print JSON, others Python."""
        starts = [m.start() for m in re.finditer(r"^[\[{]", self.out, re.MULTILINE)]
        if not starts:
            raise ValueError(f"`{self.name}` printed no value: {self.last_words}")
        try:
            return json.loads(self.out[starts[-1] :])
        except ValueError:
            return ast.literal_eval(self.out[starts[-1] :])

    @property
    def rows(self):
        """The table printed, as a list of dictionaries with names in lower case."""
        lines = [[c.strip() for c in re.split("[┃│]", line)[1:-1]] for line in re.findall("^[┃│].*", self.out, re.MULTILINE)]
        return [dict(zip(map(str.lower, lines[0]), cells)) for cells in lines[1:]]

    async def wait(self):
        while self.status is None:
            await asyncio.sleep(0.02)
        return self

    def end(self):
        self.launcher.ask("end", self.pid)
