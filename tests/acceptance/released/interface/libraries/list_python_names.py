"""Prints the public API of the installed Python library as JSON, in the form that `signatures.py` describes.

The arguments are paths of modules and classes. Without any, it prints those of `PUBLIC_MODULES` and their classes.
"""

import contextlib
import dis
import inspect
import json
import pkgutil
import sys
import typing
from collections.abc import Callable, Iterator
from typing import Any

PUBLIC_MODULES = ("", ".blocking", ".errors", ".fsspec", ".langgraph", ".testing", ".v1")
BLOCKING_PARTS = ("State", "Messages", "Presence", "Documents", "Document", "Files", "Upload", "Tools", "Offer")
WRITTEN_PARTS = ("State", "Queue", "Message", "Document", "File", "Stream")
# Programs get these from a client or a room, and never import them. If a class moves, correct its path here.
RETURNED_CLASSES = {
    "Raw": "_generated.raw:Raw",
    "State": "state:State",
    "Messages": "messages:Messages",
    "Presence": "presence:Presence",
    "Documents": "documents:Documents",
    "Document": "document:Document",
    "Files": "files:Files",
    "Upload": "upload:Upload",
    "Tables": "tables:Tables",
    "Tools": "tools:Tools",
    "Offer": "tools:Offer",
    "Writer": "streams:Writer",
    **{f"{part}Writes": f"transaction:{part}Writes" for part in WRITTEN_PARTS},
    **{f"blocking {part}": f"blocking.parts:{part}" for part in BLOCKING_PARTS},
    "blocking Tables": "blocking.sql:Tables",
    "blocking Writer": "blocking.jobs:Writer",
}
# The other classes are constructed only by the library.
CONSTRUCTED_CLASSES = ("Payload", "Statement", "Reject", "Retry", "ConclaveSaver", "ConclaveFileSystem")
PROTOCOL_METHODS = ("__enter__", "__aenter__", "__iter__", "__aiter__")


def resolve(path: str) -> Any:
    return pkgutil.resolve_name(f"conclave.{RETURNED_CLASSES[path]}" if path in RETURNED_CLASSES else path)


def is_own(value: object) -> bool:
    return getattr(value, "__module__", "").startswith("conclave")


def public_paths() -> Iterator[str]:
    for suffix in PUBLIC_MODULES:
        path = f"conclave{suffix}"
        yield path
        # The descriptor lists the fields of messages, and generated errors have no members of their own.
        for name, value in exports(resolve(path)).items():
            if inspect.isclass(value) and not value.__module__.startswith(("conclave.v1", "conclave._generated")):
                yield f"{path}:{name}"
    yield from RETURNED_CLASSES


def exports(module: Any) -> dict[str, Any]:
    """Leaves out the names that a module imports for its own use."""
    if hasattr(module, "__all__"):
        return {name: getattr(module, name) for name in module.__all__}
    public = {name: value for name, value in inspect.getmembers(module) if not name.startswith("_")}
    if module.__name__ == "conclave.v1":
        return {name: value for name, value in public.items() if not inspect.ismodule(value)}
    if module.__name__ == "conclave.errors":
        return {name: value for name, value in public.items() if is_own(value)}
    return {
        name: value for name, value in public.items() if getattr(value, "__module__", "").startswith(module.__name__)
    }


def members(owner: type) -> dict[str, Any]:
    special = (*PROTOCOL_METHODS, "__init__") if owner.__name__ in CONSTRUCTED_CLASSES else PROTOCOL_METHODS
    found: dict[str, Any] = {}
    for base in filter(is_own, reversed(owner.__mro__)):
        found |= dict.fromkeys([*inspect.get_annotations(base), *instance_attributes(base)]) | dict(vars(base))
    return {name: value for name, value in found.items() if not name.startswith("_") or name in special}


def instance_attributes(owner: type) -> list[str]:
    if not inspect.isfunction(owner.__init__) or not is_own(owner.__init__):
        return []
    return [step.argval for step in dis.get_instructions(owner.__init__) if step.opname == "STORE_ATTR"]


def parameters(function: Callable[..., object]) -> Iterator[str]:
    for name, parameter in inspect.signature(function).parameters.items():
        default = "" if parameter.default is parameter.empty else f"={literal(parameter.default)}"
        if typing.get_origin(parameter.annotation) is typing.Unpack:
            [options] = typing.get_args(parameter.annotation)
            yield from (
                f":{key}" if key in options.__required_keys__ else f":{key}=..." for key in options.__annotations__
            )
        elif parameter.kind is parameter.VAR_POSITIONAL:
            yield "*=..."
        elif parameter.kind is parameter.VAR_KEYWORD:
            yield ":**=..."
        elif name != "self":
            yield f":{name}{default}" if parameter.kind is parameter.KEYWORD_ONLY else f"{name}{default}"


def literal(default: object) -> str:
    return repr(default) if isinstance(default, str | int | float) else "..."


def describe(value: Any) -> list[str]:
    if inspect.isfunction(value):
        return ["async def" if inspect.iscoroutinefunction(value) else "def", *parameters(value)]
    if inspect.isclass(value) and issubclass(value, BaseException):
        return ["exception", *(base.__name__ for base in value.__mro__[1:] if base not in (BaseException, object))]
    return []


def main() -> None:
    found = {}
    for path in sys.argv[1:] or public_paths():
        # The comparison reports a released path that is missing.
        with contextlib.suppress(*((ImportError, AttributeError) if sys.argv[1:] else ())):
            owner = resolve(path)
            values = exports(owner) if inspect.ismodule(owner) else members(owner)
            found[path] = {name: describe(values[name]) for name in sorted(values)}
    print(json.dumps(found))


if __name__ == "__main__":
    main()
