// Runs the unmodified `oidc-provider` over HTTPS on loopback, for the suite `oidc`.
//
// The environment variables PROVIDER_CERT and PROVIDER_KEY hold the server's certificate and key as PEM text. The
// program prints its issuer, then answers each JSON command on standard input with one line of JSON. It exits when
// standard input closes, or after five minutes.

import { createPublicKey, generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:https";
import { createInterface } from "node:readline";
import Provider from "oidc-provider";

const LIFETIME_MS = 5 * 60_000;
const TOKEN_SECONDS = 600;
const CLIENT = { client_id: "app", client_secret: randomUUID() };
const REDIRECT = "https://app.example/callback";

// `oidc-provider` prints notices with console.info, and standard output is reserved for answers.
console.info = console.error;
setTimeout(() => process.exit(1), LIFETIME_MS).unref();

function newKey(type, options) {
  return { ...generateKeyPairSync(type, options).privateKey.export({ format: "jwk" }), kid: randomUUID(), use: "sig" };
}

let keys = [
  newKey("rsa", { modulusLength: 2048 }),
  newKey("ec", { namedCurve: "P-256" }),
  newKey("ec", { namedCurve: "P-384" }),
  newKey("ed25519"),
];
// The options of the token that is being issued. Commands run one at a time.
let wanted = {};
let isDown = false;

const server = createServer({ cert: process.env.PROVIDER_CERT, key: process.env.PROVIDER_KEY });
await once(server.listen(0, "127.0.0.1"), "listening");
const issuer = `https://127.0.0.1:${server.address().port}`;
let provider = newProvider();
server.on("request", (request, response) => {
  // The token endpoint stays up, so that a test can get tokens during an outage.
  if (isDown && request.url !== "/token") return request.socket.destroy();
  provider.callback()(request, response);
});

function newProvider() {
  const grant_types = ["authorization_code", "client_credentials"];
  const authentication = { token_endpoint_auth_method: "client_secret_post" };
  return new Provider(issuer, {
    jwks: { keys },
    clients: [{ ...CLIENT, ...authentication, grant_types, redirect_uris: [REDIRECT] }],
    claims: { openid: ["sub", "email", "email_verified"] },
    findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId, ...wanted.claims }) }),
    formats: { customizers: { jwt: (_context, _token, jwt) => void Object.assign(jwt.payload, wanted.claims) } },
    ttl: Object.fromEntries(["AccessToken", "ClientCredentials", "Grant", "IdToken"].map((kind) => [kind, TOKEN_SECONDS])),
    features: {
      devInteractions: { enabled: false },
      clientCredentials: { enabled: true },
      resourceIndicators: {
        enabled: true,
        getResourceServerInfo: (_, audience) => ({
          audience,
          scope: "rooms",
          accessTokenFormat: "jwt",
          jwt: { sign: { alg: wanted.algorithm ?? "RS256" } },
        }),
      },
    },
  });
}

async function requestTokens(form) {
  const response = await fetch(`${issuer}/token`, { method: "POST", body: new URLSearchParams({ ...CLIENT, ...form }) });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

const commands = {
  // Returns an access token from the client credentials grant, with `claims` added.
  async accessToken({ audience }) {
    return (await requestTokens({ grant_type: "client_credentials", resource: audience, scope: "rooms" })).access_token;
  },
  // Returns an id token from the authorization code grant. The code is stored directly, in place of a login page.
  async idToken() {
    const login = { accountId: "account-1", clientId: CLIENT.client_id };
    const grant = new provider.Grant(login);
    grant.addOIDCScope("openid");
    const grantId = await grant.save();
    const code = await new provider.AuthorizationCode({ ...login, grantId, scope: "openid", redirectUri: REDIRECT }).save();
    return (await requestTokens({ grant_type: "authorization_code", code, redirect_uri: REDIRECT })).id_token;
  },
  // Returns the public RSA key as PEM text.
  publicKey() {
    const key = keys.find(({ kty }) => kty === "RSA");
    return createPublicKey({ key, format: "jwk" }).export({ type: "spki", format: "pem" });
  },
  // Replaces the ES256 key.
  rotateKey() {
    keys = keys.map((key) => (key.crv === "P-256" ? newKey("ec", { namedCurve: "P-256" }) : key));
    provider = newProvider();
  },
  beginOutage() {
    isDown = true;
  },
  endOutage() {
    isDown = false;
  },
};

console.log(JSON.stringify(issuer));
for await (const line of createInterface({ input: process.stdin })) {
  wanted = JSON.parse(line);
  console.log(JSON.stringify((await commands[wanted.command](wanted)) ?? ""));
}
process.exit(0);
