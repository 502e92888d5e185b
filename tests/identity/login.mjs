// Runs the unmodified `oidc-provider` on loopback, with a login page, for the browser tests of the console.

import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";

const folder = process.env.CONCLAVE_IDENTITY;
const packages = createRequire(folder ? `${folder}/package.json` : import.meta.url);
const { default: Provider } = await import(pathToFileURL(packages.resolve("oidc-provider")));

const LOGIN_PAGE = `<!doctype html><title>Login</title><form><input name="account" aria-label="Account"><button>Continue</button></form>`;

/**
 * Starts a provider with the public client `console`. `groups` has the group of each account; other accounts are denied.
 *
 * The result's `lifetimes` takes the seconds of the next id tokens, and its `grants` lists the grant types and revocations so far.
 */
export async function startProvider(redirect, groups) {
  const server = createServer().listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  const running = { issuer: `http://127.0.0.1:${server.address().port}`, lifetimes: [], grants: [], stop: () => void server.close() };
  const grant_types = ["authorization_code", "refresh_token"];
  const lasting = ["AccessToken", "Grant", "Interaction", "RefreshToken", "Session"].map((kind) => [kind, 600]);
  const provider = new Provider(running.issuer, {
    clients: [{ client_id: "console", token_endpoint_auth_method: "none", grant_types, redirect_uris: [redirect] }],
    claims: { openid: ["sub", "email", "email_verified", "groups"] },
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: () => ({ sub, email: `${sub}@acme.example`, email_verified: true, groups: [groups[sub]] }),
    }),
    pkce: { required: () => true },
    clientBasedCORS: (_, origin) => origin === new URL(redirect).origin,
    issueRefreshToken: () => true,
    rotateRefreshToken: true,
    ttl: { ...Object.fromEntries(lasting), IdToken: () => running.lifetimes.shift() ?? 600 },
    // The package's own pages load fonts from another host.
    features: { devInteractions: { enabled: false }, revocation: { enabled: true } },
    renderError: (ctx, error) => void (ctx.body = error),
  });
  provider.on("grant.success", (ctx) => running.grants.push(ctx.oidc.params.grant_type));
  provider.on("grant.revoked", () => running.grants.push("revoked"));
  server.on("request", async (request, response) => {
    if (!request.url.startsWith("/interaction/")) return provider.callback()(request, response);
    const accountId = new URL(request.url, running.issuer).searchParams.get("account");
    if (!accountId) return response.setHeader("content-type", "text/html").end(LOGIN_PAGE);
    if (!groups[accountId]) return provider.interactionFinished(request, response, { error: "access_denied" });
    const grant = new provider.Grant({ accountId, clientId: "console" });
    grant.addOIDCScope("openid");
    return provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
  });
  return running;
}
