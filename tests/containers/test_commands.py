"""Uses `conclave room container` against `conclave dev --containers` and a second gateway. Run it in `engine.sh`."""

import json
import os
import pty
import shlex
import signal
import subprocess
import termios
import threading
import time
import unittest
import urllib.request
from pathlib import Path

import engine

BINARY = os.environ["CONCLAVE_BIN"]
SERVER = engine.server_command(BINARY)
IMAGE = "localhost/busybox:1"
FIRST, SECOND, WITHOUT_ENGINE = (f"http://127.0.0.1:{port}" for port in (7080, 7081, 7082))
FOLDER = engine.folder()
ENV = {name: os.environ[name] for name in ("PATH", "DOCKER_HOST", "FAULTS_DISTURBED_JOBS") if name in os.environ}
LOG = (FOLDER / "log").open("a")
STAY = "trap exit TERM; sleep 300 & wait"
WEB = urllib.request.build_opener(urllib.request.ProxyHandler({}))
servers = []


def start(line, *more, **streams):
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    program = SERVER if line.startswith(("dev", "gateway")) else [BINARY]
    return subprocess.Popen([*program, *shlex.split(line), *more], env=ENV, text=True, **pipes | streams)


def attempt(line, *more, given=""):
    process = start(line, *more)
    return *process.communicate(given, timeout=120), process.returncode


def cli(line, *more, given=""):
    out, err, status = attempt(line, *more, given=given)
    assert status == 0, f"{line}: {status} {out} {err}"
    return out.strip()


def container(line, *more):
    return cli(f"room container {line}", *more)


def listed(line):
    return json.loads(container(f"{line} --output json"))


def refused(words, line):
    _, err, status = attempt(f"room container {line}")
    assert status != 0 and words in err, f"{line}: {status} {err}"


def until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.1)


def put(room, path, text):
    cli(f"room files put {room} - {path}", given=text)


def file(room, path):
    return attempt(f"room files get {room} {path} -")[0]


def token(*scopes, more=""):
    return cli(f"token create --name bob {more}", *(f"--scope={scope}" for scope in scopes))


def shell(room, script, more="--files /data"):
    return container(f"run {room} default {more} --wait -- sh -ec", script)


def setUpModule():
    shared = f"--containers --container-folder {FOLDER}/mounts --container-images default={IMAGE},busybox={IMAGE}"
    shared += " --container-allowed-images localhost/*,127.0.0.1:5000/*"
    servers.append(start(f"dev --ephemeral --hosts 1 --shards 1 {shared}", stderr=LOG))
    exports = next(line for line in servers[0].stdout if line.strip().startswith("export"))
    ENV.update(word.split("=", 1) for word in exports.split() if word.startswith("CONCLAVE_"))
    for url, more in ((SECOND, ""), (WITHOUT_ENGINE, f"--container-socket {FOLDER}/absent")):
        line = f"gateway --listen {url.removeprefix('http://')} {shared} --container-gateway-url {FIRST} {more}"
        servers.append(start(line, stdout=LOG, stderr=LOG))
    for url in (FIRST, SECOND, WITHOUT_ENGINE):
        until(lambda url=url: attempt(f"runs list --address {url}")[2] == 0)
    cli("projects create other")
    ENV["OTHER"] = token("admin", more="--project other")
    for room in ("lab", "short", "yard", "work"):
        cli(f"rooms create {room}")
        until(lambda room=room: attempt(f"rooms create {room} --token {ENV['OTHER']}")[2] == 0)

    put("lab", "site/index.html", "first")
    line = f"default --id box --private --files /site=site --with-token {token('rooms.read')} -- sh -c"
    script = f"httpd -p 8000 -h /site; seq 3; {STAY}"
    both = [start(f"room container --address {url} run lab {line}", script) for url in (FIRST, SECOND)]
    answers = [process.communicate() for process in both]
    assert answers == [("box\n", "")] * 2, answers


def tearDownModule():
    for server in reversed(servers):
        server.terminate()
        server.communicate(timeout=60)
    log = (FOLDER / "log").read_text()
    # One test revokes the project storage of a running container, which a worker may notice before its removal.
    lines = [line for line in log.splitlines() if "project storage that no longer lists the room" not in line]
    assert not [line for line in lines if "panicked" in line or "conclave_containers" in line], log
    assert not engine.containers(), log


