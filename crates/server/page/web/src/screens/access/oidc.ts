// Signs in at an OpenID Connect provider, with the code flow and PKCE. `base` is the gateway's URL without a last slash.

import * as oauth from "oauth4webapi";

const ATTEMPT_KEY = "conclave.sign-in";
const DAY_SECONDS = 86_400;
const TIMEOUT_MS = 15_000;
/** Part of a token's lifetime after which it is renewed. The rest leaves time for retries. */
const RENEW_AFTER = 0.7;

/** One element of `/console/sign-in.json`. */
export interface Provider {
    name: string;
    project: string;
    display_name: string;
    issuer: string;
    audience: string;
    client_id: string;
    scope: string;
    /** False if the operator has chosen the scopes. */
    adds_offline_access: boolean;
    token: "id_token" | "access_token";
}

interface Issuer {
    provider: Provider;
    server: oauth.AuthorizationServer;
}

/** Plain JSON with everything that `renew` needs. */
export interface Renewal extends Issuer {
    refreshToken?: string;
    renewAt: number;
}

/** The part of a sign-in that must survive the visit to the provider. */
interface Attempt extends Issuer {
    verifier: string;
    state: string;
    nonce: string;
    returnTo: string;
}

interface SignedIn {
    token: string;
    renewal: Renewal;
}

export async function listProviders(base: string): Promise<Provider[]> {
    const response = await fetch(`${base}/console/sign-in.json`);
    return response.ok ? (await response.json()).providers : [];
}

/** Leaves the page for the provider's. */
export async function beginSignIn(base: string, provider: Provider): Promise<void> {
    if (!isSecureContext) throw new Error("Signing in through a provider needs the console on https or on loopback.");
    const issuer = new URL(provider.issuer);
    const server = await ask(provider, async (options) =>
        oauth.processDiscoveryResponse(issuer, await oauth.discoveryRequest(issuer, options)),
    );
    const login = URL.parse(server.authorization_endpoint ?? "");
    if (!login || !["https:", issuer.protocol].includes(login.protocol)) {
        throw new Error(`${provider.display_name} has no https page for signing in.`);
    }
    const isRetry = location.href.startsWith(callback(base));
    const attempt: Attempt = {
        provider,
        server,
        verifier: oauth.generateRandomCodeVerifier(),
        state: oauth.generateRandomState(),
        nonce: oauth.generateRandomNonce(),
        returnTo: isRetry ? new URL(`${base}/console/`).pathname : location.pathname + location.search,
    };
    const query = {
        client_id: provider.client_id,
        redirect_uri: callback(base),
        response_type: "code",
        scope: provider.scope + (provider.adds_offline_access && needsOfflineAccess(server) ? " offline_access" : ""),
        state: attempt.state,
        nonce: attempt.nonce,
        code_challenge: await oauth.calculatePKCECodeChallenge(attempt.verifier),
        code_challenge_method: "S256",
        ...(provider.token === "access_token" && { audience: provider.audience }),
    };
    for (const [name, value] of Object.entries(query)) login.searchParams.set(name, value);
    sessionStorage.setItem(ATTEMPT_KEY, JSON.stringify(attempt));
    location.assign(login);
}

/** Exchanges the code in the page's address. `returnTo` is the path at which the sign-in began. */
export async function finishSignIn(base: string): Promise<SignedIn & { returnTo: string }> {
    const answer = new URL(location.href);
    const attempt: Attempt | null = JSON.parse(sessionStorage.getItem(ATTEMPT_KEY) ?? "null");
    sessionStorage.removeItem(ATTEMPT_KEY);
    history.replaceState(null, "", location.pathname);
    if (!attempt) throw new Error("This sign-in did not begin in this tab. Sign in again.");
    const { provider, server, verifier, state, nonce, returnTo } = attempt;
    const client = clientOf(provider);
    const tokens = await ask(provider, async (options) => {
        const code = oauth.validateAuthResponse(server, client, answer, state);
        const response = await oauth.authorizationCodeGrantRequest(
            server,
            client,
            oauth.None(),
            code,
            callback(base),
            verifier,
            options,
        );
        return oauth.processAuthorizationCodeResponse(server, client, response, { expectedNonce: nonce });
    });
    return { ...signedIn(attempt, tokens), returnTo };
}

