"""Checks what containers need to be left alone: databases, updates, long jobs, a home, a filter. Run it in `engine.sh`."""

import json
import os
import random
import re
import shlex
import shutil
import socketserver
import subprocess
import tarfile
import threading
import time
import unittest

import engine
import sqlite_ledger

BINARY = os.environ["CONCLAVE_BIN"]
SERVER = engine.server_command(BINARY)
IMAGE = "localhost/busybox:1"
FOLDER = engine.folder()
ENV = {name: os.environ[name] for name in ("PATH", "DOCKER_HOST")}
STAY = "trap exit TERM; sleep 300 & wait"
KEEP_AWAKE_SECONDS = 40
# The manual's bound for a small database.
MAX_AGE_SECONDS = 5
KILLS = int(os.environ.get("CONCLAVE_KILLS", "3"))


def attempt(line, *more, given=""):
    words = [BINARY, *shlex.split(line), *more]
    return subprocess.run(words, env=ENV, input=given, capture_output=True, text=True, timeout=120, check=False)


def cli(line, *more, given=""):
    done = attempt(line, *more, given=given)
    assert done.returncode == 0, f"{line}: {done.stdout} {done.stderr}"
    return done.stdout.strip()


def listed(line):
    return json.loads(cli(f"{line} --output json"))


def until(condition):
    deadline = time.monotonic() + 90
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.2)
    return result


def file(room, path):
    return attempt(f"room files get {room} {path} -").stdout


def shell(room, script, more="", image=IMAGE):
    return cli(f"room container run {room} {image} {more} --wait -- sh -ec", script)


def deploy(room, name, script, container=(), **more):
    container = {"image": IMAGE, "command": f"sh -c {shlex.quote(script)}", **dict(container)}
    cli(f"services deploy {room} -", given=json.dumps({"metadata": {"name": name}, "container": container, **more}))


def new_room(name):
    cli(f"rooms create {name}")
    return name


class Cluster(unittest.TestCase):
    """The tests of one class share `conclave dev`."""

    flags = ""

    @classmethod
    def setUpClass(cls):
        line = f"dev --ephemeral --hosts 1 --shards 1 --containers --container-folder {FOLDER}/mounts {cls.flags}"
        if engine.CLIENT == "podman":
            line += " --container-allowed-images localhost/*"
        server = subprocess.Popen([*SERVER, *line.split()], env=ENV, text=True, stdout=subprocess.PIPE)
        cls.addClassCleanup(lambda: (server.terminate(), server.communicate(timeout=60), shutil.rmtree(FOLDER / "mounts")))
        exports = next(line for line in server.stdout if line.strip().startswith("export"))
        ENV.update(word.split("=", 1) for word in exports.split() if word.startswith("CONCLAVE_"))


class Databases(Cluster):
    image = "localhost/sqlite:1"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        program = shutil.which("sqlite3")
        libraries = re.findall(r"(/\S+) \(", subprocess.check_output(["ldd", program], text=True))
        with tarfile.open(FOLDER / "sqlite.tar", "w", dereference=True) as archive:
            for path, name in [(program, "bin/sqlite3"), ("/bin/busybox", "bin/sh"), *zip(libraries, libraries, strict=True)]:
                archive.add(path, name)
        engine.run("import", "--change", "ENV PATH=/bin", "--change", "USER 1234", str(FOLDER / "sqlite.tar"), cls.image)

    def test_writer_with_a_log_is_killed_at_random(self):
        self.kill_at_random("wal")

    def test_writer_with_a_journal_is_killed_at_random(self):
        self.kill_at_random("delete")

    def kill_at_random(self, mode):
        room, ages, commits = new_room(mode), [], 0
        # Prints the number of commits at the start and after each one, and ends at the first error.
        count = "select commits from head;"
        lines = f"echo {shlex.quote(sqlite_ledger.setup(mode) + count)}; yes {shlex.quote(sqlite_ledger.COMMIT + count)}"
        for turn in range(KILLS):
            made = cli(f"room container run {room} {self.image} --files /data -- sh -c", f"({lines}) | sqlite3 -bail /data/a.db")
            until(lambda made=made: len(cli(f"room container logs {room} {made} --tail 9").split()) > 5)
            until(lambda: [row for row in listed(f"room files list {room}") if row["size_bytes"]])
            exports = []
            for number in range(2):
                time.sleep(random.random() * 2)
                exports.append((time.time(), self.export(room, f"{turn}-{number}")))
            time.sleep(random.random())
            self.assertEqual(listed(f"room container stop {room} {made} --force")["exit_code"], 137)
            printed = [int(word) for word in cli(f"room container logs {room} {made}").split() if word.isdigit()]
            self.assertEqual(printed[0], commits, "the start has another state than the end before it")
            ages += [began - self.read(name)[1] for began, name in exports]
            commits = self.read(self.export(room, f"{turn}-last"))[0]
            # The kill may cut the last line.
            self.assertGreaterEqual(commits, max(printed))
        print(f"{mode}: {KILLS} kills, {commits} commits, {len(ages)} exports, the oldest {max(ages):.1f} s")
        self.assertLess(max(ages), MAX_AGE_SECONDS)

    def export(self, room, number):
        cli(f"rooms export {room} {FOLDER}/{room}-{number}.room")
        return f"{room}-{number}"

    def read(self, name):
        cli(f"rooms import {name} {FOLDER}/{name}.room")
        cli(f"room files get {name} / {FOLDER}/{name}")
        self.assertEqual([path.name for path in (FOLDER / name).iterdir()], ["a.db"])
        return sqlite_ledger.check(FOLDER / name / "a.db")


