"""The protocol of calls between sessions, as docs/design/calls.md describes it."""
