#!/bin/bash
# Checks the pages on room data. See ../pages.sh.
# shellcheck disable=SC2016,SC2034,SC2154

page_archives() {
    example 1
    prints lab-copy lab-fork
}

page_documents() {
    example 1
    prints plan
    conclave room sync show studio notes | grep 'A program writes, too.'
}

page_editors() {
    ln -s "$EDITORS/node_modules" .
    node --input-type=module < "$here/editors.mjs"
}

page_history() {
    example 1
    prints 'paid -> invoiced' 'order/status +paid$'
}

page_listing() {
    conclave rooms create team-gold --annotation tier=gold
    conclave room messaging post studio --type chat --text 'good morning'
    example 1
    example 2
    prints team-gold 'good morning'
}

page_schemas() {
    cp 1.json board.json
    example 1
    conclave room sync show studio .schemas/board.json | grep root_tag_ref
    sed 's/board/article/g' board.json > article.json
    ln -s "$EDITORS/node_modules" .
    node --input-type=module < "$here/boards.mjs"
    example 2
    example 3
    prints Milk
}

page_secrets() {
    echo hunter2 > password.txt
    example 1 lab vault
    cmp password.txt copy.txt
}