class Containers(unittest.TestCase):
    def test_two_starts_with_one_id_give_one_container(self):
        self.assertEqual([(row["id"], row["state"]) for row in listed("list lab")], [("box", "running")])
        until(lambda: container(f"logs lab box --tail 2 --address {SECOND}") == "2\n3")
        headers = {"Authorization": f"Bearer {ENV['CONCLAVE_TOKEN']}"}
        with WEB.open(urllib.request.Request(f"{FIRST}/v1/rooms/lab/containers/box/log", headers=headers)) as reply:
            self.assertEqual(json.load(reply)["log"], "1\n2\n3\n")

    def test_exec_carries_both_directions_and_reaches_the_gateway(self):
        get = 'wget -qO- --header "Authorization: Bearer $CONCLAVE_TOKEN" $CONCLAVE_ADDRESS/v1/rooms/$CONCLAVE_ROOM'
        text = "ü" * 500_000
        out, err, status = attempt("room container exec lab box -- sh -c", f"cat; {get} >&2; exit 3", given=text)
        self.assertEqual((len(out), "rooms/lab" in err, status), (len(text), True, 3), err)

    def test_terminal_follows_its_size_and_is_restored(self):
        keyboard, terminal = pty.openpty()
        termios.tcsetwinsize(terminal, (30, 100))
        before = termios.tcgetattr(terminal)
        script = 'for s in "30 100" "40 120"; do until [ "$(stty size)" = "$s" ]; do sleep .05; done; echo @; done'
        process = start("room container exec lab box -t -- sh -c", script, stdin=terminal, stdout=terminal)
        os.set_blocking(keyboard, False)
        with open(keyboard, "rb", buffering=0) as screen:
            until(lambda: b"@" in (screen.read() or b""))
            termios.tcsetwinsize(terminal, (40, 120))
            process.send_signal(signal.SIGWINCH)
            self.assertEqual((process.communicate(timeout=60)[1], process.returncode), ("", 0))
            self.assertEqual(termios.tcgetattr(terminal), before)

    def test_forwarded_port_serves_files_that_stay_in_step(self):
        forward = start(f"room container forward lab box 0:8000 --output json --address {SECOND}")
        url = f"http://{json.loads(forward.stdout.readline())['address']}"
        self.assertEqual(WEB.open(url).read(), b"first")
        put("lab", "site/index.html", "second")
        (FOLDER / "private").write_text("of the machine")
        container("exec lab box -- sh -c", f"ln -s {FOLDER}/private /site/link; echo made >/site/new")
        self.assertEqual((WEB.open(url).read(), file("lab", "site/new")), (b"second", "made\n"))
        self.assertEqual(file("lab", "site/link"), f"{FOLDER}/private")
        forward.kill()
        forward.communicate()

    def test_example_of_the_manual_serves_its_page(self):
        blocks = (Path(__file__).parents[2] / "docs/services.md").read_text("utf-8").split("```")[1::2]
        [example] = [block for block in blocks if "room container run" in block]
        *lines, last = example.replace("conclave ", "").replace(" lab", " manual").splitlines()[1:]
        for line in lines:
            cli(line, given="exit\n")
        servers.append(start(last))
        servers[-1].stdout.readline()
        self.assertIn(b"UTC", WEB.open("http://127.0.0.1:8080").read())
        self.assertEqual(listed("stop manual web --force")["exit_code"], 137)

    def test_scopes_rooms_and_projects_limit_a_caller(self):
        reader, writer = token("manage.read=containers"), token("manage=containers", "files.read=site/*")
        refused("manage=containers", f"exec lab box --token {reader}")
        refused("manage.read=containers", f"logs lab box --token {token('files')}")
        refused("private", f"exec lab box --token {writer}")
        refused("files=site/*", f"run lab default --files /site=site --token {writer}")
        refused("files.read=*", f"run lab default --read-only-files /all --token {writer}")
        refused("this room", f"logs lab box --token {token('admin', more='--room yard')}")
        for line in ("logs yard box", *(f"{verb} lab box --token {ENV['OTHER']}" for verb in ("exec", "delete"))):
            refused("does not exist", line)
        self.assertEqual(listed(f"list lab --token {ENV['OTHER']}"), [])
        following = start(f"room container logs lab box --follow --token {reader}")
        self.assertEqual(following.stdout.readline(), "1\n")
        cli(f"token revoke {reader}")
        self.assertIn("revoked", following.communicate(timeout=60)[1])

    def test_bad_input_is_named_and_leaves_nothing(self):
        refused("localhost/missing:1", "run lab localhost/missing:1 --files /data")
        refused("absent", "run lab default -- absent")
        refused("id must be", "run lab default --id a/b")
        refused("room_folder", "run lab default --files /data=../other")
        refused("path", "run lab default --files data")
        refused("room", "run nowhere default")
        refused("engine is unavailable", f"run lab default --address {WITHOUT_ENGINE}")
        refused("Dockerfile", "image build lab app:1")
        self.assertEqual(len(listed("list lab")), 1)
        self.assertEqual(len(list(FOLDER.glob("mounts/*/files/*"))), 1)

    def test_quota_holds_and_the_end_of_a_run_removes_containers_after_their_last_files(self):
        cli("quota set --containers 1 --room short")
        script = "trap 'echo bye >/data/last; exit' TERM; while :; do seq 100; sleep .05; done"
        made = container("run short default --files /data -- sh -c", script)
        refused("quota", "run short default")
        following = start(f"room container logs short {made} --follow")
        self.assertEqual(following.stdout.readline(), "1\n")
        [run] = json.loads(cli("runs list short --output json"))
        cli(f"runs end short {run['id']}")
        following.communicate(timeout=60)
        until(lambda: listed("list short") == [])
        self.assertEqual(file("short", "last"), "bye\n")

    def test_image_is_built_pushed_and_pulled_by_another_project(self):
        storage = {"filesystem": {"rootdirectory": f"{FOLDER}/registry"}}
        settings = {"version": "0.1", "storage": storage, "http": {"addr": "127.0.0.1:5000"}}
        (FOLDER / "registry.yml").write_text(json.dumps(settings))
        servers.append(subprocess.Popen(["docker-registry", "serve", FOLDER / "registry.yml"], stdout=LOG, stderr=LOG))
        tag, long, other = "127.0.0.1:5000/app:1", "n" * 120, f"--token {ENV['OTHER']}"
        put("yard", "app/Dockerfile", f"\ufeffFROM {IMAGE}\r\nCOPY --chmod=755 . /app\r\nUSER 1234\r\n")
        put("yard", f"app/{long}/word", "baked")
        container(f"image build yard {tag} app")
        self.assertIn(tag, container("image list lab"))
        self.assertNotIn(tag, container(f"image list yard {other}"))
        container(f"image push yard {tag}")
        container(f"image pull yard {tag} {other} --address {SECOND}")
        cli(f"room files put yard - deep/out {other}", given="half ")
        script = f"tee -a /data/deep/out </app/{long}/word && touch /data/deep/new && exit 7"
        ended = attempt(f"room container run yard {tag} {other} --files /data --id once --wait -- sh -c", script)
        self.assertEqual((ended[0].strip(), *ended[1:]), ("baked", "", 7))
        self.assertEqual(cli(f"room files get yard deep/out - {other}"), "half baked")
        container(f"delete yard once {other}")
        build, push = listed(f"image jobs yard --address {SECOND}")
        container(f"image cancel yard {build['id']}")
        self.assertEqual(listed("image jobs yard"), [push])

    def test_credential_for_one_room_changes_no_image_of_another(self):
        own, shared = f"--token {token('admin', more='--room mine')}", "127.0.0.1:5000/shared:1"
        for room in ("mine", "theirs"):
            cli(f"rooms create {room}")
            put(room, "app/Dockerfile", f"FROM {IMAGE}\nENV WORD={room}")

        def word(room, tag):
            return container(f"run {room} {tag} --wait -- sh -c", "echo $WORD")

        container(f"image build theirs {shared} app")
        container(f"image save theirs {shared} shared.tar")
        cli(f"room files get theirs shared.tar {FOLDER}/shared.tar")
        cli(f"room files put mine {FOLDER}/shared.tar shared.tar")
        changes = (f"build mine {shared} app", f"build mine {IMAGE} app", "load mine shared.tar", f"delete mine {shared}")
        for change in (*changes, f"pull mine {shared}", f"push mine {shared}"):
            refused("the whole project shares", f"image {change} {own}")
        self.assertEqual(word("mine", shared), "theirs")

        container(f"image build mine localhost/own:1 app {own}")
        self.assertEqual(word("mine", "localhost/own:1"), "mine")
        self.assertEqual(["localhost/own:1" in container(f"image list {room}") for room in ("mine", "theirs")], [True, False])
        refused("no such image", "run theirs localhost/own:1")
        cli("rooms delete theirs")
        cli(f"rooms delete mine --purge --token {token('admin', 'purge')}")

        def is_erased():
            # Podman's list fails while an image is being deleted.
            images = subprocess.run([engine.CLIENT, "images"], capture_output=True, text=True, check=False)
            return images.returncode == 0 and "localhost/own" not in images.stdout

        until(is_erased)


