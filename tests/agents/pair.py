"""Cline and opencode, started by `conclave mesh go`, pass each other a task and a message, and each is only itself."""

import json
from collections.abc import Generator
from typing import Any

import model
from editors import CLOSING_SECONDS, statuses
from stage import Stage, until
from terminal import Terminal

type Answer = dict[str, Any]
type Calls[Result] = Generator[tuple[str, Answer], Answer, Result]

PARTNERS = {"cline": "opencode", "opencode": "cline"}


class Partner(model.Script):
    """Gives its partner a task, finishes the one that it gets, and then says so in a message."""

    def __init__(self) -> None:
        super().__init__(first_claims=None)
        self.me: Answer = {}
        self.heard: list[tuple[str, str, str]] = []
        self.plan = self.work()

    def decide(self, last: str | None, answer: Answer) -> tuple[str, Answer]:
        return next(self.plan) if last is None else self.plan.send(answer)

    def work(self) -> Calls[None]:
        self.me = yield "whoami", {}
        name = self.me["agent"]
        partner = PARTNERS[name]
        # The person's task t1 keeps both tasks back until both editors wait.
        yield "add_task", {"title": f"for {partner}", "assignee": partner, "waits_for": ["t1"]}
        while True:
            answer = yield "wait", {"after": self.after}
            self.after = answer["after"]
            for message in answer["messages"]:
                self.heard.append((message["kind"], message["from"], message["text"]))
                if message["kind"] == "task":
                    yield "claim_task", {"task": message["task"]}
                    yield "done", {"task": message["task"], "report": f"by {name}"}
                    yield "send", {"to": partner, "text": f"hello from {name}"}


def run(stage: Stage) -> str:
    stage.api("meshworks", {"name": "shop"})
    for agent in (*PARTNERS, "bystander"):
        stage.api("meshworks/shop/agents", {"name": agent, "role": agent})
    stage.mesh("task", "add", "shop", "start", "--assignee", "@ada")
    # Cline's list of servers, which is one for the whole machine, now has another agent.
    done = stage.run(stage.binary, "mesh", "setup", "shop", "bystander", "--editor", "cline", "--yes")
    assert done.returncode == 0, done.stderr
    scripts = {editor: Partner() for editor in PARTNERS}
    terminals: dict[str, Terminal] = {}
    try:
        for editor, script in scripts.items():
            terminals[editor] = start(stage, editor, script)
            until(f"{editor} starts by itself", lambda script=script: "wait" in script.calls)
        stage.mesh("task", "done", "shop", "t1")
        for editor, script in scripts.items():
            check(editor, script)
        assert {(task["title"], task.get("holder")) for task in stage.mesh("tasks", "shop", "--state", "done")} == {
            ("start", None),
            *((f"for {editor}", editor) for editor in PARTNERS),
        }
        for terminal in terminals.values():
            terminal.close()
        until("no agent waits once its terminal is closed", lambda: "waiting" not in statuses(stage), CLOSING_SECONDS)
    except AssertionError as error:
        for editor, terminal in terminals.items():
            error.add_note(f"{editor}: {scripts[editor].calls} {scripts[editor].errors[:3]}\n{terminal.last_words()}")
        raise
    return f"Cline {stage.version('cline')} and opencode {stage.version('opencode-ai')} passed a task and a message"


def check(editor: str, script: Partner) -> None:
    partner = PARTNERS[editor]
    until(f"{editor} hears from {partner}", lambda: ("message", partner, f"hello from {partner}") in script.heard)
    assert ("task", partner, f"for {editor}") in script.heard, script.heard
    assert script.me["agent"] == editor and "claim it" in script.me["rules"], script.me
    assert sum("meshcode_whoami" in name for name in script.offered) == 1, script.offered
    assert not script.errors, script.errors


def start(stage: Stage, editor: str, script: Partner) -> Terminal:
    """Chooses a model as a user does once, and then runs `go`."""
    address = f"{stage.serve(model.handler(script))}/v1"
    if editor == "cline":
        done = stage.run("cline", "auth", "-p", "openai-compatible", "-k", "dummy", "-m", "scripted", "-b", address)
        assert done.returncode == 0, done.stdout + done.stderr
        variables = {"CLINE_NO_AUTO_UPDATE": "1", "CLINE_DISABLE_CLINE_PASS_NOTICE": "1"}
    else:
        provider = {
            "npm": "@ai-sdk/openai-compatible",
            "options": {"baseURL": address, "apiKey": "dummy"},
            "models": {"scripted": {}},
        }
        settings = {"provider": {"local": provider}, "model": "local/scripted", "autoupdate": False}
        stage.write(".config/opencode/opencode.json", json.dumps(settings))
        variables = {"OPENCODE_DISABLE_MODELS_FETCH": "1", "OPENCODE_PURE": "1"}
    go = [stage.binary, "mesh", "go", editor, "--mesh", "shop", "--editor", editor, "--approve", "--yes"]
    terminal = Terminal(go, stage.environment | variables, stage.home)
    stage.callback(terminal.close)
    return terminal
