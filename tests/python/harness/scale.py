"""Chooses between the small form of a test, which CI runs, and its full form."""

import os
import sys


def in_full_form(test: str) -> bool:
    """True if `test` is to run. Otherwise reports it, so that `cargo xtask test` counts it as left out."""
    if "CONCLAVE_FULL" in os.environ:
        return True
    print(f"\nfull form only: {test}", file=sys.stderr)
    return False