class Folders(unittest.TestCase):
    def test_private_files_and_folders_stay_in_step_and_a_growing_file_arrives(self):
        script = "umask 77; mkdir /data/own; echo a >/data/own/a; while :; do echo more >>/data/log; usleep 999; done"
        made = container("run work default --files /data=modes -- sh -c", script)
        until(lambda: file("work", "modes/own/a") == "a\n" and "more" in file("work", "modes/log"))
        put("work", "modes/own/a", "edited")
        self.assertEqual(container(f"exec work {made} -- cat /data/own/a"), "edited")
        container(f"delete work {made} --force")

    def test_file_that_is_open_for_writing_is_not_replaced(self):
        script = "exec >>/data/log; echo first; until [ -e /tmp/go ]; do sleep .1; done; echo second"
        made = container("run work default --files /data=open -- sh -c", script)
        until(lambda: file("work", "open/log"))
        put("work", "open/log", "edited\n")
        attempt(f"room container exec work {made} -- touch /tmp/go")
        container(f"wait work {made}")
        self.assertEqual(shell("work", "cat /data/*", "--files /data=open"), "edited\nfirst\nsecond")

    def test_deleting_in_the_room_removes_neither_a_nested_mount_nor_an_open_file(self):
        mounts = "--files /data=outer --read-only-files /data/a[1]=inner"
        put("work", "inner/x", "inner ")
        made = container(f"run work default {mounts} -- sh -c", f"exec >/data/log; echo open; {STAY}")
        until(lambda: file("work", "outer/log"))
        cli("room files delete work outer --recursive")
        self.assertEqual(container(f"exec work {made} -- cat /data/a[1]/x /data/log"), "inner open")

    def test_next_container_keeps_unchanged_files_and_brings_no_deleted_one_back(self):
        put("work", "again/" + "n" * 300, "no file system takes this name")
        mount = "--files /data=again"
        inode = shell("work", "cd /data; mkdir empty; seq 1 | tee a b >c; ln -s a link; stat -c %i a", mount)
        put("work", "again/b", "2")
        cli("room files delete work again/c")
        found = shell("work", "cd /data; stat -c %i a; ls; cat link b", mount)
        self.assertEqual((found.split(), file("work", "again/c")), ([inode, "a", "b", "empty", "link", "1", "2"], ""))

    def test_start_that_outlasts_its_lease_keeps_its_folders(self):
        cli("rooms create paused")
        known, gateway = set(FOLDER.glob("mounts/*/files/*/last-pass")), servers[1]
        running = start(f"room container --address {SECOND} run paused default --files /data --wait -- touch /data/result")
        until(lambda: set(FOLDER.glob("mounts/*/files/*/last-pass")) - known)
        gateway.send_signal(signal.SIGSTOP)
        # The lease lasts 6 s, and the worker's first check is due after 5 s.
        resume = threading.Timer(10, gateway.send_signal, [signal.SIGCONT])
        resume.start()
        self.addCleanup(resume.join)
        errors = running.communicate(timeout=120)[1]
        self.assertEqual(running.returncode, 0, errors)
        self.assertIn("result", cli("room files list paused"))

    def test_project_storage_needs_rights_over_the_project_or_its_consent(self):
        shell("work", "echo shared >/all/a", "--project-files /all=team")
        member = f"--token {token('admin', more='--room work')}"
        reading = f"--read-only-project-files /all=team {member}"
        refused("conclave.readers", f"run work default {reading}")
        cli("rooms update conclave-project-storage --annotation conclave.readers=wo*")
        self.assertEqual(shell("work", "cat /all/a", reading), "shared")
        refused("conclave.writers", f"run work default --project-files /all {member}")
        made = container(f"run work default {reading} --files /own=guest -- sh -c", STAY)
        cli("rooms update conclave-project-storage --annotation conclave.readers=yard")
        put("conclave-project-storage", "team/later", "hidden")
        container(f"exec work {made} -- sh -c", "ls /all >/own/seen")
        self.assertEqual(file("work", "guest/seen"), "a\n")
        self.assertEqual(shell("work", "ls /all", f"--project-files /all --token {ENV['OTHER']}"), "")


