"""Codex and Gemini CLI, started by `conclave mesh go`, finish a person's ten tasks without further input."""

import collections
import json
import threading

import model
from stage import WITHIN_SECONDS, until
from terminal import Terminal

TASKS = 10
# Far below the five minutes after which a silent window ends by itself.
CLOSING_SECONDS = 60


def through_the_bridge(stage):
    """Both agents work in one checkout."""
    return work(stage, {"codex": "shop", "gemini": "shop"}, [])


def over_http(stage):
    return work(stage, {"codex": "server", "gemini": "page"}, ["--http"])


def work(stage, folders, flags):
    first_claims = threading.Barrier(len(folders), timeout=WITHIN_SECONDS)
    scripts, terminals = {editor: model.Script(first_claims) for editor in folders}, {}
    try:
        for editor, script in scripts.items():
            terminals[editor] = start(stage, editor, stage.home / folders[editor], script, flags)
            until(f"{editor} starts by itself", lambda script=script: "wait" in script.calls)
        until("both agents wait", lambda: statuses(stage) == {"waiting"})
        holders = give_tasks(stage)
        assert holders.keys() == scripts.keys(), holders
        assert not any(script.errors for script in scripts.values())
        until("both agents wait again", lambda: statuses(stage) == {"waiting"})
        for terminal in terminals.values():
            terminal.close()
        until("no agent waits once its terminal is closed", lambda: "waiting" not in statuses(stage), CLOSING_SECONDS)
    except AssertionError as error:
        for editor, terminal in terminals.items():
            error.add_note(
                f"{editor}: {scripts[editor].calls[-20:]} {scripts[editor].errors[:3]}\n{terminal.last_words()}"
            )
        raise
    codex, gemini = stage.version("@openai/codex"), stage.version("@google/gemini-cli")
    return f"Codex {codex} finished {holders['codex']} tasks, and Gemini CLI {gemini} finished {holders['gemini']}"


def give_tasks(stage):
    """Adds the tasks, and returns how many each agent has finished."""
    for number in range(TASKS):
        stage.mesh("task", "add", "shop", f"chore {number}")
    until("all tasks are closed", lambda: not stage.mesh("tasks", "shop"))
    tasks = stage.mesh("tasks", "shop", "--state", "done")
    assert len(tasks) == TASKS, tasks
    for task in tasks:
        assert (task["by"], task["attempt"], task["report"]) == (
            "@ada",
            1,
            f"{task['holder']} finished {task['title']}",
        ), task
    heard = [message["task"] for message in stage.mesh("inbox", "shop")]
    assert sorted(heard) == sorted(task["id"] for task in tasks), heard
    return collections.Counter(task["holder"] for task in tasks)


def statuses(stage):
    return {agent["status"] for agent in stage.mesh("board", "shop")["agents"]}


def start(stage, editor, folder, script, flags):
    """Does what a user does once (choosing a model, trusting the folder), and then runs `go`."""
    folder.mkdir(exist_ok=True)
    address = stage.serve(model.handler(script))
    variables, arguments = {}, []
    if editor == "codex":
        stage.write(
            ".codex/config.toml",
            'model_provider = "scripted"\ncheck_for_update_on_startup = false\n'
            f'[model_providers.scripted]\nname = "scripted"\nbase_url = "{address}/v1"\n'
            f'[projects."{folder}"]\ntrust_level = "trusted"\n',
        )
    else:
        settings = {
            "security": {"auth": {"selectedType": "gemini-api-key"}},
            "general": {"enableAutoUpdate": False, "enableAutoUpdateNotification": False},
            "privacy": {"usageStatisticsEnabled": False},
        }
        stage.write(".gemini/settings.json", json.dumps(settings))
        stage.write(".gemini/trustedFolders.json", json.dumps({str(folder): "TRUST_FOLDER"}))
        variables, arguments = {"GEMINI_API_KEY": "dummy", "GOOGLE_GEMINI_BASE_URL": address}, ["--model", "flash"]
    go = [
        stage.binary,
        "mesh",
        "go",
        editor,
        "--mesh",
        "shop",
        "--editor",
        editor,
        "--dir",
        folder,
        "--approve",
        "--yes",
    ]
    terminal = Terminal([*go, *flags, "--", *arguments], stage.environment | variables, stage.home)
    stage.callback(terminal.close)
    return terminal
