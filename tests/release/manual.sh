#!/bin/bash
# Runs the manual's examples.
# shellcheck source=common.sh
. "$CHECKOUT/tests/release/common.sh"
isolated env --unset=CONCLAVE_FULL CONCLAVE_BIN="$programs/conclave" python3 -B "$tests/manual/run.py"
