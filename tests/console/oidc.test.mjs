// Signing in through a real OpenID Connect provider.

import { startProvider } from "../identity/login.mjs";
import { after, assert, cluster, connect, go, open, press, project, see, test, until } from "./rig.mjs";

const acme = await project("sso");
await acme.room("lab");
const provider = await startProvider(`${cluster.url}/console/callback`, { ada: "leads", olga: "platform" });
after(provider.stop);
const operator = connect(cluster.operatorKey).raw;
const name = "projects/sso/identityProviders/login";
const rule = (value, scope) => ({ conditions: [{ claim: "groups", value }], scopes: [scope] });
const rules = [rule("platform", "operator"), rule("leads", "project")];
const identityProvider = {
    issuer: provider.issuer,
    audience: "console",
    clientId: "console",
    displayName: "Acme",
    participantClaim: "email",
    rules,
};
await operator.putIdentityProvider({ name, identityProvider });
const page = await open(acme.url("rooms/lab/settings"), { allow: [provider.issuer] });

async function signIn(account) {
    await page.getByRole("button", { name: "Sign in with Acme" }).click();
    await page.getByRole("textbox", { name: "Account" }).fill(account);
    await press(page, "Continue");
}

test("a provider's server error is told in plain words", async () => {
    const discovery = `${provider.issuer}/.well-known/**`;
    await page.route(discovery, (route) =>
        route.fulfill({ status: 500, headers: { "access-control-allow-origin": "*" }, body: "oops" }),
    );
    await page.getByRole("button", { name: "Sign in with Acme" }).click();
    await see(page, /status 500.*Try again later/);
    await page.unroute(discovery);
});

test("a person signs in, keeps a draft through renewals, and writes under their own name", async () => {
    // Only the clock of the page moves, so the test does not depend on the machine's speed.
    await page.clock.install();
    await signIn("ada");
    await see(page, "ada@acme.example");
    assert.equal(page.url(), acme.url("rooms/lab/settings"));
    await press(page, "Add secret");
    await page.getByLabel("Name", { exact: true }).fill("draft");
    await page.getByLabel("Value", { exact: true }).fill("typed before the renewal");
    const account = () => page.evaluate(() => JSON.parse(sessionStorage["conclave.accounts"])[0]);
    // The second renewal needs the rotated refresh token. Each lifetime makes a different token.
    for (const seconds of [601, 602]) {
        const { token } = await account();
        provider.lifetimes.push(seconds);
        await page.clock.fastForward("08:00");
        await until(async () => (await account()).token !== token);
        await acme.raw.revokeToken({ parent: "projects/sso", token });
    }
    assert.deepEqual(provider.grants, ["authorization_code", "refresh_token", "refresh_token"]);
    await press(page.getByRole("dialog"), "Add secret");
    const { secret, value } = await until(() => acme.raw.getSecret({ name: "rooms/lab/secrets/draft" }));
    assert.deepEqual(
        [secret.updatedBy, new TextDecoder().decode(value)],
        ["ada@acme.example", "typed before the renewal"],
    );
});

test("the scope project opens Access and Audit, but not the providers' settings", async () => {
    await acme.go(page, "audit");
    await see(page, "PutIdentityProvider");
    await acme.go(page, "access?tab=providers");
    assert.equal(await page.getByRole("button", { name: "Edit" }).getAttribute("title"), "Needs the scope operator");
});

test("a denied sign-in is explained, an operator sees Cluster, and deleting the provider ends that", async () => {
    await page.context().clearCookies();
    await press(page, "Account");
    await page.getByRole("menuitem", { name: "Sign out" }).click();
    await until(() => provider.grants.includes("revoked"));
    await signIn("stranger");
    await see(page, "Acme: access_denied");
    await signIn("olga");
    await see(page, "olga@acme.example");
    await go(page, `${cluster.url}/console/cluster`);
    await see(page, "Safe to stop?");
    await operator.deleteIdentityProvider({ name });
    await acme.go(page, "access");
    await page.getByRole("button", { name: /Sign in/ }).waitFor();
});
