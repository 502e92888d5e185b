// The screen Rooms, for a token that covers only a group.

import { assert, library, look, project, see, test, until } from "./rig.mjs";
import { field } from "./steps.mjs";

const chat = await project("rooms");
const rooms = {};
for (const id of ["Org:42/Budget", "Org:42/Agenda", "Org:42/Cities", "Org:43/Secret", "lobby"])
    rooms[id] = await chat.room(id);
const ada = await chat.person("Ada", { room: "'Org:42/*'" });

async function shows(page, ...titles) {
    const shown = () => page.getByRole("table", { name: "Rooms" }).getByRole("link").allTextContents();
    await until(async () => String(await shown()) === String(titles)).catch(() => {});
    assert.deepEqual(await shown(), titles);
}

test("a token for a group lists its rooms by id or by last activity, and opens them", async () => {
    const page = await ada.open("", { viewport: { width: 1280, height: 800 } });
    await page.getByRole("navigation", { name: "Console" }).getByRole("link", { name: "Rooms" }).click();
    await shows(page, "Org:42/Agenda", "Org:42/Budget", "Org:42/Cities");
    await field(page, "Order").selectOption("activity");
    await shows(page, "Org:42/Cities", "Org:42/Agenda", "Org:42/Budget");
    await chat.raw.lockRoom({ name: `rooms/${library.roomName("Org:42/Cities")}` });
    await rooms["Org:42/Budget"].messages.post("hello");
    await shows(page, "Org:42/Budget", "Org:42/Cities", "Org:42/Agenda");
    await look(page, "rooms-group");
    await page.getByRole("link", { name: "Org:42/Agenda" }).click();
    await page.getByRole("heading", { name: "Org:42/Agenda" }).waitFor();
    await chat.sh("conclave rooms delete --prefix Org:43/ --yes");
    await ada.sh(`conclave rooms delete ${library.roomName("Org:42/Budget")}`);
    await chat.go(page, "trash");
    await see(page, "Org:42/Budget", "1 entry");
});

test("the search finds a group or an id, and an annotation cannot claim another room's id", async () => {
    await chat.sh("conclave rooms update lobby --annotation id=Org:42/Lobby");
    const page = await chat.open("rooms?q=Org:42/Agenda");
    await shows(page, "Org:42/Agenda");
    await field(page, "Search rooms").fill("Org:42/");
    await see(page, "Org:42/Cities");
    await field(page, "Search rooms").fill("lob");
    await shows(page, "lobby");
});
