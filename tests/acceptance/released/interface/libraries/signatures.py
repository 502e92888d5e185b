"""Compares the names and signatures of two Python libraries.

Each member of a module or class is a list of words:

- A function is `def` or `async def`, and its parameters.
- An exception is `exception`, and its base classes.
- Any other member is an empty list.

A parameter is `name` or `name=default`, after a colon if it is keyword-only. The default `...` matches any other.
"""

from collections.abc import Iterator

Members = dict[str, list[str]]


def breaks(found: dict[str, Members], released: dict[str, Members]) -> Iterator[str]:
    for path, members in released.items():
        if path not in found:
            yield f"{path} is gone"
            continue
        for name, old in members.items():
            new = found[path].get(name)
            if new is None:
                yield f"{path}.{name} is gone"
            elif not is_compatible(old, new):
                yield f"{path}.{name} was `{' '.join(old)}`, and is `{' '.join(new)}`"


def is_compatible(old: list[str], new: list[str]) -> bool:
    if not old or old[0] == "exception":
        return set(old) <= set(new)
    return old[:1] == new[:1] and accepts_same_calls(old[1:], new[1:])


def accepts_same_calls(old: list[str], new: list[str]) -> bool:
    if positional(new)[: len(positional(old))] != positional(old):
        return False
    before = defaults(old)
    after = defaults(new)
    if any(not default and before.get(name) != "" for name, default in after.items()):
        return False
    return all(
        name in after and (default in ("", "...") or after[name] in (default, "..."))
        for name, default in before.items()
    )


def positional(parameters: list[str]) -> list[str]:
    return [parameter.partition("=")[0] for parameter in parameters if not parameter.startswith(":")]


def defaults(parameters: list[str]) -> dict[str, str]:
    """Maps each name to its default, which is empty for a required parameter."""
    parts = (parameter.removeprefix(":").partition("=") for parameter in parameters)
    return {name: default for name, _, default in parts}
