"""Random rows with a column of every type."""

import math
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from uuid import UUID

import pyarrow as pa

TEXTS = ["", " ", "a", "A", "tea", "007", "1.50", "NULL", "-x", "=1", "it's", 'a,"b"\r\n', "50%_", "é", "北京", "😀"]
BYTES = [b"", b"a", b"\0\xff", b"12"]
MOMENTS = [datetime(1969, 12, 31, 23, 59, 59), datetime(2026, 10, 25, 0, 30), datetime(2026, 10, 25, 1, 30)]


def decimals(*texts):
    return [Decimal(text) for text in texts]


def integers(bits):
    return {
        f"i{bits}": (pa.type_for_alias(f"int{bits}"), [-(2 ** (bits - 1)), -7, 0, 1, 5, 2 ** (bits - 1) - 1]),
        f"u{bits}": (pa.type_for_alias(f"uint{bits}"), [0, 1, 5, 2**bits - 2, 2**bits - 1]),
    }


#: The types that DuckDB has too, each with values.
SHARED = {name: column for bits in (8, 16, 32, 64) for name, column in integers(bits).items()} | {
    "flag": (pa.bool_(), [False, True]),
    "f32": (pa.float32(), [-1.5, 0.0, 0.1, 0.7, 16.99, math.inf]),
    "f64": (pa.float64(), [-math.inf, -0.0, 0.0, 0.1, 0.1 + 0.2, 16.99, 1e300, math.nan]),
    "price": (pa.decimal128(10, 2), decimals("-0.01", "0.00", "5.00", "16.99", "99999999.99")),
    "wide": (pa.decimal128(38, 18), decimals("0.1", "16.99", "12345678901234567.000000000000000001")),
    "word": (pa.string(), TEXTS),
    "essay": (pa.large_string(), TEXTS),
    "label": (pa.dictionary(pa.int32(), pa.string()), TEXTS),
    "raw": (pa.binary(), BYTES),
    "scan": (pa.large_binary(), BYTES),
    "code": (pa.binary(2), [b"\0\xff", b"12"]),
    "born": (pa.date32(), [date(1, 1, 1), date(1969, 12, 31), date(2024, 2, 29), date(9999, 12, 31)]),
    "clock": (pa.time64("us"), [time(0), time(12, 30), time(23, 59, 59, 999_999)]),
    "coarse": (pa.timestamp("s"), MOMENTS),
    "fine": (pa.timestamp("ns"), MOMENTS),
    "naive": (pa.timestamp("us"), [*MOMENTS, datetime(9999, 12, 31, 0, 0, 0, 1)]),
    "zoned": (pa.timestamp("us", "Europe/Berlin"), [moment.replace(tzinfo=UTC) for moment in MOMENTS]),
    "took": (pa.duration("us"), [timedelta(0), timedelta(seconds=-90), timedelta(days=2)]),
    "items": (pa.list_(pa.int64()), [[], [1], [1, 2], [2**63 - 1]]),
    "pair": (pa.struct({"a": pa.int64(), "b": pa.string()}), [{"a": 1, "b": "x"}, {"a": 2, "b": ""}]),
    "point": (pa.list_(pa.float32(), 2), [[0.0, 0.5], [1.0, -2.0]]),
}
ALL = SHARED | {
    "half": (pa.float16(), [0.1, 2.0]),
    "huge": (pa.decimal256(60, 2), decimals("9" * 58 + ".99", "-0.01")),
    "day": (pa.date64(), [date(2024, 2, 29)]),
    "second": (pa.time32("s"), [time(1, 2, 3)]),
    "old": (pa.timestamp("us", "Europe/Berlin"), [datetime(1880, 1, 1, tzinfo=UTC)]),
    "span": (pa.month_day_nano_interval(), [(1, 2, 3), (-1, 0, 0)]),
    "key": (pa.uuid(), [UUID(int=7).bytes]),
    "nothing": (pa.null(), []),
    "counts": (pa.map_(pa.string(), pa.int64()), [[], [("b", 1), ("a", None)]]),
    "odd": (pa.large_list(pa.float64()), [[math.nan, None, -math.inf, 5e-324]]),
    "names": (pa.list_(pa.string(), 2), [["a", None]]),
    "deep": (
        pa.list_(pa.struct({"sum": SHARED["wide"][0], "raw": pa.binary(), "born": pa.date32()})),
        [[None, {}], [{name: SHARED[of][1][-1] for name, of in [("sum", "wide"), ("raw", "raw"), ("born", "born")]}]],
    ),
}


def random_table(random, columns, count):
    arrays = {name: pa.array(random.choices([*some, None], k=count), kind) for name, (kind, some) in columns.items()}
    return pa.table({"id": range(count), **arrays})