class Updates(Cluster):
    def start(self, room):
        """Keeps the room's run active, and returns a function that runs a script beside its services."""
        made = cli(f"room container run {new_room(room)} {IMAGE} -- sh -c", STAY)
        return lambda script: attempt(f"room container exec {room} {made} -- sh -c", script).stdout.split()

    def test_service_that_writes_files_stops_before_its_successor_starts(self):
        self.start("ledger")
        script = "trap exit TERM; httpd -p 8000; while :; do echo %s >>/data/lines; sleep .1; done"
        for word in ("one", "two"):
            deploy("ledger", "web", script % word, {"storage": {"room": [{"path": "/data"}]}}, ports=[{"num": 8000, "published": True}])
            until(lambda word=word: word in file("ledger", "lines"))
        self.assertRegex(file("ledger", "lines"), r"\A(one\n)+(two\n)+\Z")
        self.assertEqual([row["path"] for row in listed("room files list ledger")], ["lines"])

    def test_name_leads_to_the_new_container_only_once_it_is_ready(self):
        beside = self.start("names")
        beside("nc -ll -p 9000 -e cat >/dev/null 2>&1 &")
        ports = [{"num": 8000, "liveness": "/ready"}]
        serve = "cd /tmp; echo %s >index.html; httpd -p 8000; "
        deploy("names", "web", serve % "one" + f"touch ready; {STAY}", ports=ports)
        until(lambda: beside("wget -qO- web:8000") == ["one"])
        old = listed("services get names web")["container"]
        # The new program holds a connection to its neighbour from before it is ready.
        talk = f"(echo early; until [ -e late ]; do sleep .1; done; echo late; sleep 9) | nc {beside('hostname -i')[0]} 9000 & "
        deploy("names", "web", serve % "two" + talk + STAY, ports=ports)
        new = listed("services get names web")["container"]
        until(lambda: "early" in attempt(f"room container logs names {new}").stdout)
        self.assertEqual(beside("for i in $(seq 20); do wget -qO- web:8000; done"), ["one"] * 20)
        cli(f"room container exec names {new} -- touch /tmp/ready")
        until(lambda: old not in cli("room container list names"))
        self.assertEqual(beside("wget -qO- web:8000"), ["two"])
        cli(f"room container exec names {new} -- touch /tmp/late")
        until(lambda: "late" in cli(f"room container logs names {new}"))


class Jobs(Cluster):
    flags = f"--run-quiet 3s --container-keep-awake {KEEP_AWAKE_SECONDS}s"

    def test_jobs_keep_their_run_up_to_the_limit_and_leave_their_logs(self):
        # The jobs outlast four quiet times.
        job = "sleep 12; echo result; exit 3"
        deploy(new_room("asked"), "task", job, {"on_demand": True})
        asked = listed("services run asked task")["container"]
        cli(f"room container run {new_room('short')} {IMAGE} --id job -- sh -c", job)
        cli(f"room container run {new_room('endless')} {IMAGE} --id job -- sh -c", f"echo began; {STAY}")
        started = time.monotonic()
        for room, made in (("asked", asked), ("short", "job")):
            self.assertEqual(self.removal(room) | {"service": ""}, {"container": made, "exit_code": "3", "service": ""})
            self.assertEqual(cli(f"room container logs {room} {made}"), "result")
            self.assertEqual(attempt(f"room container wait {room} {made}").returncode, 3)
        self.assertLess(time.monotonic() - started, KEEP_AWAKE_SECONDS - 5)
        self.assertIn("containers.keep_awake", self.removal("endless")["reason"])
        self.assertGreater(time.monotonic() - started, KEEP_AWAKE_SECONDS - 5)
        self.assertIn("containers.keep_awake", listed("room container get endless job")["exit_reason"])
        self.assertEqual(cli("room container logs endless job"), "began")

    def test_deleted_container_and_failed_start_keep_no_run_active(self):
        cli(f"room container run {new_room('brief')} {IMAGE} --id job -- sh -c", STAY)
        cli("room container delete brief job")
        self.assertNotEqual(attempt("room container run brief localhost/missing:1").returncode, 0)
        started = time.monotonic()
        until(lambda: not listed("runs list brief --active"))
        self.assertLess(time.monotonic() - started, KEEP_AWAKE_SECONDS - 10)
        self.assertIn("does not exist", attempt("room container logs brief job").stderr)

    def removal(self, room):
        until(lambda: not listed(f"room container list {room}"))
        [run] = listed(f"runs list {room}")
        last = listed(f"runs events {room} {run['id']}")[-1]
        self.assertEqual(last["type"], "container.removed")
        return last["data"]


