"""Uses a route to a container. Runs inside `tests/containers/podman.sh`."""

import json
import unittest

from stage import Stage, until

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
        self.api("POST", "/services", {"source": {"text": json.dumps(spec)}})

    def test_request_wakes_the_container_which_gets_large_bodies_and_websockets(self):
        storage = {"files": [{"path": "/app/server", "text": SERVER}]}
        command = "sh -c 'trap exit TERM; nc -ll -p 8080 -e sh /app/server & wait'"
        self.deploy("web", 8080, image="localhost/busybox:1", command=command, storage=storage)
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


if __name__ == "__main__":
    unittest.main()
