import io
from random import Random

import pytest
from harness import in_full_form
from pyarrow import feather, parquet

from conclave import errors, v1

from .values import ALL, random_table

TEXT_FORMATS = ["csv", "tsv;decimal=comma", "jsonl", "json"]
#: The only columns that a format may refuse.
REFUSED = {format: ["took"] for format in [*TEXT_FORMATS, "records"]} | {"parquet": ["span"]}


def load(room, rows):
    if rows.format.startswith(("csv", "tsv")):
        rows.format += ";apostrophes=remove"
    room.raw.insert_table_rows(v1.InsertTableRowsRequest(name=f"{room.path}/tables/copy", rows=rows))


class TestRoundTrips:
    @pytest.mark.parametrize("format", [*TEXT_FORMATS, "parquet", "arrow", "feather", "records"])
    def test_export_and_import_return_equal_values_or_an_error(self, room, format):
        original = random_table(Random(format), ALL, 1_000 if in_full_form("many rows in round trips") else 60)
        room.tables.insert("t", original)
        room.tables.insert("copy", original[:0])
        doubtful = REFUSED.get(format, [])
        for names in [[name for name in ALL if name not in doubtful], ["word", "flag"], ["i8"], *zip(doubtful)]:
            request = v1.SearchTableRequest(name=f"{room.path}/tables/t", columns=names, format=format)
            try:
                load(room, room.raw.search_table(request).rows)
            except errors.FieldInvalid:
                if names[0] not in doubtful:
                    raise
                continue
            copy = room.tables.query_arrow("SELECT * FROM copy")
            for name in names:
                assert list(map(repr, copy[name].to_pylist())) == list(map(repr, original[name].to_pylist())), name
            room.tables.execute("DELETE FROM copy")

    @pytest.mark.parametrize(("format", "codec"), [("feather", "lz4"), ("arrow", "zstd"), ("parquet", "brotli")])
    def test_compressed_files_of_pyarrow_are_read(self, room, format, codec):
        original, file = random_table(Random(0), {"word": ALL["word"]}, 100), io.BytesIO()
        (parquet.write_table if format == "parquet" else feather.write_feather)(original, file, compression=codec)
        room.tables.insert("copy", original[:0])
        load(room, v1.TableData(format=format, data=file.getvalue()))
        assert room.tables.query_arrow("SELECT * FROM copy") == original
