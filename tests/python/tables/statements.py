"""Runs whole generated statements here and in DuckDB. docs/tables.md lists the differences that this avoids."""

import math
from collections import Counter
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from random import Random

import duckdb
import pyarrow as pa
import pytest
from harness import in_full_form

from conclave import errors

from .functions import AGGREGATES, CASTS, FUNCTIONS

MOMENTS = [datetime(2024, 1, 31, 8), datetime(2024, 2, 1, 7, 59), datetime(2024, 2, 29), datetime(2025, 6, 1, 20, 30)]
COLUMNS = {
    "id": (pa.int64(), [1, 2, 3, 4, 5]),
    "n": (pa.int64(), [-7, 0, 2, 2, 50, 100]),
    "x": (pa.float64(), [-2.5, 0.0, 0.25, 1.5, 64.0]),
    "price": (pa.decimal128(10, 2), [Decimal("-0.50"), Decimal("16.99"), Decimal("2.50")]),
    "word": (pa.string(), ["", " a b ", "Tea", "tea", "a,b,c", "é北"]),
    "born": (pa.date32(), [moment.date() for moment in MOMENTS]),
    "sent": (pa.timestamp("us"), MOMENTS),
    "due": (pa.timestamp("us"), MOMENTS),
}
#: The columns of three small tables, whose names sort against the order in which they are joined.
JOINED = {"orders": ["n", "id", "word"], "customers": ["id", "x"], "areas": ["word", "id", "price"]}
JOINS = ["", "LEFT", "RIGHT", "FULL"]
SPANS = ["1 day", "24 hours", "36 hours", "1 month", "30 days", "29 days", "-1 minute", "1 year", "0 seconds"]
FRAMES = [
    "",
    "ROWS BETWEEN 1 PRECEDING AND 2 FOLLOWING",
    "ROWS 2 PRECEDING",
    "ROWS BETWEEN 1 FOLLOWING AND 2 FOLLOWING",
]
COMPARISONS = ["=", "<>", "<", "<=", ">", ">="]


def joins(random):
    def join(left, right, keys):
        kind = random.choice(JOINS)
        return random.choice(
            [f"{left} {kind} JOIN {right} USING ({random.choice(keys)})", f"{left} NATURAL {kind} JOIN {right}"]
        )

    two = join("orders", random.choice(["customers", "(SELECT id, x + 1 AS x FROM customers) AS customers"]), ["id"])
    tables = random.choice([two, join(two, "areas", ["id", "id, word"]), join("areas", f"({two})", ["id, word"])])
    yield f"SELECT * FROM {tables}"
    yield f"SELECT id, n FROM {tables} WHERE id {random.choice(COMPARISONS)} 3"
    yield f"SELECT orders.id AS own, customers.id AS other, id + 1 AS next FROM {two}"
    yield f"SELECT id, count(*), sum(n) FROM {tables} GROUP BY id HAVING id IS NULL OR id <> 2 ORDER BY id"
    yield f"WITH kept AS (SELECT * EXCLUDE (x) FROM {two}) SELECT * FROM {join('kept', 'areas', ['id'])}"
    yield f"SELECT customers.* FROM orders {random.choice(JOINS)} JOIN customers ON orders.id <= customers.id - 2"
    yield f"SELECT * FROM orders {random.choice(['SEMI', 'ANTI'])} JOIN customers USING (id)"
    yield "SELECT n, x FROM orders CROSS JOIN customers"
    negation = random.choice(["", "NOT"])
    yield f"SELECT n FROM orders WHERE id {negation} IN (SELECT id FROM customers WHERE x > {random.choice([0, 99])})"
    yield f"SELECT n FROM orders WHERE {negation} EXISTS (SELECT 1 FROM customers WHERE customers.id = orders.id)"
    total = random.choice(["sum(n)", "count(*)", "max(n)"])
    yield f"SELECT id, (SELECT {total} FROM orders WHERE orders.id = customers.id) AS total FROM customers"


def set_operations(random):
    def part():
        return f"SELECT {columns} FROM t WHERE row_id % {random.randint(1, 4)} = 0"

    def operator():
        return random.choice(["UNION", "EXCEPT", "INTERSECT"]) + random.choice(["", " ALL"])

    columns = random.choice(["id", "id, word", "n + 1, price"])
    yield f"{part()} {operator()} {part()}"
    yield f"{part()} {operator()} {part()} {operator()} {part()}"
    yield f"SELECT id FROM orders {operator()} SELECT n FROM t"


def windows(random):
    partition = random.choice(["", "PARTITION BY id", "PARTITION BY word"])
    direction = random.choice(["NULLS FIRST", "NULLS LAST", "DESC NULLS LAST"])
    total = random.choice(["sum(n)", "sum(price)", "count(x)", "min(word)", "max(sent)", "avg(x)", "last_value(n)"])
    yield f"SELECT row_id, {total} OVER ({partition} ORDER BY row_id {random.choice(FRAMES)}) FROM t"
    place = random.choice(["row_number()", "ntile(3)", "lag(n)", "lead(n, 2, 0)", "nth_value(n, 2)", "first_value(x)"])
    yield f"SELECT row_id, {place} OVER ({partition} ORDER BY n {direction}, row_id) FROM t"
    rank = random.choice(["rank()", "dense_rank()", "percent_rank()", "cume_dist()", "sum(id)"])
    key = random.choice(["n", "word", f"due - sent - INTERVAL '{random.choice(SPANS[:3])}'"])
    yield f"SELECT row_id, {rank} OVER ({partition} ORDER BY {key} {direction}) FROM t"
    yield "SELECT row_id, sum(n) OVER (ORDER BY sent RANGE INTERVAL '1 day' PRECEDING) FROM t"
    grouping = random.choice(["ROLLUP", "CUBE"])
    yield f"SELECT n * 2, price > 2.5, sum(id), grouping(n * 2) FROM t GROUP BY {grouping} (n * 2, price > 2.5)"


