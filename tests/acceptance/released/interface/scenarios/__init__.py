"""Plays the files `commands.txt` and `requests.txt` of a release. Start reading at `steps.py`."""
