"""Runs a handler again from its top, and gives it the results of its earlier runs in their order.

`run` has the steps and waits of one attempt, `turns` orders their results and parks the job, and `journal` makes the calls.
`output` and `failures` hold the stored forms, which all libraries share.
"""