class Confinement(Cluster):
    flags = "--outgoing-allow 10.78.0.0/24,11.0.0.4/32"

    def test_home_is_writable_and_has_the_files_of_the_image(self):
        room = new_room("homes")
        users = "printf 'root:x:0:0::/root:/bin/sh\\nada:x:7:7::/home/ada:/bin/sh\\nbob:x:8:8::/absent:/bin/sh\\n' >/etc/passwd"
        homes = "for home in /root /home/ada /opt/own; do mkdir -p $home; echo kept >$home/.rc; done; chown -R 7 /home/ada; chmod 550 /root"
        engine.run("build", "--tag", "localhost/homes:1", "-", given=f"FROM {IMAGE}\nRUN mkdir -p /etc; {users}; {homes}")
        script = "cd; mkdir .local; cp /bin/busybox .local/true; .local/true; ! touch /new 2>/dev/null; echo $HOME $(cat .rc 2>/dev/null)"
        for index, (line, expected) in enumerate(
            [("USER 0", "/root kept"), ("USER ada", "/home/ada kept"), ("USER 8", "/absent"), ("ENV HOME=/opt/own", "/opt/own kept")]
        ):
            engine.run("build", "--tag", f"localhost/home:{index}", "-", given=f"FROM localhost/homes:1\n{line}")
            self.assertEqual(shell(room, script, image=f"localhost/home:{index}"), expected)
        self.assertEqual(shell(room, script), "/tmp")
        self.assertEqual(shell(room, script, "--env HOME=/opt/own", "localhost/homes:1"), "/opt/own kept")
        self.assertEqual(shell(room, script, "--env HOME=/data --files /data"), "/data")
        for row in listed(f"room container list {room}"):
            attempt(f"room container delete {room} {row['id']}")
        until(lambda: not engine.run("volume", "ls", "--quiet"))

    def test_shared_memory_is_as_large_as_the_memory(self):
        self.assertEqual(shell(new_room("shared"), "dd if=/dev/zero of=/dev/shm/a bs=1M count=100 2>/dev/null; echo fits"), "fits")

    def test_private_addresses_and_those_of_the_machine_need_the_list(self):
        # Every address is a server of this test: on the engine's machine, or in a namespace that stands for another.
        far = "ip netns exec far"
        lines = ["ip netns add far", "ip link add near type veth peer name far netns far", "ip link set near up", f"{far} ip link set far up"]
        for network in ("10.77.0", "10.78.0", "11.0.0"):
            lines += [f"ip address add {network}.1/24 dev near", f"{far} ip address add {network}.2/24 dev far"]
        lines += ["ip address add 11.0.0.3/24 dev near", "ip address add 11.0.0.4/24 dev near"]
        # The machine publishes a private server at a public address, as an engine does for the port of a container.
        lines += ["iptables -t nat -I PREROUTING -d 11.0.0.3 -j DNAT --to-destination 10.77.0.2"]
        for line in lines:
            subprocess.check_call(line.split())
        other = subprocess.Popen([*far.split(), "busybox", "nc", "-ll", "-p", "9000", "-e", "true"])
        self.addCleanup(lambda: (other.kill(), other.wait()))
        own = socketserver.TCPServer(("", 9000), socketserver.BaseRequestHandler)
        threading.Thread(target=own.serve_forever, daemon=True).start()
        self.addCleanup(own.shutdown)

        room = new_room("networks")
        allowed = ["10.78.0.1", "10.78.0.2", "11.0.0.2", "11.0.0.4"]
        targets = " ".join(["conclave.internal", "10.77.0.1", "10.77.0.2", "11.0.0.1", "11.0.0.3", *allowed])
        visits = f"for host in {targets}; do ! nc -w 2 $host 9000 -e true 2>/dev/null || echo reached $host; done"
        reached = lambda output: re.findall(r"^reached (\S+)", output, re.MULTILINE)
        self.assertEqual(reached(shell(room, visits)), allowed)
        shell(room, "nc conclave.internal 7080 -e true")
        cli(f"room files put {room} - app/Dockerfile", given=f"FROM {IMAGE}\nRUN {visits}")
        built = attempt(f"room container image build {room} localhost/app:1 app")
        self.assertEqual(reached(built.stdout + built.stderr), allowed)


if __name__ == "__main__":
    unittest.main(warnings="ignore")
