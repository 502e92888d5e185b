"""Uses routes as their owners and visitors do."""

import http.client
import json
import unittest
from concurrent.futures import ThreadPoolExecutor

from stage import ADMIN, Refused, Service, Stage, conclave, until


class Domains(Stage):
    def test_domain_is_unique_and_never_the_gateways_or_another_projects(self):
        with ThreadPoolExecutor(4) as pool:
            attempts = [pool.submit(self.route, "create", "--queue a") for _ in range(4)]
        self.assertEqual(sum("is taken" in str(attempt.exception()) for attempt in attempts), 3)
        for domain in [
            "api.apps.test",
            "API.apps.test.",
            "shop.test",
            "other.test",
            "127.0.0.1",
            "localhost",
            "ü.apps.test",
        ]:
            self.assertRaisesRegex(Refused, "domain", conclave, f"routes create {self.room} {domain} --port 80")
        conclave("projects create shop")
        shop = conclave("keys create --project shop")
        conclave(f"rooms create {self.room} --token {shop}")
        conclave(f"routes create {self.room} shop.test --port 80 --token {shop}")
        self.assertRaisesRegex(Refused, "is taken", self.route, "create", f"--port 80 --token {shop}")
        self.assertRaisesRegex(Refused, "not found", self.route, "delete", f"--token {shop}")
        self.assertEqual(self.visit(body="1", token=shop).status, 403)
        self.assertEqual(self.visit(body="1", token=ADMIN, Host=f"{self.domain.upper()}.:80").status, 202)
        self.route("delete")
        self.assertEqual(self.visit("/v1/caller", token=ADMIN).status, 404)

    def test_route_moves_and_ends_with_its_room(self):
        self.route("create", "--queue a --public")
        conclave(f"rooms create {self.room}-b")
        self.room = self.route("update", f"--move-to {self.room}-b")["room"]
        self.assertEqual((self.visit(body="1").status, self.take("a")), (202, [1]))
        self.assertIn("/ to queue a (public)", conclave(f"routes list {self.room}"))
        self.api("DELETE", "")
        self.api("POST", "", {})
        self.assertEqual(self.visit(body="1").status, 404)
        until(lambda: self.domain not in conclave("routes list"))

    def test_bad_rules_and_rules_beyond_the_callers_rights_are_refused(self):
        token = self.member("manage=routes --scope files.read=site/*")
        for flags, reason in [
            ("--port 0", "rules.port"),
            ("--port 80 --public", "rules.public"),
            ("--port 80 --path api", "rules.path"),
            ("--files site/../keys", "rules.files.folder"),
            ("--files /", "files.read"),
            ("--queue a", "queues.send"),
        ]:
            self.assertRaisesRegex(Refused, reason, self.route, "create", f"{flags} --token {token}")
        self.route("create", f"--files site --token {token}")
        self.assertRaisesRegex(Refused, "new room", self.route, "update", f"--move-to other --token {token}")
        self.assertRaisesRegex(Refused, "needs a rule", self.route, "update", "--remove-path /")

    def test_meshagents_route_spec_is_served_and_read_back(self):
        self.api("PUT", "/files/site/index.html", "home")
        paths = [{"path": "/", "targetContent": {"subpath": "site"}}, {"path": "/api", "targetPort": 80}]
        spec = {
            "metadata": {"name": "a"},
            "domain": self.domain,
            "backend": {"room": {"name": self.room}},
            "paths": paths,
        }
        owner = {"token": conclave("keys create --project default --format meshagent"), "Host": "api.apps.test"}
        routes = "/meshagent/accounts/projects/default/routes"
        for body, status in [({"spec": spec}, 200), ({"spec": spec}, 409), ({"spec": 1}, 400), ({"port": []}, 400)]:
            self.assertEqual(self.visit(routes, json.dumps(body), **owner).status, status)
        [route] = json.load(self.visit(f"{routes}?filter={self.room}", **owner))["routes"]
        self.assertEqual((route["room_name"], route["port"]), (self.room, "80"))
        self.assertEqual(self.visit(f"{routes}/{self.domain}", json.dumps(route), method="PUT", **owner).status, 200)
        self.assertEqual(self.visit().read(), b"home")


