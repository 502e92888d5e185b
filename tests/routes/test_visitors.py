"""Admits the visitors of routes by a login, by a sender's signature, and by their page's origin."""

import base64
import hmac
import json
import time
import unittest
from urllib.parse import parse_qsl, urlencode, urlsplit

import provider

from stage import ADMIN, Refused, Stage, conclave, until

METHOD, SECRET = "meshagent.request.validation.method", "meshagent.request.validation.secret"


def cookie_of(answer):
    return answer.headers["Set-Cookie"].split(";")[0]


class Logins(Stage):
    def sign_in(self, token, then="/"):
        return self.visit("/.conclave/login", urlencode({"token": token, "next": then}))

    def test_form_takes_a_token_of_the_room_for_one_route_until_the_logout(self):
        self.publish(public=True, annotations={METHOD: "cookie"})
        page = self.visit("/a?b='c'", Accept="text/html")
        self.assertEqual((page.status, b'value="/a?b=&#39;c&#39;"' in page.read()), (401, True))
        for token in ("", "x", ADMIN, conclave("token create --name eve --room other")):
            self.assertEqual(self.sign_in(token).status, 403)
        answer = self.sign_in(self.member(), "//other.test")
        cookie = cookie_of(answer)
        self.assertEqual(answer.headers["Location"], "/")
        seen = json.load(self.visit(Cookie=f"{cookie}; own=1"))
        self.assertEqual((seen["x-meshagent-user"], seen["cookie"]), ("ada", "own=1"))
        self.assertEqual(self.visit(body="1", Cookie=cookie, Sec_Fetch_Site="same-site").status, 403)
        conclave(f"routes create {self.room} b{self.domain} --port 80")
        self.assertEqual(self.visit(Cookie=cookie, Host=f"b{self.domain}").status, 401)
        self.visit("/.conclave/logout", Cookie=cookie)
        self.assertEqual(self.visit(Cookie=cookie).status, 401)

    def test_login_ends_with_its_token(self):
        self.publish()
        token = self.member()
        cookie = cookie_of(self.sign_in(token))
        conclave(f"token revoke {token}")
        until(lambda: self.visit(Cookie=cookie).status == 401)

    def by_provider(self):
        begun = self.visit("/.conclave/provider?name=sso&next=/start")
        asked = dict(parse_qsl(urlsplit(begun.headers["Location"]).query))
        query = urlencode({"state": asked["state"], "code": asked["code_challenge"]})
        back = self.visit(f"/site-login?{query}", Host="api.apps.test").headers["Location"]
        path = back.removeprefix(f"http://{self.domain}")
        self.assertEqual(self.visit(path, Cookie="conclave-login-attempt=other").status, 400)
        return self.visit(path, Cookie=cookie_of(begun))

    def test_person_of_a_provider_has_access_for_as_long_as_their_room_grant(self):
        def rest(method, path, token, body=None):
            path = f"/meshagent/accounts/projects/default/{path}"
            return self.visit(path, body and json.dumps(body), token, method, Host="api.apps.test")

        self.publish()
        conclave("providers put sso --project default --file -", json.dumps(provider.settings()))
        key, own = conclave("keys create --project default --format meshagent"), provider.token()
        until(lambda: rest("POST", f"rooms/{self.room}/connect", own).status == 403)
        self.assertIn(b"Continue with sso", self.visit(Accept="text/html").read())
        self.assertEqual(self.by_provider().status, 403)
        room = json.load(rest("GET", f"rooms/{self.room}", key))["id"]
        grant = {"room_id": room, "email": provider.PERSON, "permissions": {"queues": {}}}
        self.assertEqual([rest("POST", "room-grants", token, grant).status for token in (own, key)], [403, 200])
        cookie = cookie_of(self.by_provider())
        seen = json.load(self.visit(Cookie=cookie))
        self.assertEqual((seen["x-meshagent-user"], seen["x-meshagent-api-scope"]), (provider.PERSON, '{"queues":{}}'))
        token = json.load(rest("POST", f"rooms/{self.room}/connect", own))["jwt"]
        self.assertEqual(self.visit(token=token).status, 200)
        rest("DELETE", f"room-grants/{room}/{provider.PERSON}", key)
        until(lambda: (self.visit(Cookie=cookie).status, self.visit(token=token).status) == (403, 401))


class Senders(Stage):
    def test_only_the_signed_body_passes(self):
        def signed(text, digest="sha256"):
            return hmac.digest(b"word", text.encode(), digest)

        now, plain, b64 = str(int(time.time())), signed("a=1"), base64.b64encode
        zendesk = "X-Zendesk-Webhook-Signature"
        senders = {
            "github": {"X-Hub-Signature-256": f"sha256={plain.hex()}"},
            "whatsapp": {"X-Hub-Signature-256": f"sha256={plain.hex()}"},
            "sentry": {"Sentry-Hook-Signature": plain.hex()},
            "shopify": {"X-Shopify-Hmac-Sha256": b64(plain)},
            "salesforce": {"X-Signature": b64(plain)},
            "slack": {"X-Slack-Request-Timestamp": now, "X-Slack-Signature": "v0=" + signed(f"v0:{now}:a=1").hex()},
            "stripe": {"Stripe-Signature": f"t={now},v1=" + signed(f"{now}.a=1").hex()},
            "twilio": {"X-Twilio-Signature": b64(signed(f"http://{self.domain}/twilioa1", "sha1"))},
            "zendesk": {f"{zendesk}-Timestamp": now, zendesk: b64(signed(f"{now}a=1"))},
        }
        endpoints = [{"path": f"/{name}", "annotations": {METHOD: name}} for name in [*senders, "telegram"]]
        self.publish(endpoints=endpoints, annotations={SECRET: "hook"})
        self.assertEqual(self.visit("/github", "a=1", **senders["github"]).status, 503)
        self.api("PUT", "/secrets/hook", {"text": "word\n"})
        for name, headers in senders.items():
            statuses = [self.visit(f"/{name}", body, **headers).status for body in ("a=1", "a=2")]
            self.assertEqual(statuses, [200, 401], name)
        for word, status in [("word", 200), ("other", 401)]:
            self.assertEqual(self.visit("/telegram", "1", X_Telegram_Bot_Api_Secret_Token=word).status, status)
        self.assertEqual(self.visit("/whatsapp?hub.verify_token=word&hub.challenge=7").read(), b"7")

    def test_unknown_method_is_refused_at_once(self):
        self.assertRaisesRegex(AssertionError, "one of bearer", self.publish, annotations={METHOD: "guess"})

    def test_only_a_listed_origin_may_read_files(self):
        self.assertRaisesRegex(Refused, "origins such as", self.route, "create", "--files a --cors-origin app.test")
        self.route("create", "--files a --public --cors-origin https://App.test/")
        for origin, allowed in [("https://app.test", "https://app.test"), ("https://app.test.org", None)]:
            self.assertEqual(self.visit(Origin=origin).headers["Access-Control-Allow-Origin"], allowed)


if __name__ == "__main__":
    unittest.main()
