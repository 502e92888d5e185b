"""The checks that `test_tables.py` runs."""
