"""Scenarios for documents that the acceptance kit lacks: enforced schemas, and edits around a lost connection."""

import asyncio

import kit
from kit import equal, scenario
from scenarios.sync import START, board, same

kit.SCENARIOS.clear()
# Turns of the event loop within which the SDK writes a few queued edits to its socket.
TURNS_TO_WRITE = 1_000


class Pair:
    """Alice, behind a relay, and Bob have the same document open."""

    async def open(self, stage):
        self.stage, self.path, self.warnings = stage, stage.name("plan"), []
        self.relay, url = await stage.relay()
        self.alice, self.bob = await stage.join("alice", url=url), await stage.join("bob")
        self.alice.on("room.status", lambda **status: self.warnings.append(str(status)))
        self.mine = await self.alice.sync.open(path=self.path, schema=board(), initial_json=START)
        self.theirs = await self.bob.sync.open(path=self.path)
        self.todo = self.mine.root.get_children()[0]
        return self

    async def warned(self, words):
        await self.stage.until(lambda: any(words in warning for warning in self.warnings), f"a warning of {words}")

    async def titles(self):
        """Returns the titles of the list and its cards, once both see the same."""
        todo = (await same(self.stage, self.mine, self.theirs))["board"]["lists"][0]["list"]
        return [todo["title"], *(card["card"]["title"] for card in todo["cards"])]

    def drop_writes(self):
        """Makes the relay discard what Alice sends on her current connection."""
        for _, to_server in self.relay.pairs:
            to_server.write = lambda data: None

    async def disconnect(self):
        # The SDK can fail to reconnect if the cut interrupts its writes.
        for _ in range(TURNS_TO_WRITE):
            await asyncio.sleep(0)
        self.relay.refuse = True
        self.relay.cut()
        await self.stage.until(lambda: not self.alice.is_connected, "Alice notices the cut")


@scenario("documents", "a value of the wrong type is undone, and nobody else sees it")
async def _(stage):
    pair, seen = await Pair().open(stage), []
    pair.theirs.on("updated")(lambda element, name: seen.append(element[name]))
    pair.todo["title"] = 7
    pair.todo.append_json({"card": {"title": "two"}})
    await pair.warned("`title` of `list` must be string")
    equal(await pair.titles(), ["todo", "one", "two"], "titles")
    equal(7 in seen, False, "Bob saw the value")

    pair.todo.append_child("card", {"title": 5})
    await pair.warned("`title` of `card` must be string")
    cards = (await same(stage, pair.mine, pair.theirs))["board"]["lists"][0]["list"]["cards"]
    equal([card["card"].get("title") for card in cards], ["one", "two", None], "only the attribute is undone")


@scenario("documents", "a burst that removes and adds children arrives intact")
async def _(stage):
    pair = await Pair().open(stage)
    for number in range(6):
        pair.todo.append_child("card", {"title": str(number)})
    await pair.titles()
    for card in pair.todo.get_children()[::2]:
        card.delete()
    pair.todo.append_child("card", {"title": "last"})
    equal(await pair.titles(), ["todo", "0", "2", "4", "last"], "titles")


@scenario("documents", "edits made without a connection are stored")
async def _(stage):
    pair = await Pair().open(stage)
    await pair.disconnect()
    pair.todo["title"] = "offline"
    pair.todo.append_child("card", {"title": "two"})
    pair.theirs.root.get_children()[0].get_children()[0]["title"] = "by Bob"
    pair.relay.refuse = False
    equal(await pair.titles(), ["offline", "by Bob", "two"], "titles")


@scenario("documents", "edits lost in transit are undone, and later ones arrive")
async def _(stage):
    pair = await Pair().open(stage)
    text = pair.mine.root.append_child("text").get_children()[0]
    text.insert(0, "hello")
    pair.todo.append_child("card", {"title": "two"})
    await pair.titles()
    pair.drop_writes()
    pair.todo["title"] = "lost"
    pair.todo.append_child("card", {"title": "lost"})
    text.insert(5, " lost")
    await pair.disconnect()
    pair.todo.get_children()[0]["title"] = "offline"
    pair.relay.refuse = False
    await pair.warned("lost with the previous connection")
    equal(await pair.titles(), ["todo", "offline", "two"], "titles after the loss")

    text.insert(5, " world")
    pair.todo["title"] = "again"
    pair.todo.append_child("card", {"title": "three"})
    equal(await pair.titles(), ["again", "offline", "two", "three"], "titles after further edits")
    stored = (await pair.bob.sync.describe(path=pair.path))["board"]["lists"][1]
    equal(stored, {"text": {"delta": [{"insert": "hello world", "attributes": {}}]}}, "the text")


kit.main()
