"""Runs the manual's shell examples against `conclave dev`, as pages.sh describes. Arguments select pages.

The examples use fixed ports and leave processes behind, so the suite `quickstart` runs this in its own namespaces.
"""

import os
import re
import subprocess
import sys
import tempfile
import textwrap
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import peers
import words

HERE = Path(__file__).absolute().parent
DOCS = HERE.parent.parent / "docs"
BLOCK = re.compile(r"(?ms)^ *```(\w+)\n(.*?)^ *```")
LANGUAGES = ["sh", "js", "toml", "yaml"]
# Three starts of MeshAgent's command line can take over a minute on a busy machine.
PAGE_SECONDS = 150
# Exit status of a page that lacks a program.
SKIPPED = 77
# Pages that have a cluster of their own, and so can run beside the others.
INDEPENDENT = {"hosts", "models", "operations"}
# Pages whose shell examples another test runs.
OTHER_TESTS = {
    *["commits", "files", "http", "memory", "quickstart", "state", "table-files", "tables"],  # suites/quickstart.rs
    "calls",  # clients/python/tests/test_docs.py, which can offer its tools
    "kubernetes",  # cargo xtask kube
    *["commands", "options"],  # generated references, whose blocks are not examples
}


def blocks(page, language):
    found = BLOCK.findall((DOCS / f"{page}.md").read_text("utf-8"))
    return [textwrap.dedent(code) for kind, code in found if kind == language]


def start_cluster(folder, environment):
    """Returns the process, and the variables that it tells the user to export."""
    flags = "--hosts 1 --shards 1 --smtp-listen 127.0.0.1:2525 --mail-domains example.test"
    command = ["conclave", "dev", *flags.split(), "--mail-relay", peers.start_relay()]
    dev = subprocess.Popen(command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True)
    exports = next(line for line in dev.stdout if "export " in line)
    return dev, dict(re.findall(r"(CONCLAVE_\w+)=(\S+)", exports))


def call(function, folder, environment):
    """Calls a function of pages.sh, and returns its exit status."""
    log = folder / "log"
    with log.open("w") as output:
        command = ["timeout", str(PAGE_SECONDS), "bash", HERE / "pages.sh", function]
        status = subprocess.call(command, cwd=folder, env=environment, stdout=output, stderr=output)
    if status == SKIPPED:
        print(f"skipped: {function}: {log.read_text('utf-8').strip()}", file=sys.stderr)
    elif status:
        tails = [file.read_text("utf-8", "replace")[-600:] for file in (folder / "printed", log)]
        print(f"FAILED {function}, with status {status}:", *tails, sep="\n")
    return status


def check(page, root, environment):
    folder = root / page
    folder.mkdir()
    for language in [*LANGUAGES, "json"]:
        for number, code in enumerate(blocks(page, language), start=1):
            (folder / f"{number}.{language}").write_text(code, "utf-8")
    if status := call(f"page_{page.replace('-', '_')}", folder, environment):
        return status == SKIPPED
    if forgotten := sorted(file.stem for file in folder.glob("*.sh")):
        print(f"FAILED {page}: pages.sh neither runs nor leaves out the examples {forgotten}")
    return not forgotten


def main(root):
    pages = {file.stem for file in DOCS.glob("*.md") if any(blocks(file.stem, language) for language in LANGUAGES)}
    (root / "bin").mkdir()
    (root / "bin/conclave").symlink_to(os.environ["CONCLAVE_BIN"])
    environment = {
        "PATH": f"{root}/bin:{os.environ['PATH']}",
        "HOME": str(root),
        "TMPDIR": str(root),
        "EDITORS": os.environ.get("CONCLAVE_EDITORS", str(HERE.parent / "editors")),
        "FULL": os.environ.get("CONCLAVE_FULL", ""),
        "MESHAGENT": os.environ.get("CONCLAVE_MESHAGENT", ""),
        "MODEL": peers.start_model_provider(),
        "WEB": peers.start_web_server(),
    }
    if not environment["FULL"]:
        print("full form only: manual: the example of MeshAgent's command line", file=sys.stderr)
    dev, exports = start_cluster(root, environment)
    environment |= exports
    try:
        assert call("prepare", root, environment) == 0
        with ThreadPoolExecutor(1) as shared, ThreadPoolExecutor(1) as beside:
            results = {
                page: (beside if page in INDEPENDENT else shared).submit(check, page, root, environment)
                for page in sys.argv[1:] or sorted(pages - OTHER_TESTS)
            }
        return [page for page, passed in results.items() if not passed.result()]
    finally:
        dev.kill()
        dev.wait()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as temporary:
        failed = main(Path(temporary))
    if failed:
        sys.exit(f"the examples of these pages fail: {failed}")
    if not sys.argv[1:]:
        words.check()
