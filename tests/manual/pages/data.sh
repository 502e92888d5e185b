#!/bin/bash
# Checks the pages on room data. See ../pages.sh.
# shellcheck disable=SC2016,SC2034,SC2154

page_archives() {
    example 1
    prints 'paid -> invoiced' 'order/status +paid$'
    example 2
    prints lab-copy lab-fork
}

page_documents() {
    example 1
    prints plan
    conclave room sync show studio notes | grep 'A program writes, too.'

    example 2
    prints 'Buy \*\*milk'

    cp 1.json board.json
    example 3
    conclave room sync show studio .schemas/board.json | grep root_tag_ref
    sed 's/board/article/g' board.json > article.json
    ln -s "$EDITORS/node_modules" .
    node --input-type=module < "$here/boards.mjs"
    example 4
    prints Milk
}

page_editors() {
    ln -s "$EDITORS/node_modules" .
    node --input-type=module < "$here/editors.mjs"
}

page_queues() {
    conclave rooms create cafe
    example 1 ' lab ' ' cafe '
    prints '^1.1 +acked'

    conclave room queue send cafe orders 'cold tea'
    conclave room queue receive cafe orders
    conclave room queue nack cafe orders 2.1 --reject --reason timeout
    example 2 ' lab ' ' cafe '
    prints rejected:timeout
    conclave room queue peek cafe orders | grep 'cold tea'
}

page_trash() {
    example 1
    prints drafts/one.txt
    [[ $(conclave room files get attic drafts/one.txt -) == draft ]]
    example 2
    [[ $(conclave trash list attic) != *one.txt* ]]
    example 3
}