class Targets(Stage):
    def test_folder_is_a_web_site_and_nothing_else_leaks(self):
        for path in ["index.html", "docs/index.html", "app.js", "missing.html", ".env", "staff/pay.txt"]:
            self.api("PUT", f"/files/site/{path}", path)
        self.route("create", "--files site --public --not-found missing.html --cors")
        self.route("update", "--path /staff --files site/staff")
        for path, status, text in [
            ("/", 200, "index.html"),
            ("/docs/", 200, "docs/index.html"),
            ("/.env", 404, "missing.html"),
        ]:
            page = self.visit(path)
            self.assertEqual((page.status, page.read().decode()), (status, text))
        self.assertEqual(self.visit("/docs?a=1").headers["Location"], "./docs/?a=1")
        script = self.visit("/app.js").headers
        self.assertIn("javascript", script["Content-Type"])
        self.assertEqual((script["Content-Security-Policy"], script["Access-Control-Allow-Origin"]), (None, "*"))
        self.assertEqual(self.visit("/app.js", If_None_Match=script["ETag"]).status, 304)
        self.assertEqual(self.visit("/app.js", Range="bytes=1-2").read(), b"pp")
        for path, status in [
            ("//%73taff/pay.txt", 401),
            ("/staff%2Fpay.txt", 401),
            ("/%2e%2e/a", 400),
            ("/" + "a" * 999, 404),
        ]:
            self.assertEqual(self.visit(path).status, status, path)
        self.assertEqual(self.visit("/staff/pay.txt", token=self.member()).status, 403)
        self.assertEqual(self.visit("/staff/pay.txt", token=self.member("files.read=site/*")).status, 200)

    def test_only_an_admitted_request_wakes_the_room_and_becomes_one_item(self):
        self.route("create", "--queue orders")
        self.assertEqual((self.visit(body="1").status, self.runs()), (401, []))
        for body, status in [("2", 202), ("2", 202), (None, 405), ("3" * (2 << 20), 413)]:
            self.assertEqual(self.visit(body=body, token=ADMIN, Idempotency_Key="a").status, status)
        self.assertEqual(self.visit(body="4", token=self.member()).status, 403)
        self.assertEqual((self.take("orders"), self.runs()), ([2], ["route"]))

    def test_service_learns_the_callers_name_and_not_its_credential(self):
        self.publish()
        self.route("update", "--path /api --port 80 --strip-prefix")
        self.route("update", "--path /unpublished --port 81")
        stranger = conclave("token create --name eve --room other")
        self.assertEqual([self.visit(token=token).status for token in (None, "x", stranger)], [401, 401, 403])
        answer = self.visit("/api/a%20b/?c=d", "x" * 300_000, self.member(), X_Meshagent_User="root")
        self.assertEqual(answer.headers.get_all("Set-Cookie"), ["a=1", "b=2"])
        seen = json.load(answer)
        fields = ["path", "size", "x-meshagent-user", "x-forwarded-host", "authorization"]
        self.assertEqual([seen.get(field) for field in fields], ["/a%20b/?c=d", 300_000, "ada", self.domain, None])
        self.assertEqual([self.visit(path, token=ADMIN).status for path in ("/garbage", "/unpublished")], [502, 503])
        until(self.runs)

    def test_key_of_a_spectator_or_a_guest_agent_opens_no_private_route(self):
        self.publish()
        for scope, status in [("mesh.watch", 403), ("mesh", 403), ("rooms.read", 200)]:
            key = self.api("POST", "/keys", {"participant": "eve", "scopes": [scope]})["key"]
            self.assertEqual(self.visit(token=key).status, status, scope)

    def test_annotations_of_endpoints_apply(self):
        queue = {"path": "/in", "annotations": {"meshagent.request.queue": "inbox"}}
        login = {"path": "/admin", "annotations": {"meshagent.request.validation.method": "cookie"}}
        self.publish(public=True, endpoints=[queue, login])
        self.assertEqual((self.visit("/in", "text").status, self.take("inbox")), (202, [{"body": "text"}]))
        self.assertEqual(self.visit("/admin/a").status, 401)
        self.assertNotIn("x-conclave-participant", json.load(self.visit(X_Conclave_Participant="root")))

    def test_answer_is_streamed_and_a_broken_one_does_not_look_complete(self):
        self.publish(public=True)
        whole, broken = self.visit("/stream"), self.visit("/stream/broken")
        self.assertEqual((whole.read(3), broken.read(3)), (b"one", b"one"))
        Service.proceed.release(2)
        self.assertEqual(whole.read(), b"two")
        self.assertRaises((http.client.IncompleteRead, ConnectionError), broken.read)

    def test_websocket_passes_through_until_its_credential_is_revoked(self):
        self.publish()
        token = self.member(name=self.room)
        answer = self.visit(token=token, Connection="Upgrade", Upgrade="websocket", Sec_WebSocket_Protocol="chat")
        self.assertEqual((answer.status, answer.headers["Sec-WebSocket-Protocol"]), (101, "chat"))
        frame = b"\x81\x83\0\0\0\0hi\n"
        self.connection.send(frame)
        self.assertEqual(answer.fp.readline(), frame)
        conclave(f"participants revoke {self.room} --project default")
        self.assertEqual(answer.fp.read(), b"")


if __name__ == "__main__":
    unittest.main()
