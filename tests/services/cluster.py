"""Starts a host, a gateway and a worker beside an engine. The ports are free, because the test has its own network."""

import json
import os
import subprocess
import time
import urllib.error
import urllib.request

import engine

SERVER = engine.server_command(os.environ["CONCLAVE_BIN"])
ADDRESS = "http://127.0.0.1:7080"
HOST = "127.0.0.1:7100"
OPERATOR = ["--hosts", HOST, "--cluster-token", "the-token-of-the-services-test"]
IMAGE = "localhost/busybox:1"
MODEL_PORT = "8099"
WEB = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def until(what, truth, pause=0.1):
    deadline = time.monotonic() + 120
    while not (result := truth()):
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(pause)
    return result


def lasting(script="true", **more):
    """Returns a container that runs a script, stays, and ends at once when told to."""
    return {"image": IMAGE, "command": f"sh -c 'trap exit TERM; {script}; sleep 600 & wait'", **more}


class Cluster:
    def __init__(self, folder):
        self.folder, self.processes, self.key = folder, [], ""
        self.settings = {
            "DOCKER_HOST": os.environ["DOCKER_HOST"],
            "CONCLAVE_CONTAINERS_BACKEND": "docker",
            "CONCLAVE_CONTAINERS_GATEWAY_URL": ADDRESS,
            "CONCLAVE_CONTAINERS_FOLDER": str(folder / "containers"),
            "CONCLAVE_CONTAINERS_IMAGES": "meshagent/cli:default=localhost/meshagent:1",
            "CONCLAVE_GATEWAY_OUTGOING_ALLOW": "loopback",
            "CONCLAVE_GATEWAY_OPENAI_URL": f"http://127.0.0.1:{MODEL_PORT}/v1",
            "CONCLAVE_GATEWAY_OPENAI_KEY": "dummy",
            "CONCLAVE_WORKER_LEASE": "2s",
            "CONCLAVE_WORKER_RUN_QUIET": "2s",
        }

    def open(self):
        self.start("host", "--listen", HOST, "--initial-hosts", HOST, "--shards", "1", "--data", self.folder / "data", *OPERATOR[2:])
        self.start("gateway", "--listen", "127.0.0.1:7080", *OPERATOR)
        self.worker = self.start("worker", *OPERATOR)
        until("the worker works", lambda: "following all shards" in self.log())
        self.key = until("a key exists", lambda: self.attempt("keys create --format meshagent --address", ADDRESS, *OPERATOR).stdout.strip())
        until("services are available", lambda: self.attempt("services list").returncode == 0)

    def close(self):
        for process in self.processes:
            process.kill()
            process.wait()

    def start(self, *words):
        with open(self.folder / "log", "ab") as log:
            self.processes.append(subprocess.Popen([*SERVER, *words], env=self.settings, stdout=log, stderr=log))
        return self.processes[-1]

    def replace_worker(self, **settings):
        self.worker.kill()
        self.worker.wait()
        self.settings |= settings
        self.worker = self.start("worker", *OPERATOR)

    def log(self):
        return (self.folder / "log").read_text()

    def attempt(self, line, *more, stdin=None, token=None):
        command = [os.environ["CONCLAVE_BIN"], *line.split(), *more]
        variables = {"CONCLAVE_ADDRESS": ADDRESS} | ({"CONCLAVE_TOKEN": token or self.key} if self.key else {})
        return subprocess.run(command, env=variables, input=stdin or "", capture_output=True, text=True, timeout=120, check=False)

    def cli(self, line, *more, **how):
        done = self.attempt(line, *more, "--output", "json", **how)
        assert done.returncode == 0, f"{line}: {done.stderr}"
        return json.loads(done.stdout)

    def refused(self, words, line, *more, **how):
        done = self.attempt(line, *more, **how)
        assert done.returncode != 0 and words in done.stderr, f"{line}: {done.stdout}{done.stderr}"

    def raw(self, method, path, body=None, token=None):
        """Returns the answer's body, or None for the status 404."""
        request = urllib.request.Request(f"{ADDRESS}/v1/rooms/{path}", body, {"Authorization": f"Bearer {token or self.key}"}, method=method)
        try:
            with WEB.open(request, timeout=120) as answer:
                return answer.read()
        except urllib.error.HTTPError as error:
            assert error.code == 404, f"{method} {path}: {error.read()}"
            return None

    def get(self, path):
        return json.loads(self.raw("GET", path))

    def post(self, path, token=None, **fields):
        return json.loads(self.raw("POST", path, json.dumps(fields).encode(), token))

    def deploy(self, room, name, **fields):
        self.cli(f"services deploy {room} -", stdin=json.dumps({"metadata": {"name": name}, **fields}))

    def occupied(self, room):
        """Creates a room with a participant, which keeps its run active."""
        self.post(room)
        self.post(f"{room}/participants", lease="300s")

    def status(self, room, name):
        return self.get(f"{room}/services/{name}")["service"]["status"]

    def wait_for(self, room, name, state, restarts=0):
        def reached():
            status = self.status(room, name)
            return status["state"] == f"STATE_{state}" and status.get("restartCount", 0) >= restarts and status

        try:
            return until(f"{room}/{name} is {state}", reached)
        except AssertionError as error:
            raise AssertionError(self.status(room, name)) from error

    def containers(self, room):
        return self.get(f"{room}/containers").get("containers", [])

    def active_runs(self, room):
        return self.get(f"{room}/runs?active=true").get("runs", [])

    def end_run(self, room):
        self.post(f"{room}/runs/{self.active_runs(room)[0]['id']}:end")

    def printed(self, room, container):
        return until("the container prints", lambda: self.get(f"{room}/containers/{container}/log").get("log"), 0.3)
