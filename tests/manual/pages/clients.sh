#!/bin/bash
# Checks the pages that start a reader and describe the clients. See ../pages.sh.
# shellcheck disable=SC2016,SC2034,SC2154

page_typescript() {
    left_out 1 'needs a registry; the suite libraries packs and installs the archive without one'
}
