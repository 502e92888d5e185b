#!/bin/bash
# Runs the full form of the tests. A skipped test fails it.
set -euo pipefail
cd "$CHECKOUT"
CI=true CONCLAVE_FULL=1 exec cargo xtask test
