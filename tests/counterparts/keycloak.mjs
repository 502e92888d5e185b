// Signs in to the console through Keycloak, with the recipe of docs/identity-providers.md and without its mappers.

import assert from "node:assert/strict";
import { cpSync, writeFileSync } from "node:fs";
import { after, test } from "node:test";

import { browser, faults, open, press, see } from "../console/rig/browser.mjs";
import { until } from "../console/rig/support.mjs";
import { folder, recipe, start, startDev } from "./stage.mjs";

const KEYCLOAK = "http://127.0.0.1:8080";
const START_MS = 600_000;
const PASSWORD = "dummy-password";

// Keycloak writes into its own folder.
cpSync(process.env.CONCLAVE_KEYCLOAK, `${folder}/keycloak`, { recursive: true });
const keycloak = start(["keycloak/bin/kc.sh", "start-dev", "--http-host=127.0.0.1"], {
    KC_BOOTSTRAP_ADMIN_USERNAME: "admin",
    KC_BOOTSTRAP_ADMIN_PASSWORD: PASSWORD,
    JAVA_OPTS: "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xms512m -Xmx1g",
});
const dev = await startDev();
await until(async () => !keycloak.process || (await fetch(`${KEYCLOAK}/realms/master`)).ok, START_MS);
assert.ok(keycloak.process, keycloak.log);
after(async () => (await browser()).close());

async function requestTokens(realm, form) {
    const body = new URLSearchParams(form);
    return (await fetch(`${KEYCLOAK}/realms/${realm}/protocol/openid-connect/token`, { method: "POST", body })).json();
}

/** Calls Keycloak's administration API. Returns the path of a new resource, below `realms`. */
async function administer(method, path, body) {
    const form = { grant_type: "password", client_id: "admin-cli", username: "admin", password: PASSWORD };
    const { access_token } = await requestTokens("master", form);
    const headers = { authorization: `Bearer ${access_token}`, "content-type": "application/json" };
    const response = await fetch(`${KEYCLOAK}/admin/realms${path}`, { method, headers, body: JSON.stringify(body) });
    assert.ok(response.ok, `${method} ${path}: ${response.status} ${await response.text()}`);
    return response.headers.get("location")?.split("/admin/realms")[1];
}

function user(username, realmRoles, emailVerified) {
    const person = { username, firstName: username, lastName: "Test", email: `${username}@example.com`, emailVerified };
    return { ...person, enabled: true, realmRoles, credentials: [{ type: "password", value: PASSWORD }] };
}

/** Signs in as a person does. Returns the page, and the tokens that it received. */
async function signIn(username) {
    const prepare = (page) => page.clock.install();
    const page = await open(`${dev.address}/console/p/default/rooms/lab/messages`, { allow: [KEYCLOAK], prepare });
    await page.getByRole("button", { name: "Sign in with login" }).click();
    await page.locator("#username").fill(username);
    await page.locator("#password").fill(PASSWORD);
    return { page, ...(await tokensAfter(page, () => page.locator("#kc-login").click())) };
}

async function tokensAfter(page, action) {
    const [response] = await Promise.all([page.waitForResponse(/openid-connect\/token$/), action()]);
    return response.json();
}

/** Returns the status and the text of the gateway's answer to a token. */
async function answerTo(token) {
    const response = await fetch(`${dev.address}/v1/rooms/lab`, { headers: { authorization: `Bearer ${token}` } });
    return `${response.status} ${await response.text()}`;
}

const client = JSON.parse(recipe("identity-providers", "Keycloak", "json", { "https://GATEWAY": dev.address }));
const settings = recipe("identity-providers", "Add a provider", "toml", { "https://login.example.com": KEYCLOAK });
const users = [
    user("ada", ["default-roles-acme", "staff"], true),
    user("guest", ["default-roles-acme"], true),
    user("unverified", ["default-roles-acme", "staff"], false),
];
await administer("POST", "", { realm: "acme", enabled: true, roles: { realm: [{ name: "staff" }] }, users });
writeFileSync(`${folder}/login.toml`, `client_id = "conclave"\n${settings}`);
await dev.conclave("providers", "put", "login", "--file=login.toml");
await until(async () => (await (await fetch(`${dev.address}/console/sign-in.json`)).json()).providers.length === 1);
let ada;

test("without the mappers, both tokens are refused, and the cause is named", async (t) => {
    const path = await administer("POST", "/acme/clients", { ...client, protocolMappers: [] });
    t.after(() => administer("DELETE", path));
    const { page, id_token, access_token } = await signIn("ada");
    assert.match(await answerTo(access_token), /^401 .*audience/);
    await dev.node.says(/unknown audience.*account/);
    assert.match(await answerTo(id_token), /^403 .*has no claim realm_access\.roles/);
    await see(page, "has no claim realm_access.roles");
});

test("with the recipe, both tokens work, and a user writes under the prefixed address", async () => {
    await administer("POST", "/acme/clients", client);
    ada = await signIn("ada");
    for (const token of [ada.id_token, ada.access_token]) assert.match(await answerTo(token), /^200 /);
    await ada.page.getByLabel("Message", { exact: true }).fill("hello from the realm");
    await press(ada.page, "Post");
    await see(ada.page.getByRole("table"), "sso:ada@example.com", "hello from the realm");
});

test("a user without the role, or with an unverified address, is refused", async () => {
    for (const [name, refusal] of [
        ["guest", /^403 .*match a rule/],
        ["unverified", /^401 .*not verified/],
    ]) {
        const { page, id_token, access_token } = await signIn(name);
        for (const token of [id_token, access_token]) assert.match(await answerTo(token), refusal);
        await page.close();
    }
});

test("the console renews its token, and signing out ends the refresh token", async () => {
    const { page } = ada;
    const { id_token, refresh_token } = await tokensAfter(page, () => page.clock.fastForward("04:00"));
    assert.notEqual(id_token, ada.id_token);
    await page.waitForFunction((token) => sessionStorage["conclave.accounts"].includes(token), id_token);
    await dev.conclave("room", "messaging", "post", "lab", "--text=after the renewal");
    await see(page, "after the renewal");
    const renew = () => requestTokens("acme", { grant_type: "refresh_token", client_id: "conclave", refresh_token });
    assert.equal((await renew()).error, undefined);
    await press(page, "Account");
    await page.getByRole("menuitem", { name: "Sign out" }).click();
    await until(async () => (await renew()).error === "invalid_grant");
});

test("the gateway follows the realm to a new signing key", async () => {
    const key = { name: "next", providerId: "rsa-generated", providerType: "org.keycloak.keys.KeyProvider" };
    await administer("POST", "/acme/components", { ...key, config: { priority: ["200"] } });
    const { id_token } = await signIn("ada");
    assert.notEqual(id_token.split(".")[0], ada.id_token.split(".")[0]);
    await until(async () => assert.match(await answerTo(id_token), /^200 /));
});

test("no page has logged an error or called another host", () => assert.deepEqual(faults, []));
