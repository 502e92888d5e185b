"""Runs the support desk, which install.sh copies next to the tests."""

import os
import subprocess
import sys
from pathlib import Path

DESK = Path(__file__).parent.parent / "desk"
EXAMPLE_SECONDS = 120


def run(*arguments):
    # The demo then starts its own cluster, so its pool takes no job of another test.
    environment = {name: value for name, value in os.environ.items() if name != "CONCLAVE_TOKEN"}
    command = [sys.executable, *arguments]
    return subprocess.check_output(command, cwd=DESK, env=environment, text=True, timeout=EXAMPLE_SECONDS)


def test_demo_refunds_both_tickets_and_asks_for_one_approval():
    printed = run("demo.py")
    answer = "Your order arrived damaged. We refund damaged goods. Your refund is on its way. This ticket is closed.\n"
    assert [printed.count(f"{tenant}/ticket-1 is refunded: {answer}") for tenant in ("Acme", "Globex")] == [1, 1]
    assert printed.count("Mail to the supervisor") == 1


def test_own_tests_of_the_example_pass():
    assert "2 passed" in run("-m", "pytest", "--quiet")
