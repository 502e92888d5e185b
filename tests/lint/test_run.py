"""Tests `run.py` in temporary git repositories. Takes the same argument as `run.py`."""

import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

CLEAN = {
    ".gitignore": "/ignored\n",
    "ignored/unused.py": "import os\n",
    "new/typed.py": "def double(number: int) -> int:\n    return 2 * number\n",
    "new/typed.ts": "export const double = (number: number) => process.pid * number;\n",
    "new/greet": '#!/usr/bin/env node\nconsole.log("hello");\n',
    "new/quoted.sh": '#!/bin/sh\necho "$1"\n',
    "new/tests/untyped.py": "def double(number):\n    return 2 * number\n",
    "new/untyped.test.ts": "export const double = (number) => 2 * number;\n",
}
# The file that each checker must reject, in the order in which the checkers run.
BAD = {
    "ruff": ("new/tests/unused.py", "import os\n"),
    "shellcheck": (".hidden/unquoted", "#!/bin/sh\necho $1\n"),
    "eslint": ("new/undefined.mjs", "missing();\n"),
    "tsc": ("new/src/untyped.ts", CLEAN["new/untyped.test.ts"]),
    "mypy": ("new/untyped.py", CLEAN["new/tests/untyped.py"]),
}


def lint(files, packages):
    here = Path(__file__).resolve().parent
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        subprocess.run(["git", "init", "--quiet"], cwd=root, check=True)
        shutil.copytree(here, root / "tests/lint", ignore=shutil.ignore_patterns("*.py", "node_modules"))
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        command = [sys.executable, "-B", here / "run.py", packages]
        return subprocess.run(command, cwd=root, stdout=subprocess.PIPE, text=True, check=False)


class RunTest(unittest.TestCase):
    def test_clean_files_and_untyped_tests_pass(self):
        result = lint(CLEAN, PACKAGES)
        self.assertEqual(result.returncode, 0, result.stdout)
        self.assertEqual(result.stdout.splitlines()[-1], "5 passed, 0 failed")

    def test_each_checker_names_its_bad_file(self):
        lax_project = {"new/tsconfig.json": '{"compilerOptions": {"strict": false, "types": []}}'}
        result = lint(dict(BAD.values()) | lax_project, PACKAGES)
        self.assertEqual(result.returncode, 1)
        rest = result.stdout
        for checker, (name, _) in BAD.items():
            findings, _, rest = rest.partition(f"FAIL {checker}\n")
            self.assertIn(name, findings)
        self.assertEqual(rest, "0 passed, 5 failed\n")

    def test_missing_tools_fail(self):
        result = lint({}, PACKAGES / "missing")
        self.assertEqual(result.returncode, 1)
        self.assertIn("FAIL eslint", result.stdout)
        self.assertIn("FAIL tsc", result.stdout)


if __name__ == "__main__":
    PACKAGES = Path(sys.argv.pop(1)).resolve()
    outcome = unittest.main(exit=False).result
    failed = len(outcome.failures) + len(outcome.errors)
    print(f"{outcome.testsRun - failed} passed, {failed} failed")
    sys.exit(1 if failed else 0)
