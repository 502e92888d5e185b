#!/bin/bash
# Runs the kit `released`.
# shellcheck source=common.sh
. "$CHECKOUT/tests/release/common.sh"
python3 "$tests/acceptance/released/run.py" --binary "$programs/conclave" --source "$CHECKOUT"
