"""Checks that the user pages of the manual stay within their budget. Words are counted as by `wc -w`."""

import sys
from pathlib import Path

DOCS = Path(__file__).absolute().parent.parent.parent / "docs"
MAX_WORDS = 58_000
# The table of contents, and the generated references.
NOT_COUNTED = {"SUMMARY", "api", "commands", "errors", "limits", "mcp", "options", "telemetry"}


def check():
    """Ends the process if the pages are too long, and names the longest ones."""
    pages = [page for page in DOCS.glob("*.md") if page.stem not in NOT_COUNTED]
    counts = sorted(((len(page.read_text("utf-8").split()), page.name) for page in pages), reverse=True)
    total = sum(words for words, _ in counts)
    if total > MAX_WORDS:
        longest = ", ".join(f"{name} ({words:,})" for words, name in counts[:5])
        sys.exit(f"the user pages have {total:,} words, but at most {MAX_WORDS:,} are allowed; the longest: {longest}")
    print(f"{len(pages)} user pages have {total:,} of {MAX_WORDS:,} words")


if __name__ == "__main__":
    check()
