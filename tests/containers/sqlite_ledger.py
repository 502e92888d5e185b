"""A SQLite database whose content shows whether it is a state that a writer once had, and how old that state is."""

import contextlib
import sqlite3
from pathlib import Path

# Each commit adds one to `head.commits` and to the version of a row with an index. Some also add a row.
SCHEMA = """
create table if not exists head as select 0 as commits, 0.0 as time;
create table if not exists rows(id integer primary key, version, body);
create index if not exists bodies on rows(body);
"""
COMMIT = (
    "begin; update head set commits = commits + 1, time = (julianday() - 2440587.5) * 86400;"
    " update rows set version = version + 1, body = hex(randomblob(200))"
    " where id = (select commits * 7919 % (select max(id) from rows) + 1 from head);"
    " insert into rows(version, body) select 0, hex(randomblob(200)) from head where commits % 200 = 0; commit;"
)


def setup(mode: str, rows: int = 2000) -> str:
    """Returns SQL that starts a new ledger, or continues one."""
    numbers = f"with recursive n(i) as (select 1 union all select i + 1 from n where i < {rows})"
    fill = f"{numbers} insert or ignore into rows select i, 0, hex(randomblob(200)) from n;"
    return f"pragma journal_mode = {mode}; begin; {SCHEMA} {fill} commit;".replace("\n", " ")


def check(path: Path) -> tuple[int, float]:
    """Returns the number of commits in a sound database, and the time of the last one."""
    with contextlib.closing(sqlite3.connect(path)) as database:
        assert database.execute("pragma integrity_check").fetchall() == [("ok",)]
        commits, time = database.execute("select commits, time from head").fetchone()
        assert database.execute("select sum(version) from rows").fetchone() == (commits,)
    return commits, time
