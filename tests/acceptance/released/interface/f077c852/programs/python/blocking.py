"""Uses each part of the blocking client."""

from pycrdt import Text

from conclave import Job, Transaction, v1
from conclave.blocking import Room


def state(room: Room) -> None:
    with room.lock("seats") as lock, room.transaction() as tx:
        assert lock.is_held
        tx.fence(lock)
        tx.state.put("seats", 10)
    assert room.state.update("seats", lambda seats: seats - 1) == 9
    assert next(room.state.watch("seats")) == {"seats": 9}
    assert room.raw.get_entry(v1.GetEntryRequest(name=f"{room.path}/state/seats")).entry.value == b"9"


def workers(room: Room) -> None:
    def shout(job: Job[str], tx: Transaction) -> None:
        tx.messages.post(job.data.upper())

    room.queue("words", str).send("tea")
    room.queue("words", str).work(shout, limit=1)
    assert next(room.messages.follow()).data == "TEA"


def presence(room: Room) -> None:
    room.presence.join({"mood": "calm"})
    assert [person.attributes["mood"] for person in room.presence.list().values()] == ["calm"]
    room.presence.leave()


def documents(room: Room) -> None:
    with room.document("notes") as notes:
        notes.use(lambda doc: doc.get("text", type=Text).insert(0, "Hello"))
        notes.saved()
    assert room.documents.read("notes", "/text") == "Hello"


def files(room: Room) -> None:
    assert room.files.write("letters/a.txt", "é").size_bytes == 2
    assert room.files.read("letters/a.txt").decode() == "é"
    assert [file.path for file in room.files.list("letters/")] == ["letters/a.txt"]


def sql(room: Room) -> None:
    assert room.database("shop", create=True).execute("SELECT ? AS data", [b"\xff"]).rows == [{"data": b"\xff"}]
    assert list(room.tables.query("SELECT 1 AS one")) == [{"one": 1}]


def tools(room: Room) -> None:
    def add(numbers: list[int]) -> int:
        return sum(numbers)

    with room.tools.offer("math", {"sum": add}):
        assert room.tools.call("math", "sum", [2, 40]) == 42


PROGRAMS = (state, workers, presence, documents, files, sql, tools)
