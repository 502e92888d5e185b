"""Builds the TypeScript library's package, and compiles and runs programs against it."""

import json
import re
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

from .processes import ProcessFailure, run

PACKAGE = "conclave-client"
COMPILER_OPTIONS = {"target": "es2022", "module": "nodenext", "types": ["node"], "strict": True, "skipLibCheck": True}


class TypeScriptLibrary:
    LANGUAGE = "TypeScript"
    SOURCES = "clients/typescript"
    VARIABLE = "CONCLAVE_TYPESCRIPT_LIBRARY"
    LIST = "typescript_names"

    def __init__(self, folder: Path, packages: Path) -> None:
        self.folder = folder
        self.modules = packages / "node_modules"
        self.projects = folder / "projects"
        self.installed = self.projects / "node_modules" / PACKAGE

    def build(self) -> None:
        (self.folder / "node_modules").symlink_to(self.modules)
        run(
            self.folder / self.SOURCES,
            "npm",
            "pack",
            "--offline",
            "--loglevel=error",
            "--pack-destination",
            self.folder,
        )
        [archive] = self.folder.glob("*.tgz")
        self.installed.mkdir(parents=True)
        run(self.installed, "tar", "--extract", "--strip-components=1", "--file", archive)

    def run_programs(self, programs: Path, variables: dict[str, str]) -> None:
        project = self._new_project()
        shutil.copytree(programs / "typescript", project, dirs_exist_ok=True)
        run(project, self.modules / ".bin/tsc")
        run(project, "node", "main.js", **variables)

    def names(self) -> dict[str, list[str]]:
        """Returns the values and types that each entry point exports."""
        found = {}
        for entry, target in json.loads((self.installed / "package.json").read_text())["exports"].items():
            module = self.installed / (target if isinstance(target, str) else target["default"])
            found[PACKAGE + entry.removeprefix(".")] = sorted(set(declared_names(module)))
        return found

    def breaks(self, released: dict[str, list[str]]) -> Iterator[str]:
        """Compiles and loads a module that exports every released name again."""
        project = self._new_project()
        imports = []
        for index, (entry, names) in enumerate(released.items()):
            (project / f"entry{index}.ts").write_text(f'export {{ {", ".join(names)} }} from "{entry}";\n')
            imports.append(f'import "./entry{index}.js";\n')
        (project / "main.ts").write_text("".join(imports))
        try:
            run(project, self.modules / ".bin/tsc")
            run(project, "node", "main.js")
        except ProcessFailure as failure:
            yield from str(failure).splitlines()

    def _new_project(self) -> Path:
        project = Path(tempfile.mkdtemp(dir=self.projects))
        (project / "package.json").write_text(json.dumps({"type": "module"}))
        (project / "tsconfig.json").write_text(json.dumps({"compilerOptions": COMPILER_OPTIONS}))
        return project


def declared_names(module: Path) -> Iterator[str]:
    """Reads the exports of a module from the declarations that the compiler has written."""
    text = module.with_suffix(".d.ts").read_text()
    declaration = r"^export (?:declare )?(?:class|const|enum|function|interface|type) ([\w$]+)"
    yield from re.findall(declaration, text, re.MULTILINE)
    for names in re.findall(r"^export (?:type )?\{(.+?)\}", text, re.MULTILINE):
        yield from (name.split()[-1] for name in names.split(",") if name.strip())
    for path in re.findall(r'^export (?:type )?\* from "(.+?)"', text, re.MULTILINE):
        yield from declared_names(module.parent / path)
