// Access, Usage and Audit, and a room's People and Settings.

import {
    MARKUP,
    assert,
    clipboard,
    cluster,
    connect,
    gone,
    look,
    open,
    press,
    project,
    see,
    test,
    until,
} from "./rig.mjs";

const acme = await project("northwind");
const parent = "projects/northwind";
const bela = await acme.person("Bela", { scopes: ["rooms.read", "messaging.list"] });
const [room] = await Promise.all(["checkout", "support-desk"].map(acme.room));
await room.state.put("catalogue", "x".repeat(90_000));
await room.state.put("account", 9007199254740993n);
const key = await cluster.sh("conclave keys create --project northwind --operator --display-name Olga");
const page = await open(`${acme.url("access")}#token=${key}`);
const dialog = page.getByRole("dialog");
const callerOf = async (token) => (await connect(token).raw.getCaller({})).caller;

async function fill(fields) {
    for (const [label, value] of Object.entries(fields)) await dialog.getByLabel(label, { exact: true }).fill(value);
}

async function runCopied(before = "") {
    await press(dialog, "Copy as command");
    return cluster.sh(before + (await clipboard(page)), { CONCLAVE_TOKEN: key });
}

/** Submits the open form. First runs its command, if the change can be made twice. */
async function submit(fields = {}, { twice = true } = {}) {
    await fill(fields);
    if (twice) await runCopied();
    const button = dialog.locator("[type=submit]");
    await button.click();
    await button.waitFor({ state: "detached" });
}

async function takeSecret() {
    const secret = await dialog.locator("pre").textContent();
    await press(dialog, "Done");
    return secret;
}

async function choose(row, item) {
    await page
        .getByRole("button", { name: `Actions for ${row}`, exact: true })
        .last()
        .click();
    await page.getByRole("menuitem", { name: item }).click();
}

test("an API key is created, rotated and revoked", async () => {
    await acme.loseLeader("checkout");
    await press(page, "Create key");
    await fill({ Name: `-'$(false) ${MARKUP}` });
    assert.equal((await callerOf(await runCopied())).displayName, `-'$(false) ${MARKUP}`);
    await submit({ Name: "backend" }, { twice: false });
    const first = await takeSecret();
    await choose("backend", "Rotate");
    await submit();
    const second = await takeSecret();
    await see(page, "Ends in", MARKUP);
    await choose("backend", "Revoke");
    await see(dialog, "all tokens that it signed");
    await submit();
    await see(page, "Ended");
    await callerOf(first);
    await assert.rejects(callerOf(second), { reason: "TOKEN_REVOKED" });
    await look(page, "access");
});

test("a narrow key shows its rights, and a revocation in one room is listed and undone", async () => {
    await acme.sh("conclave keys create --display-name narrow --scope queues.list --room checkout");
    await acme.go(page, "access");
    await see(page, "queues.list in checkout");
    await acme.sh("conclave participants revoke zoe --room checkout");
    await acme.go(page, "access?tab=tokens");
    await see(page, "zoe", "in checkout");
    await press(page, "Restore");
    await submit();
    await see(page, "Nothing is revoked");
});

test("a token is created, checked, revoked and restored", async () => {
    await acme.go(page, "access?tab=tokens");
    await press(page, "Create token");
    await look(page, "access-token-form");
    await submit({ Participant: "Cleo", Room: "checkout" }, { twice: true });
    const token = await takeSecret();
    await page.getByLabel("Token or key").fill(token);
    await see(page, "Cleo", "queues.read");
    await look(page, "access-tokens");
    for (const [kind, fields] of [
        ["Token", { "Token or its id": token }],
        ["Participant", { Name: "Cleo" }],
    ]) {
        await press(page, "Revoke…");
        await press(dialog, kind);
        await submit(fields);
        await assert.rejects(callerOf(token), { reason: "TOKEN_REVOKED" });
        await press(page, "Restore");
        await submit();
        await see(page, "Nothing is revoked");
        await callerOf(token);
    }
});

test("a provider's form keeps its draft after an error", async () => {
    await acme.go(page, "access?tab=providers");
    await press(page, "Add provider");
    await fill({ Id: "login", Issuer: "login", "Client id": "web", Value: "leads", Scopes: "project\n" });
    await press(dialog, "Save");
    await see(dialog, "must be an https URL");
    await look(page, "access-provider-form");
    // Nothing calls an issuer before a token names it.
    await fill({ Issuer: `${cluster.address}/issuer` });
    await runCopied();
    await connect(key).raw.deleteIdentityProvider({ name: `${parent}/identityProviders/login` });
    await until(async () => (await connect(key).raw.listIdentityProviders({ parent })).identityProviders.length === 0);
    await submit({}, { twice: false });
    await see(page, "If groups has “leads”");
    await look(page, "access-providers");
    await press(page, "Delete…");
    await submit({ "Type login to confirm": "login" });
    await see(page, "No identity providers");
});

