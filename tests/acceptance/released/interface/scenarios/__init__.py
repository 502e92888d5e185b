"""Plays the files `commands.txt` and `requests.txt` of the latest release. Start reading at `steps.py`."""
