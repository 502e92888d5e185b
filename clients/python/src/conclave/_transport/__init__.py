"""Carries single attempts of calls: over gRPC where that works, and else as a browser does. Start at `links`."""