test("Usage names the nearest quota", async () => {
    await connect(key).raw.putQuota({ parent, quota: { subject: "project", rooms: 10n, storedBytes: 1n << 20n } });
    await acme.go(page, "usage");
    await press(page, "Set quota");
    await fill({ Name: "checkout", "Stored data": "100 KiB", Connections: "50" });
    await runCopied();
    await connect(key).raw.deleteQuota({ parent, subject: "rooms/checkout" });
    await until(async () => (await acme.raw.listQuotas({ parent })).quotas.length === 1);
    await submit({}, { twice: false });
    await see(page, /“checkout” has used \d\d% of its quota/, "of 10");
    await look(page, "usage");
    await choose("Room checkout", "Remove");
    await submit();
    await see(page, "No quota of size or rooms is near");
    await assert.rejects(bela.raw.deleteRoom({ name: "rooms/checkout" }), { reason: "SCOPE_MISSING" });
});

test("People shows who comes and goes, and an invite gives a key until it is revoked", async () => {
    await acme.go(page, "rooms/checkout/people");
    await see(page, "No keys or invites");
    const { presence } = await bela.room("checkout");
    await presence.join({ attributes: { note: MARKUP } });
    await see(page, "Bela", MARKUP);
    await press(page, "Invite");
    await submit({ Participant: "Dana" });
    const invite = await takeSecret();
    await see(page, "Open invite");
    await look(page, "people");
    const redeemed = await acme.sh(`conclave room keys redeem ${invite}`);
    await page.getByRole("button", { name: "Revoke the key of Dana" }).last().click();
    await submit();
    await assert.rejects(callerOf(redeemed), { reason: "TOKEN_REVOKED" });
    await page.mouse.move(0, 0);
    await presence.leave();
    await gone(page, MARKUP);
});

test("Settings changes limits, and writes a secret without ever reading it", async () => {
    const calls = [];
    const bundled = (request) => request.url().endsWith("/CallBundle") && request.postData();
    page.on("request", (request) => calls.push(request.url(), bundled(request)));
    await acme.go(page, "rooms/checkout/settings");
    const edits = [
        ["Limits of state", "Entries"],
        ["Limits of files", "Files"],
        ["Messages kept", "Messages"],
    ];
    for (const [name, field] of edits) {
        const card = page.getByRole("region", { name });
        await see(card, /iB/);
        await press(card, "Edit");
        await submit({ [field]: "4321" });
        await see(card, "4,321");
    }
    await press(page, "Add secret");
    await fill({ Name: "mail/password", Value: "hunter2" });
    await runCopied("echo other | ");
    await submit({ Name: "stripe" }, { twice: false });
    await see(page, "stripe", "mail/password");
    assert.equal(await acme.sh("conclave room secrets get checkout stripe"), "hunter2");
    assert.doesNotMatch([await page.content(), await clipboard(page), calls].join(), /hunter2|GetSecret/);
    await look(page, "settings");
    await choose("stripe", "Delete");
    await submit();
    await gone(page, "stripe");
});

test("an export and a fork keep a large integer, and the fork is deleted", async () => {
    await press(page, "Export");
    await dialog.getByLabel("Include the secrets").check();
    await dialog.getByLabel("Leave out the secrets").check();
    assert.equal(await dialog.getByLabel("Include the secrets").isChecked(), false);
    await look(page, "export");
    const [archive] = await Promise.all([page.waitForEvent("download"), submit()]);
    await acme.sh(`conclave rooms import imported ${await archive.path()}`);
    await press(page, "Fork");
    await look(page, "fork");
    await submit({}, { twice: false });
    await see(dialog, "The fork is ready");
    for (const copy of ["imported", "checkout-fork"])
        assert.match(await acme.sh(`conclave room state get ${copy} account`), /9007199254740993/);
    await acme.go(page, "rooms/checkout-fork/settings");
    await press(page, "Delete room…");
    await submit({ "Type checkout-fork to confirm": "checkout-fork" }, { twice: false });
    await page.waitForURL(acme.url("rooms"));
    await assert.rejects(acme.raw.getRoom({ name: "rooms/checkout-fork" }), { reason: "ROOM_NOT_FOUND" });
});

test("a person without the scope secrets forks a room that has some only by leaving them out", async () => {
    const other = await (await acme.person("Finn", { scopes: ["admin"] })).open("rooms/checkout/settings");
    const form = other.getByRole("dialog");
    await press(other, "Fork");
    await form.getByLabel("Name of the new room").fill("plain");
    await press(form, "Fork");
    await see(form, "The room has secrets", "or leave them out.");
    await form.getByLabel("Leave out the secrets").check();
    await press(form, "Fork");
    await see(other, "The fork is ready");
    assert.deepEqual((await acme.raw.listSecrets({ parent: "rooms/plain" })).secrets, []);
    await other.close();
});

test("Audit lists changes and refused calls, and filters by caller", async () => {
    await until(async () => (await acme.raw.listAuditEvents({ participant: "Bela" })).events.length > 0);
    await acme.go(page, "audit?q=Bela");
    await page.getByRole("row", { name: /DeleteRoom/ }).click();
    await see(page, "SCOPE_MISSING");
    await gone(page, "Allowed");
    await page.getByRole("searchbox").fill("");
    await see(page, "PutQuota");
    await look(page, "audit");
});

test("viewing as a token shows its rights, and names the scope that it lacks", async () => {
    await acme.go(page, "access?tab=tokens");
    await page.getByLabel("Token or key").fill(bela.token);
    await press(page, "View as");
    await see(page, "Viewing as Bela");
    await acme.go(page, "rooms/checkout/people");
    assert.equal(await page.getByRole("button", { name: "Invite" }).getAttribute("title"), "Needs the scope keys");
});