def spans(random):
    one, other = (f"INTERVAL '{span}'" for span in random.choices(SPANS, k=2))
    compare, sign = random.choice(COMPARISONS), random.choice("+-")
    yield f"SELECT row_id FROM t WHERE due - sent {compare} {one}"
    yield f"SELECT row_id FROM t WHERE now() - sent {compare} {one}"
    yield f"SELECT row_id, due - sent BETWEEN {one} AND {other}, due - sent IN ({one}, {other}) FROM t"
    yield f"SELECT {one} {compare} {other}"
    yield f"SELECT row_id, born {sign} {one}, sent {sign} {one}, born {sign} {one} {compare} due FROM t"
    yield f"SELECT row_id, CASE WHEN n > 1 THEN {one} ELSE {other} END AS span FROM t ORDER BY span, row_id"
    # DuckDB's `greatest` takes any month for longer than any number of days, unlike its comparisons.
    days = f"INTERVAL '{random.choice(SPANS[:3])}'"
    yield f"SELECT id, min(due - sent + {one}), max(greatest(due - sent, {days})) FROM t GROUP BY id"
    yield "SELECT row_id, born - DATE '2024-02-01', born + id::INT, extract(epoch FROM due - sent) FROM t"


def comparable(value):
    match value:
        case bool() | None:
            return value
        case int() | float() | Decimal():
            return "NaN" if math.isnan(value) else float(f"{value:.9g}") + 0.0
        case datetime():
            return value.astimezone(UTC).replace(tzinfo=None) if value.tzinfo else value
        case date():
            return datetime.combine(value, time())
        case pa.MonthDayNano():
            return timedelta(days=30 * value.months + value.days, microseconds=value.nanoseconds // 1_000)
        case list():
            return tuple(map(comparable, value))
    return value


class Both:
    def __init__(self, room, random):
        self.room, self.duck = room, duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
        self.duck.execute("SET TimeZone = 'UTC'")
        self.differences = []
        for name, columns in {"t": list(COLUMNS), **JOINED}.items():
            count = 40 if name == "t" else 7
            arrays = {
                column: pa.array(random.choices([*COLUMNS[column][1], None], k=count), COLUMNS[column][0])
                for column in columns
            }
            table = pa.table({"row_id": range(count), **arrays} if name == "t" else arrays)
            self.duck.from_arrow(table).create(name)
            room.tables.insert(name, table)

    def compare(self, sql, in_duckdb=None):
        def rows(table):
            found = zip(*(map(comparable, column.to_pylist()) for column in table.columns), strict=True)
            return list(enumerate(found)) if "ORDER BY" in sql.rpartition(")")[2] else found

        expected = Counter(rows(self.duck.sql(in_duckdb or sql).to_arrow_table()))
        try:
            found = Counter(rows(self.room.tables.query_arrow(sql)))
        except errors.SqlInvalid as error:
            self.differences.append(f"{sql}\n  is refused: {error}")
            return
        if found != expected:
            self.differences.append(f"{sql}\n  gives {list(found - expected)[:2]}\n  not {list(expected - found)[:2]}")

    def store(self, sql, table="t"):
        self.room.tables.execute(sql)
        self.duck.execute(sql)
        self.compare(f"SELECT * FROM {table} -- after {sql}")

    def check(self):
        assert not self.differences, "\n".join(self.differences)


class TestStatements:
    @pytest.mark.parametrize("seed", range(20 if in_full_form("many seeds of whole statements") else 1))
    def test_joins_set_operations_windows_and_spans_agree_with_duckdb(self, room, seed):
        random = Random(seed)
        both = Both(room, random)
        for kind in [joins, set_operations, windows, spans] * 3:
            for sql in kind(random):
                # DuckDB's semi and anti joins name no side.
                both.compare(sql.replace("SEMI", "LEFT SEMI").replace("ANTI", "LEFT ANTI"), sql)
        both.store("UPDATE t SET n = n * 1.15, id = x")
        both.store("INSERT INTO t (n, id) VALUES (2.5, -0.5), (7, 1.49)")
        both.store("INSERT INTO customers SELECT id, x FROM orders FULL JOIN customers USING (id)", "customers")
        both.check()

    def test_functions_and_casts_agree_with_duckdb(self, room):
        both = Both(room, Random(0))
        for forms, statement in [
            (FUNCTIONS + CASTS, "SELECT row_id, {} AS result FROM t"),
            (AGGREGATES, "SELECT id, {} AS result FROM t GROUP BY id"),
        ]:
            for form in forms:
                both.compare(*(statement.format(side) for side in form.split(" => ")))
        both.check()
