"""A project with every kind of data that feature level 3 added. Start at `write.py` and `check.py`."""
