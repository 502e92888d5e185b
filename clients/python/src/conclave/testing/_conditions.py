"""Checks the conditions of a commit against the earlier writes, whose positions are their revisions."""

from collections.abc import Sequence

from conclave import errors, v1

#: The writes that settle a job. They have no revision.
SETTLING = ("update_job", "ack_deliveries")
_DELETING = ("delete_entry", "delete_file")
_NAMED = ("put_entry", "add_to_entry", "put_file", *_DELETING)


def check(earlier: Sequence[v1.CommitWrite], request: v1.CommitRequest) -> None:
    """A write's own condition also sees the commit's writes before it."""
    history = [*earlier]
    for index, condition in enumerate(request.conditions):
        if not _holds(history, condition):
            raise errors.ConditionFailed("the condition does not hold", field=f"conditions[{index}]")
    for index, write in enumerate(request.writes):
        kind = kind_of(write)
        if kind in _NAMED and (own := getattr(write, kind)).HasField("condition"):
            if own.condition.WhichOneof("kind") != "revision":
                raise missing("this condition")
            if own.condition.revision != max(_life(history, own.name), default=0):
                raise errors.ConditionFailed("the condition does not hold", field=f"writes[{index}].{kind}.condition")
        if kind not in SETTLING:
            history.append(write)


def kind_of(write: v1.CommitWrite) -> str:
    return write.WhichOneof("kind") or ""


def missing(method: str) -> NotImplementedError:
    return NotImplementedError(f"FakeRoom lacks {method}; test this with conclave.testing.cluster")


def _holds(history: Sequence[v1.CommitWrite], condition: v1.CommitCondition) -> bool:
    match condition.WhichOneof("kind"):
        case "entry":
            return condition.entry.revision == max(_life(history, condition.entry.name), default=0)
        case "created":
            return condition.created.revision == min(_life(history, condition.created.name), default=0)
        case "unchanged":
            since, prefix = (condition.unchanged.since_revision, f"state/{condition.unchanged.prefix}")
            names = {name for write in history[since:] if (name := _name(write)).startswith(prefix)}
            return not any(_has_changed(history, name, since) for name in names)
        case other:
            raise missing(f"the condition {other}")


def _has_changed(history: Sequence[v1.CommitWrite], name: str, since: int) -> bool:
    """The deletion of an absent entry is no change."""
    is_written = any(_name(write) == name and kind_of(write) not in _DELETING for write in history[since:])
    return is_written or bool(_life(history[:since], name))


def _life(history: Sequence[v1.CommitWrite], name: str) -> list[int]:
    """Returns the revisions of an entry or file since its creation."""
    revisions: list[int] = []
    for revision, write in enumerate(history, 1):
        if _name(write) == name:
            revisions = [] if kind_of(write) in _DELETING else [*revisions, revision]
    return revisions


def _name(write: v1.CommitWrite) -> str:
    return str(getattr(write, kind).name) if (kind := kind_of(write)) in _NAMED else ""
