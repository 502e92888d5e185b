"""Runs build tools and programs with a time limit."""

import contextlib
import os
import signal
import subprocess
from pathlib import Path

from kit.cluster import environment

LIMIT_SECONDS = 600
SHOWN_CHARACTERS = 1500


class ProcessFailure(Exception):
    """A process has failed, or has exceeded its time limit."""


def run(folder: Path, *command: str | Path, **variables: str) -> str:
    """Returns the standard output of a command that succeeds. Ends the processes that it leaves behind."""
    with subprocess.Popen(
        command,
        cwd=folder,
        env=environment(**variables),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        process_group=0,
    ) as process:
        try:
            output, errors = process.communicate(timeout=LIMIT_SECONDS)
        except subprocess.TimeoutExpired as error:
            raise ProcessFailure(str(error)) from None
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
    if process.returncode:
        last_words = (output + errors).strip()[-SHOWN_CHARACTERS:]
        raise ProcessFailure(f"{Path(command[0]).name} ended with {process.returncode}: {last_words}")
    return output