class Resources(unittest.TestCase):
    def test_long_output_is_complete(self):
        self.assertEqual(len(shell("work", "seq 300000", "").split()), 300_000)
        self.assertEqual(set(shell("work", "yes █ | head -20000 | tr -d '\n'", "")), {"█"})

    def test_memory_of_one_container_is_limited_and_its_lack_is_named(self):
        refused("max_memory_mib", "run work default --memory-mib 9000")
        attempt("room container run work default --id big --memory-mib 32 --wait -- dd if=/dev/zero bs=99M count=1")
        ended = listed("get work big")
        self.assertEqual(ended["exit_code"], 137)
        # Podman 4.3 does not report the cause.
        if engine.CLIENT == "docker":
            self.assertIn("memory", ended["exit_reason"])

    def test_firewall_is_named_by_the_doctor(self):
        line = f"doctor gateway --listen 127.0.0.1:7090 --containers --container-folder {FOLDER}/doctor"
        line += " --container-gateway-url http://127.0.0.1:7090"
        self.assertIn("and reach the gateway", attempt(line)[0])
        subprocess.check_call(shlex.split("iptables -I INPUT ! -i lo -p tcp --dport 7090 -j REJECT"))
        self.assertIn("ufw allow", attempt(line)[0])


if __name__ == "__main__":
    unittest.main(warnings="ignore")
