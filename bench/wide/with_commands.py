"""The works on the command line. In each script, `c` is the program, `$R` the room and `$N` the size."""

import os
import shlex
import subprocess
from collections.abc import Callable

from features import QUESTION, SQL, TABLE, Input

SCRIPTS = {
    "put": "c room state put $R yardstick 1",
    "rooms: read all": "c rooms list --prefix $R- | grep -c $R-",
    "state: read all": "c room state list $R k/ | grep -c ^k/",
    "state: read one": "c room state get $R k/1",
    "state: write one": "c room state put $R k/1 changed",
    "state: fork": "c rooms fork $R fork-$R",
    "queue: load": "xargs -a records.jsonl -d '\\n' \"$CONCLAVE_BIN\" room queue send $R q",
    "queue: read all": "c room queue peek $R q --limit 100000 | grep -c kind-",
    "queue: write one": "c room queue send $R q more",
    "messages: read all": "c room messaging history $R --limit $N | grep -c kind-",
    "messages: read one": "c room messaging history $R --limit 1",
    "messages: write one": "c room messaging post $R --text more",
    "stream: load": "c room streams append $R s < records.jsonl",
    "stream: read all": "c room streams get $R s | wc -l",
    "stream: write one": "c room streams append $R s more",
    "document: read all": "c room documents get $R d | grep -o kind- | wc -l",
    "document: read one": "c room documents get $R d /m/r1",
    "document: write one": "c room documents insert $R d more",
    "files: load": "c room files put $R in",
    "files: list": "c room files list $R in | grep -c txt",
    "files: read all": "c room files get $R in out > /dev/null && ls out | wc -l",
    "files: read one": "c room files get $R in/1.txt -",
    "files: write one": "echo changed | c room files put $R - in/1.txt",
    "files: delete all": "c room files delete -r $R in",
    "large file: load": "c room files put $R blob",
    "large file: read all": "echo $(($(c room files get $R blob - | wc -c) >> 10))",
    "database: load": f"c room sql create $R db && c room sql run $R db '{TABLE}' && c room sql import $R db t records.jsonl",
    **{f"database: {name}": f"c room sql run $R db {shlex.quote(sql)} | grep -c kind-" for name, sql in SQL.items()},
    "table: load": "c room table import $R t records.jsonl",
    **{f"table: {name}": f"c room table query $R {shlex.quote(sql)} | grep -c kind-" for name, sql in SQL.items()},
    "memory: load": "c room memory create $R m && c room memory ingest $R m --file text.txt",
    "memory: recall": f"c room memory recall $R m '{QUESTION}'",
    "memory: write one": "c room memory ingest $R m --text 'one more fact'",
}
# A failure of the program ends the script, but `grep` may find nothing.
PRELUDE = 'c() { "$CONCLAVE_BIN" "$@" || kill $$; }; grep() { command grep "$@" || true; }; '


def work(script: str) -> Callable[[Input], object]:
    def run(given: Input) -> object:
        environment = os.environ | {"R": given.room, "N": str(given.size)}
        command = ["sh", "-c", PRELUDE + script]
        done = subprocess.run(command, cwd=given.folder, env=environment, capture_output=True, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"{script}: {done.stderr.decode()}")
        return int(done.stdout) if done.stdout.strip().isdigit() else None

    return run


WORKS = {name: work(script) for name, script in SCRIPTS.items()}