/** Gets the next token. A provider may accept each renewal only once. */
export async function renew(renewal: Renewal): Promise<SignedIn> {
    const { provider, server, refreshToken } = renewal;
    if (!refreshToken) throw new Error(`${provider.display_name} does not renew tokens. Sign in again.`);
    const client = clientOf(provider);
    const tokens = await ask(provider, async (options) => {
        const response = await oauth.refreshTokenGrantRequest(server, client, oauth.None(), refreshToken, options);
        return oauth.processRefreshTokenResponse(server, client, response);
    });
    return signedIn(renewal, { refresh_token: refreshToken, ...tokens });
}

/** Ends the refresh token, if the provider offers that. */
export async function revoke({ provider, server, refreshToken }: Renewal): Promise<void> {
    if (!refreshToken || !server.revocation_endpoint) return;
    await ask(provider, (options) =>
        oauth.revocationRequest(server, clientOf(provider), oauth.None(), refreshToken, options),
    );
}

/** Keycloak renews tokens without that scope, and with it issues tokens that outlive its own logout. */
function needsOfflineAccess({ scopes_supported, token_endpoint }: oauth.AuthorizationServer): boolean {
    const isKeycloak = token_endpoint?.endsWith("/protocol/openid-connect/token");
    return !isKeycloak && (scopes_supported?.includes("offline_access") ?? true);
}

/** The gateway checks a token's times by its own clock, so the browser's may be wrong by a day. */
function clientOf({ client_id }: Provider): oauth.Client {
    return { client_id, [oauth.clockTolerance]: DAY_SECONDS };
}

function callback(base: string): string {
    return `${base}/console/callback`;
}

function signedIn({ provider, server }: Issuer, tokens: oauth.TokenEndpointResponse): SignedIn {
    const token = tokens[provider.token] ?? "";
    let times: { exp: number; iat?: number };
    try {
        times = JSON.parse(atob(token.split(".")[1]!.replaceAll("-", "+").replaceAll("_", "/")));
    } catch {
        throw new Error(`The ${provider.token} of ${provider.display_name} is not a JWT. Check the setting audience.`);
    }
    // The lifetime comes from the provider's clock alone, because the browser's may be wrong.
    const seconds = times.iat ? times.exp - times.iat : (tokens.expires_in ?? 300);
    const renewAt = Date.now() + Math.min(Math.max(seconds * RENEW_AFTER, 1), DAY_SECONDS) * 1000;
    return { token, renewal: { provider, server, refreshToken: tokens.refresh_token, renewAt } };
}

/** Describes a failure for which the provider gives no reason. The library has the answer as the error's cause. */
function outageOf(failure: unknown): string | undefined {
    const { name, cause } = failure as Error;
    if (name === "TimeoutError") return "no answer in time. Try again.";
    if (!(cause instanceof Response)) return undefined;
    const remedy = cause.status >= 500 ? "Try again later." : "Check the setting issuer.";
    return `it answered with the status ${cause.status}, and not as a sign-in provider does. ${remedy}`;
}

/** Calls the provider, and explains a failure. The cluster allows an http issuer only on loopback. */
async function ask<T>(provider: Provider, call: (options: { signal: AbortSignal }) => Promise<T>): Promise<T> {
    const options = {
        signal: AbortSignal.timeout(TIMEOUT_MS),
        [oauth.allowInsecureRequests]: provider.issuer.startsWith("http:"),
    };
    try {
        return await call(options);
    } catch (cause) {
        const { error, error_description, message } = cause as Partial<oauth.ResponseBodyError>;
        const unreachable = `no answer. Check that it allows calls from ${location.origin}, and the setting token_origin.`;
        const problem =
            cause instanceof TypeError ? unreachable : (error_description ?? error ?? outageOf(cause) ?? message);
        throw new Error(`${provider.display_name}: ${problem}`, { cause });
    }
}
