"""Checks of the client libraries. Start reading at `checks.py`."""
