#!/bin/sh
# Checks that both programs in a folder have no debug information, and serve the console and SQL: sh programs.sh FOLDER
set -eu
for program in "$1/conclave" "$1/conclave-tables"; do
    sections=$(readelf --section-headers --wide "$program")
    case $sections in
        *.debug_info*) echo "$program has debug information" >&2 && exit 1 ;;
    esac
done
CONCLAVE_BIN=$1/conclave node "$(dirname "$0")/../console/installed.mjs" --sql
