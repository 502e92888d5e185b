"""Runs generated statements here and in DuckDB. docs/tables.md lists the differences that this avoids."""

import math
import re
from datetime import UTC, date, datetime, time, timedelta
from random import Random

import duckdb
import pyarrow as pa
import pytest
from harness import in_full_form

from conclave import v1

from .values import SHARED, random_table

NUMBERS = ["i8", "i16", "i32", "u8", "u16", "u32", "price"]
TEXTS = ["word", "essay", "label"]
COMPARISONS = ["=", "<>", "<", "<=", ">", ">=", "IS DISTINCT FROM"]


def literal(value):
    match value:
        case None:
            return "NULL"
        case float() if not math.isfinite(value):
            return f"CAST('{value}' AS FLOAT)"
        case str():
            return "'" + value.replace("'", "''") + "'"
        case bytes():
            return f"X'{value.hex()}'"
        case datetime():
            return f"{'TIMESTAMPTZ' if value.tzinfo else 'TIMESTAMP'} '{value}'"
        case date() | time():
            return f"{type(value).__name__} '{value}'"
        case timedelta():
            return f"INTERVAL '{value.total_seconds():.0f} seconds'"
    return repr(value) if isinstance(value, dict) else str(value)


def condition(random, name, depth=1):
    one, other, third = (literal(value) for value in random.choices(SHARED[name][1], k=3))
    compare, negation = random.choice(COMPARISONS), random.choice(["", "NOT"])
    forms = [f"{name} {compare} {one}", f"{one} {compare} {name}", f"{name} IS {negation} NULL"]
    if not pa.types.is_nested(SHARED[name][0]):
        forms.append(f"{name} {negation} BETWEEN {one} AND {other}")
        forms += [] if name in ["code", "scan"] else [f"coalesce({name}, {one}) {compare} {other}"]
        items = [one, other, third, one, "NULL"][: random.randint(2, 5)]
        forms.append(f"{name} {negation} IN ({', '.join(items)})")
    if name in NUMBERS:
        forms += [f"{name} {compare} {random.choice(NUMBERS)}", f"{name} {compare} 4.995"]
    if name in TEXTS:
        forms += [f"{name} {negation} LIKE '%a_'", f"upper({name}) {compare} {one}", f"length({name}) {compare} 1"]
    form = random.choice(forms)
    if depth and random.random() < 0.5:
        second = condition(random, random.choice([name, random.choice(list(SHARED))]), depth - 1)
        negation = "" if "time '" in form + second else negation
        return f"{negation} (({form}) {random.choice(['AND', 'OR'])} ({second}))"
    return form


def comparable(value):
    match value:
        case float():
            return "NaN" if math.isnan(value) else value
        case datetime() if value.tzinfo:
            return value.astimezone(UTC)
        case pa.MonthDayNano():
            return timedelta(days=value.days, microseconds=value.nanoseconds // 1_000)
    return value


def rows(table):
    return list(zip(*([comparable(value) for value in column.to_pylist()] for column in table.columns), strict=True))


class Both:
    def __init__(self, room, table):
        self.room, self.duck = room, duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
        self.duck.from_arrow(table).create("t")
        room.tables.insert("t", table)

    def expected(self, sql):
        sql = re.sub(r"X('\w*')", r"unhex(\1)", sql)
        if sql.startswith("SELECT"):
            return rows(self.duck.sql(sql).to_arrow_table())
        return self.duck.execute(sql).fetchall()

    def query(self, sql):
        assert rows(self.room.tables.query_arrow(sql)) == self.expected(sql), sql

    def search(self, where):
        found = sorted((row["id"],) for row in self.room.tables.search("t", filter=where, columns=["id"]))
        assert found == self.expected(f"SELECT id FROM t WHERE {where} ORDER BY id"), where

    def execute(self, sql):
        assert [(self.room.tables.execute(sql),)] == self.expected(sql), sql

    def update(self, name, value, where):
        request = v1.UpdateTableRowsRequest(name=f"{self.room.path}/tables/t", filter=where)
        request.assignments.add(column=name, expression=value)
        sql = f"UPDATE t SET {name} = {value} WHERE {where}"
        assert [(self.room.raw.update_table_rows(request).row_count,)] == self.expected(sql), sql


class TestQueries:
    @pytest.mark.parametrize("seed", range(24 if in_full_form("many seeds against DuckDB") else 2))
    def test_filters_updates_and_aggregates_agree_with_duckdb(self, room, seed):
        random = Random(seed)
        both = Both(room, random_table(random, SHARED, 120))
        for name in SHARED if seed % 2 else []:
            room.tables.create_index("t", name)
        for name, (_, values) in SHARED.items():
            for _ in range(3):
                both.search(condition(random, name))
            sums = f", sum({name})" if name in [*NUMBERS, "wide"] else ""
            totals = f"count({name}), count(DISTINCT {name}), min({name}), max({name}){sums}"
            both.query(f"SELECT flag, {totals} FROM t WHERE {condition(random, name)} GROUP BY flag ORDER BY flag")
            value, where = literal(random.choice([*values, None])), f"id % 4 = 0 AND ({condition(random, name)})"
            if random.random() < 0.5:
                both.update(name, value, where)
            else:
                both.execute(f"UPDATE t SET {name} = {value} WHERE {where}")
            both.query(f"SELECT {name}, sum(id) FROM t GROUP BY {name} ORDER BY {name}")
        both.execute("UPDATE t SET price = price * 0.5 + 0.1, wide = wide - 0.1")
        both.execute(f"DELETE FROM t WHERE {condition(random, 'price')}")
        both.query("SELECT * FROM t ORDER BY id")
