"""Writes files that are large enough for the object store."""

from .files import Files


class Objects(Files):
    interval = 20.0
    permanent = 1
    fewest, most = 3, 4
    random_bytes = 520 << 10
