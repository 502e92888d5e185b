"""Generates the packages `conclave.v1` and `conclave._generated` from the public protos.

Every build runs this file as a hook. Run it as a script before you type-check the sources.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet
from hatchling.builders.hooks.plugin.interface import BuildHookInterface

SOURCES = Path(__file__).resolve().parent / "src"
REPOSITORY = (SOURCES / "../../..").resolve()
PROTOS = REPOSITORY / "proto"


class Hook(BuildHookInterface):  # type: ignore[type-arg]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        # A source archive has the generated code in place of the protos.
        if not (SOURCES.parent / "PKG-INFO").exists():
            generate()


def generate() -> None:
    package = SOURCES / "conclave"
    for folder in ["v1", "_generated"]:
        shutil.rmtree(package / folder, ignore_errors=True)
        (package / folder).mkdir()
    files = run_protoc()
    allow_older_runtimes(package / "v1")
    for name, lines in [
        ("v1/__init__.py", exports(files)),
        ("_generated/__init__.py", iter(())),
        ("_generated/reasons.py", reasons(next(file for file in files if file.name.endswith("/error_reason.proto")))),
        ("_generated/raw.py", raw(files)),
        ("_generated/blocking_raw.py", blocking_raw(files)),
    ]:
        (package / name).write_text("\n".join(["# Written by generate.py.", *lines, ""]), encoding="utf-8")


def run_protoc() -> Sequence[FileDescriptorProto]:
    with tempfile.TemporaryDirectory() as folder:
        descriptor = Path(folder, "descriptor")
        command = [sys.executable, "-m", "grpc_tools.protoc", f"-I{PROTOS}", "--include_source_info"]
        outputs = [f"--python_out={SOURCES}", f"--pyi_out={SOURCES}", f"--descriptor_set_out={descriptor}"]
        subprocess.run([*command, *outputs, *sorted(PROTOS.glob("conclave/v1/*.proto"))], check=True)
        return FileDescriptorSet.FromString(descriptor.read_bytes()).file


def allow_older_runtimes(folder: Path) -> None:
    """Removes protoc's demand for a runtime as new as itself. An older protoc has no wheels for a new Python.

    The modules only hand a descriptor to the runtime, in the same way since protobuf 3.20.
    """
    for module in folder.glob("*_pb2.py"):
        code, count = re.subn(
            r"_runtime_version\.ValidateProtobufRuntimeVersion\([^)]*\)", "", module.read_text("utf-8")
        )
        if count != 1:
            raise RuntimeError(f"{module.name} has an unknown form")
        module.write_text(code, "utf-8")


def exports(files: Sequence[FileDescriptorProto]) -> Iterator[str]:
    for file in files:
        for name in [message.name for message in file.message_type] + [enum.name for enum in file.enum_type]:
            yield f"from .{Path(file.name).stem}_pb2 import {name} as {name}"


def reasons(file: FileDescriptorProto) -> Iterator[str]:
    """Writes an exception class for each error reason, with the remedy from the manual."""
    manual = (REPOSITORY / "docs/errors.md").read_text(encoding="utf-8")
    remedies = dict(re.findall(r"^\| `(\w+)` \|(?:[^|]*\|){3} ([^|]*) \|", manual, re.MULTILINE))
    yield "from conclave._error import ConclaveError"
    for index, value in enumerate(file.enum_type[0].value[1:], start=1):
        reason = value.name.removeprefix("ERROR_REASON_")
        yield f"class {reason.title().replace('_', '')}(ConclaveError):"
        yield f"    {comment(file, [file.ENUM_TYPE_FIELD_NUMBER, 0, 2, index])!r}"
        yield f"    reason = {reason!r}"
        yield f"    remedy = {remedies.get(reason, '')!r}"


def raw(files: Sequence[FileDescriptorProto]) -> Iterator[str]:
    yield "from collections.abc import AsyncGenerator, AsyncIterator"
    yield "from conclave import v1"
    yield "from conclave._connection import Connection"
    yield "class Raw:"
    yield "    'Every method of `conclave.v1`. Calls are retried and streams resumed where that is safe.'"
    yield "    def __init__(self, connection: Connection) -> None:"
    yield "        self._connection = connection"
    for file in files:
        for service_index, service in enumerate(file.service):
            for index, method in enumerate(service.method):
                request = method.input_type.removeprefix(".conclave.")
                response = method.output_type.removeprefix(".conclave.")
                arguments = f"'{service.name}.{method.name}', request, {response}"
                keyword, action = "async def", "await self._connection.call"
                if method.server_streaming:
                    keyword, action, response = "def", "self._connection.stream", f"AsyncGenerator[{response}, None]"
                if method.client_streaming:
                    action, request = "self._connection.exchange", f"AsyncIterator[{request}]"
                yield f"    {keyword} {snake_case(method.name)}(self, request: {request}) -> {response}:"
                yield f"        {comment(file, [file.SERVICE_FIELD_NUMBER, service_index, 2, index])!r}"
                yield f"        return {action}({arguments})"


def blocking_raw(files: Sequence[FileDescriptorProto]) -> Iterator[str]:
    yield "from conclave._generated import raw"
    yield "from conclave.blocking._loop import Blocking, iterating, waiting"
    yield "class Raw(Blocking[raw.Raw]):"
    for method in (method for file in files for service in file.service for method in service.method):
        if not method.client_streaming:
            name = snake_case(method.name)
            yield f"    {name} = {'iterating' if method.server_streaming else 'waiting'}(raw.Raw.{name})"


def comment(file: FileDescriptorProto, path: list[int]) -> str:
    location = next(location for location in file.source_code_info.location if list(location.path) == path)
    return " ".join(location.leading_comments.split())


def snake_case(name: str) -> str:
    return re.sub(r"(?<!^)(?=[A-Z])", "_", name).lower()


if __name__ == "__main__":
    generate()
