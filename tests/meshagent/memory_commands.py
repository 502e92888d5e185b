"""Scenarios for the verbs of `meshagent room memory` that the kit leaves out, and for the grant `memory`."""

import json

from kit import check, equal, scenario, within

NODES = [["a", "Ada", "Person", "", None, None, None], ["b", "Bob", "Person", "", None, None, None]]
EDGES = [["a", "b", "KNOWS", "", None, None, None, None, None, "Ada", "Bob"]]
# `import` reads its dump through a FalkorDB container on the user's machine. This script answers in its place.
DOCKER = f"""#!/bin/sh
case "$*" in
*PING) echo PONG ;;
*--scan) echo people ;;
*" TYPE "*) echo graphdata ;;
*"MATCH (n)"*"SKIP 0 "*) echo '{json.dumps([[], NODES])}' ;;
*"SKIP 0 "*) echo '{json.dumps([[], EDGES])}' ;;
*) echo '[[], []]' ;;
esac
"""


@scenario("memory", "a graph is imported, changed, queried and inspected")
async def _(stage):
    async def memory(verb, *more, **how):
        return await stage.cli(f"room memory {verb} @ -m graph --namespace team", *more, **how)

    docker = stage.folder / stage.file("bin/docker", DOCKER)
    docker.chmod(0o755)
    await memory("import", "-f", stage.file("dump.rdb", ""), env={"PATH": str(docker.parent)})
    back = [{"source_entity_id": "b", "target_entity_id": "a"}]
    await memory("upsert-relationships", "--records-json", back)
    await memory("upsert-table", "-t", "Note", "--records-json", [{"entity_id": "a", "tags": ["x"]}])
    found = await memory("query", "-s", "MATCH (n:Note)-[:KNOWS]->(b) RETURN n.tags AS tags, b.name")
    equal(found.value["results"], [{"tags": ["x"], "b.name": "Bob"}], "rows")
    equal((await memory("delete-relationships", "--records-json", back)).value["deleted_relationships"], 1, "links")
    equal((await memory("delete-entities", "-e", "b")).value["deleted_entities"], 1, "entities")
    within("Entity", (await memory("optimize")).out, "optimized")
    counts = {dataset["name"]: dataset["rows"] for dataset in (await memory("inspect")).value["datasets"]}
    equal(counts, {"Entity": 1, "RELATIONSHIP": 0, "Note": 1}, "datasets")


@scenario("memory", "images, files and tables are recalled without a model")
async def _(stage):
    room = await stage.join()
    await room.memory.create(name="m")
    await room.storage.upload(path="a.txt", data=b"tides")
    await room.storage.upload(path="notes/b.txt", data=b"comets")
    await room.database.create_table_from_data(name="ships", data=[{"ship": "fram", "crew": 16}])
    for word, line in [
        ("lighthouse", f"ingest-image -f {stage.file('a.png', 'pixels')} --caption lighthouse"),
        ("glaciers", "ingest-file --text glaciers --strategy llm"),
        ("tides", "ingest-file --path a.txt"),
        ("comets", "ingest-from-storage -p room://notes/b.txt"),
        ("fram", "ingest-from-table -t ships --text-column ship"),
    ]:
        equal((await stage.cli(f"room memory {line} @ -m m")).value["stats"]["sources"], 1, line)
        within(word, (await room.memory.recall(name="m", query=word)).items[0].context, line)


@scenario("memory", "a token gets only what its grant names")
async def _(stage):
    from meshagent.api import ApiScope, ParticipantToken, RoomException

    async def refused(code, call):
        try:
            await call
        except RoomException as error:
            equal(error.code, code, str(error))
        else:
            check(False, f"a call was accepted, wanted {code}")

    owner = (await stage.join()).memory
    for name in ("mine", "other"):
        await owner.create(name=name)
    token = ParticipantToken(name="guest")
    token.add_room_grant(stage.room)
    entry = {"name": "mine", "namespace": [], "permissions": {"drop": False, "upsert": False}}
    token.add_api_grant(ApiScope.model_validate({"memory": {"memories": [entry]}}))
    guest = (await stage.join(token.to_jwt(api_key=stage.options.api_key))).memory
    equal(await guest.list(), ["mine"], "memories")
    await guest.ingest_text(name="mine", text="allowed")
    await refused(1001, guest.recall(name="other", query="x"))
    await refused(1001, guest.create(name="mine", namespace=["team"]))
    await refused(1001, guest.create(name="mine", overwrite=True))
    await refused(1001, guest.delete_entities(name="mine", entity_ids=["x"]))
    await refused(1001, guest.ingest_from_table(name="mine", table="ships"))
    await refused(1001, guest.ingest_from_storage(name="mine", paths=["a.txt"]))
    await refused(1003, owner.ingest_from_table(name="mine", table="ships"))
    await refused(2001, owner.inspect(name="none"))
