import cProfile
import math
import pstats

import numpy as np
import pytest

from conclave import v1
from conclave._table_values import decode_records, encode_records


def test_vector_of_a_hundred_times_the_length_takes_as_many_calls():
    def calls(vector):
        with cProfile.Profile() as profile:
            [row] = decode_records(encode_records([{"v": vector}]))
        assert row == {"v": list(vector)}
        return pstats.Stats(profile).total_calls

    for form in [np.array, np.ndarray.tolist]:
        short, long = (calls(form(np.arange(length, dtype=np.float32) / 3)) for length in (16, 1600))
        assert long < 2 * short


@pytest.mark.parametrize(
    ("odd", "kind"),
    [
        (-0.0, "real"),
        (math.inf, "real"),
        (math.nan, "real"),
        (2**53 + 1, "integer"),
        (True, "boolean"),
        ("1234567", "text"),
    ],
)
def test_odd_item_among_floats_keeps_its_type_and_value(odd, kind):
    row = {"v": [0.1] * 9 + [odd, 1e300]}
    items = [{"real": 0.1}] * 9 + [{kind: odd}, {"real": 1e300}]
    expected = v1.TableRecords(records=[{"fields": [{"name": "v", "value": {"list": {"values": items}}}]}])
    assert encode_records([row]) == expected.SerializeToString()
    assert repr(decode_records(expected.SerializeToString())) == repr([row])


def test_empty_and_missing_values_stay_apart():
    rows = [{}, {"list": [], "record": {}, "none": None, "gap": [0.5] * 8 + [None], "inner": [[], {}, None]}]
    assert decode_records(encode_records(rows)) == rows
