"""Runs `conclave` against the test's cluster."""

import json
import os
import shlex
import subprocess


class Refused(Exception):
    """A command has failed."""


def run(words, stdin=""):
    done = subprocess.run(words, input=stdin, capture_output=True, encoding="utf-8", timeout=60, check=False)
    if done.returncode != 0:
        raise Refused(done.stderr)
    return done.stdout


def token(*flags):
    operator = ["--hosts", os.environ["HOSTS"], "--cluster-token", os.environ["CLUSTER_TOKEN"]]
    return run([os.environ["BINARY"], "token", "create", *operator, "--name", "ada", *flags]).strip()


ADMIN = token()


def command(line, credential=ADMIN):
    flags = ["--address", os.environ["ADDRESS"], "--token", credential, "--output", "json"]
    return [os.environ["BINARY"], "room", *shlex.split(line), *flags]


def room(line, stdin="", credential=ADMIN):
    """Returns the JSON that `conclave room LINE` prints."""
    return json.loads(run(command(line, credential), stdin))


def column(name, line):
    return [row[name] for row in room(line)]
