"""An OAuth server on loopback that checks clients and PKCE, and accepts each code and refresh token once."""

import base64
import hashlib
import uuid

from aiohttp import BasicAuth, test_utils, web

REDIRECT = "http://127.0.0.1/done"


class Provider:
    def __init__(self):
        self.challenges = {}
        self.refresh_tokens = set()
        self.issued = 0
        self.lifetime = 3600
        self.needs_basic = False
        self.granted_scope = None
        self.resources = []
        # The path of each document with metadata, and the path of the issuer that it names.
        self.issuers = {"/.well-known/oauth-authorization-server/tenant": "/tenant"}
        # If set, makes the token endpoint's responses.
        self.fault = None

    async def start(self, exits):
        app = web.Application()
        app.router.add_post("/token", self.token)
        app.router.add_post("/register", self.register)
        app.router.add_post("/guarded", self.challenge)
        app.router.add_get("/.well-known/oauth-protected-resource/mcp", self.resource)
        app.router.add_get("/{path:.*}", self.metadata)
        server = await exits.enter_async_context(test_utils.TestServer(app))
        self.url = f"http://127.0.0.1:{server.port}"
        self.endpoints = {"authorization_endpoint": f"{self.url}/authorize", "token_endpoint": f"{self.url}/token"}
        return self

    def authorize(self, challenge):
        """Returns the code that a user's browser would bring back."""
        code = f"{uuid.uuid4()} &=+"
        self.challenges[code] = challenge
        return code

    async def token(self, request):
        if self.fault:
            return self.fault()
        form = await request.post()
        self.resources.append(form.get("resource"))
        if self.needs_basic:
            is_client = request.headers.get("Authorization") == BasicAuth("app", "hush").encode()
        else:
            is_client = (form.get("client_id"), form.get("client_secret")) == ("app", "hush")
        if not is_client:
            return web.json_response({"error": "invalid_client"}, status=401)
        if not self.redeem(form):
            return web.json_response({"error": "invalid_grant"}, status=400)
        self.issued += 1
        tokens = {"access_token": f"access-{self.issued}", "refresh_token": f"refresh-{self.issued}"}
        self.refresh_tokens.add(tokens["refresh_token"])
        return web.json_response({**tokens, "expires_in": self.lifetime, "scope": self.granted_scope})

    def redeem(self, form):
        if form["grant_type"] == "refresh_token":
            is_known = form["refresh_token"] in self.refresh_tokens
            self.refresh_tokens.discard(form["refresh_token"])
            return is_known
        verifier = form.get("code_verifier")
        challenge = verifier and base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).decode().rstrip(
            "="
        )
        return self.challenges.pop(form["code"], "unknown") == challenge and form["redirect_uri"] == REDIRECT

    async def challenge(self, _):
        header = f'Bearer resource_metadata="{self.url}/.well-known/oauth-protected-resource/mcp", scope="read write"'
        return web.Response(status=401, headers={"WWW-Authenticate": header})

    async def resource(self, _):
        return web.json_response({"authorization_servers": [f"{self.url}/tenant"], "scopes_supported": ["tools"]})

    async def metadata(self, request):
        if request.path not in self.issuers:
            return web.Response(status=404)
        issuer = self.url + self.issuers[request.path]
        return web.json_response({**self.endpoints, "issuer": issuer, "registration_endpoint": f"{self.url}/register"})

    async def register(self, request):
        assert (await request.json())["redirect_uris"] == [REDIRECT]
        return web.json_response({"client_id": "app", "client_secret": "hush"}, status=201)
