"""Uses a route to a container. Runs inside `tests/containers/engine.sh`."""

import json
import subprocess
import unittest

import engine

from stage import ADMIN, Stage, conclave, until

IMAGE = "localhost/busybox:1"
# Answers with the request's number on its connection and the size of its body, and echoes after an upgrade.
SERVER = r"""
while read -r method path rest; do
    count=$((count + 1)) size=0
    while read -r name value && [ -n "$value" ]; do [ "$name" != content-length: ] || size=${value%?}; done
    if [ "$path" = /socket ]; then
        printf 'HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n'
        exec cat
    fi
    answer="[$count, $(head -c $size | wc -c)]"
    printf 'HTTP/1.1 200 OK\r\nContent-Length: %s\r\n\r\n%s' ${#answer} "$answer"
done
"""


class Container(Stage):
    def deploy(self, name, port, **container):
        spec = {"version": "v1", "kind": "Service", "metadata": {"name": name}, "container": container}
        spec["ports"] = [{"num": port, "published": True, "public": True}]
        self.api("POST", "/services", {"source": {"text": json.dumps(spec)}, "replace": True})

    def test_request_wakes_the_container_which_gets_large_bodies_and_websockets(self):
        storage = {"files": [{"path": "/app/server", "text": SERVER}]}
        command = "sh -c 'trap exit TERM; nc -ll -p 8080 -e sh /app/server & wait'"
        self.deploy("web", 8080, image=IMAGE, command=command, storage=storage)
        self.route("create", "--port 8080")
        self.assertEqual(json.load(self.visit(body=b"x" * (17 << 20))), [1, 17 << 20])
        until(lambda: json.load(self.visit())[0] > 1)
        answer = self.visit("/socket", Connection="Upgrade", Upgrade="websocket")
        self.connection.send(b"echo\n")
        self.assertEqual((answer.status, answer.fp.readline()), (101, b"echo\n"))
        self.assertEqual(self.visit().status, 200)

    def test_service_with_a_missing_image_is_unavailable(self):
        self.deploy("web", 8080, image="localhost/missing:1")
        self.route("create", "--port 8080")
        self.assertEqual(self.visit().status, 503)

    def site(self, image, word="true"):
        command = f"sh -c '{word} >/tmp/index.html; exec httpd -f -p 8080 -h /tmp'"
        self.deploy("web", 8080, image=image, command=command)

    def test_update_fails_no_request_and_a_mistyped_image_changes_nothing(self):
        storage = {"files": [{"path": "/app/server", "text": SERVER}]}
        self.deploy("web", 8080, image=IMAGE, command="nc -ll -p 8080 -e sh /app/server", storage=storage)
        self.route("create", "--port 8080")
        self.assertEqual(self.visit().status, 200)

        def update_in_the_middle():
            yield b"a"
            self.site(IMAGE, "echo two")
            until(lambda: self.page() == b"two\n")
            yield b"b"

        self.assertEqual(json.load(self.visit(body=update_in_the_middle(), Content_Length="2"))[1], 2)
        until(lambda: self.page() and len(self.api("GET", "/containers")["containers"]) == 1)
        self.assertRaisesRegex(AssertionError, "localhost/typo", self.site, "localhost/typo:1")
        self.assertEqual(self.page(), b"two\n")

    def test_deploy_and_restart_look_the_tag_up(self):
        folder, tag = engine.folder(), "127.0.0.1:5000/site:latest"
        settings = {"version": "0.1", "storage": {"inmemory": {}}, "http": {"addr": "127.0.0.1:5000"}}
        (folder / "registry").write_text(json.dumps(settings))
        silent = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        self.addCleanup(subprocess.Popen(["docker-registry", "serve", folder / "registry"], **silent).kill)
        self.route("create", "--port 8080")
        for word in ("first", "deploy", "restart"):
            engine.run("build", "--tag", tag, "-", given=f"FROM {IMAGE}\nENV WORD={word}")
            engine.run("push", tag)
            self.api("POST", "/services/web:restart", {}) if word == "restart" else self.site(tag, "echo $WORD")
            until(lambda word=word: self.page() == f"{word}\n".encode())

    def test_port_of_a_container_is_private(self):
        conclave(f"room container run {self.room} {IMAGE} --port 80:8000 -- httpd -f -p 8000 -h /bin")
        self.route("create", "--port 80")
        until(lambda: self.visit("/sh", token=ADMIN, method="HEAD").status == 200)
        self.assertEqual(self.visit("/sh").status, 401)

    def page(self):
        answer = self.visit()
        self.assertEqual(answer.status, 200)
        return answer.read()


if __name__ == "__main__":
    unittest.main()
