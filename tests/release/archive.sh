#!/bin/bash
# Unpacks the archive into `programs`, where the other checks find it, and runs the demo.
# shellcheck source=common.sh
. "$CHECKOUT/tests/release/common.sh"

mkdir programs
tar --extract --strip-components=1 --directory programs --file "$RELEASE"/packages/conclave-*.tar.gz
for program in conclave conclave-tables; do
    cmp "programs/$program" "$RELEASE/image/programs/$program"
done
cmp programs/LICENSE "$CHECKOUT/LICENSE"
for text in '^librocksdb-sys v' '^datafusion v' 'rocksdb/LICENSE.Apache: text' '^yjs [0-9]'; do
    grep --quiet "$text" programs/THIRD-PARTY-LICENSES || fail "THIRD-PARTY-LICENSES lacks $text"
done
isolated sh "$tests/release/programs.sh" "$programs"
