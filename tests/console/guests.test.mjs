// Guests and spectators with only a browser, and the traces that credentials leave.

import { assert, clipboard, connect, gone, look, open, press, project, see, test, until } from "./rig.mjs";
import { choose, dialog, field, openRow, panel, returnToTab, submit } from "./steps.mjs";

const acme = await project("guests");
const parent = "projects/guests";
await (await acme.room("lab")).state.put("welcome", 1);
const page = await acme.open("rooms/lab/people", { viewport: { width: 1280, height: 800 } });
const invite = async (participant) =>
    (await acme.raw.createRoomKey({ parent: "rooms/lab", participant, scopes: ["rooms.read", "state"], invite: {} }))
        .key;

test("a pasted invite becomes a key, which is shown and opens the room", async () => {
    const text = await invite("Dana");
    const guest = await open(acme.url("rooms/lab/state"));
    await field(guest, "Key or token").fill(text);
    await guest.keyboard.press("Enter");
    await see(guest, "You are invited to lab", "You join as Dana");
    await look(guest, "invite");
    await press(guest, "Accept the invite");
    const key = await guest.locator("pre").textContent();
    await look(guest, "invite-key");
    await guest.keyboard.press("Enter");
    await see(guest, "welcome");
    assert.equal((await connect(key).raw.getCaller({})).caller.participant, "Dana");
    await assert.rejects(acme.sh(`conclave room keys redeem ${text}`));
});

test("an invite's link redeems nothing until the guest accepts, and a team's invite never", async () => {
    await press(page, "Invite");
    await field(dialog(page), "Participant").fill("Emil");
    await press(dialog(page), "Invite");
    await press(page, "Copy invite link");
    const guest = await open(await clipboard(page));
    await submit(page, "Done");
    await see(guest, "You join as Emil");
    await see(page, "Open invite");
    await press(guest, "Use another credential");

    const team = await (await acme.person("Ada")).client.teams.create("crew");
    await field(guest, "Key or token").fill((await team.invite("reviewer")).invite);
    await guest.keyboard.press("Enter");
    await see(guest, "This invites an agent to a team");
    assert.equal((await team.invites())[0].state, "open");
});

test("a key's menu lists what it made, and Audit finds its whole life by its id or its name", async () => {
    const { apiKey, key } = await acme.raw.createApiKey({ parent, displayName: "Backend" });
    const { raw } = connect(key);
    await until(() => raw.createRoomKey({ parent: "rooms/lab", participant: "Courier", scopes: ["state"] }));
    await acme.go(page, "access");
    await choose(page, "Actions for Backend", "Show what it made");
    await see(dialog(page), "Courier", "Key of lab");
    await look(page, "access-made");
    await dialog(page).getByRole("link", { name: "Courier" }).click();
    await see(panel(page), "What it made", "No key, guest or webhook");

    await acme.raw.rotateApiKey({ name: apiKey.name, overlap: { seconds: 3600n } });
    await acme.raw.revokeApiKey({ name: apiKey.name });
    await acme.go(page, `access?q=${apiKey.name.split("/").at(-1)}`);
    await choose(page, "Actions for Backend", "Show in Audit");
    const life = ["CreateApiKey", "CreateRoomKey", "RotateApiKey", "RevokeApiKey"];
    await see(page, ...life);
    await gone(page, "RedeemInvite");
    await look(page, "audit-key");
    await page.getByRole("searchbox").fill("nothing like this");
    await see(page, "No event matches");
    await look(page, "audit-none");
    await page.getByRole("searchbox").fill("backend");
    await see(page, ...life);
    await openRow(page, "CreateRoomKey");
    await press(page, "Same caller");
    await gone(page.getByRole("table"), "RevokeApiKey");
    await assert.rejects(acme.raw.listAuditEvents({ search: [""] }), { reason: "FIELD_INVALID" });

    const phone = await acme.open("audit", { phone: true });
    await phone.getByRole("columnheader", { name: "Time" }).waitFor();
});

test("a revoked participant stays refused until it is restored", async () => {
    await acme.raw.revokeParticipant({ parent, participant: "Mallory" });
    await acme.go(page, "access?tab=tokens");
    await see(page.getByRole("row", { name: /Mallory/ }), "you restore it");
    await look(page, "access-revoked");
});

test("Usage names a reached quota of requests", async () => {
    const bela = await acme.person("Bela");
    await acme.raw.putQuota({ parent, quota: { subject: "participants/Bela", requestsPerSecond: 1n } });
    const refusal = () =>
        bela.http("GET", "/v1/rooms/lab").then(
            () => false,
            ({ status }) => status === 429,
        );
    await until(async () => (await Promise.all(Array.from({ length: 10 }, refusal))).includes(true));
    await acme.go(page, "usage");
    await until(async () => {
        await returnToTab(page);
        return page.getByText("“Bela” reached its quota of 1 request per second.").isVisible();
    });
    await look(page, "usage-reached");
    await page.getByRole("link", { name: "Review refused calls" }).click();
    await see(page, "requests_per_second = 1");
});
