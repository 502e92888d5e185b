"""The command line reads and edits rich text as Markdown."""


def test_blocks_are_edited_by_id_or_through_a_pipe(platform):
    sh = platform.sh
    edit, read = (f"conclave room documents {verb} rich notes --name bold=strong" for verb in ("edit", "markdown"))
    sh(f"conclave rooms create rich; {edit} '# Plan'; {edit} -- '- Buy **milk**'")
    heading, items = (block["id"] for block in sh.json(read))
    sh(f"{read} | sed s/milk/bread/ | {edit} --replace-all --file -")
    assert sh(f"{read} --ids").strip() == f"<!-- {heading} -->\n# Plan\n\n<!-- {items} -->\n- Buy **bread**"
    sh(f"{edit} --before {items} one; {edit} --after {items} two; {edit} --delete {heading}")
    assert not sh.succeeds(f"{edit} --replace {items} late --expected '- Buy **milk**'")
    sh(f"{edit} --replace {items} '**done**' --expected '- Buy **bread**'")
    assert sh(read).strip() == "one\n\n**done**\n\ntwo"
    assert "<strong>done</strong>" in sh("conclave room documents get rich notes")
