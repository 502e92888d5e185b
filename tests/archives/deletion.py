"""Deletes the project in which the other scenarios ran."""

from copies import answer, call

from stage import ENVIRONMENT, conclave, data, refused


def take_unique_names():
    call("lab/mailboxes", "POST", address="help@rooms.test", queue="inbox")
    call("lab/routes", "POST", domain="shop.rooms.test", rules=[{"port": 80}])


def run(neighbour):
    take_unique_names()
    key = ENVIRONMENT["CONCLAVE_TOKEN"]
    token = conclave("token create --project shop --name bo --scope admin")
    refused("projects delete shop", "--yes")
    refused(f"projects delete shop --yes --api-key {key}", "SCOPE_MISSING")
    refused("projects delete missing --yes", "PROJECT_NOT_FOUND")
    conclave("projects delete shop --yes --purge")
    assert [project["name"] for project in data("projects list")] == ["default"]
    refused(f"rooms list --token {token}", "TOKEN_")

    ENVIRONMENT["CONCLAVE_TOKEN"] = neighbour
    take_unique_names()

    conclave("projects create shop")
    refused(f"rooms list --token {key}", "TOKEN_")
    ENVIRONMENT["CONCLAVE_TOKEN"] = conclave("keys create --project shop")
    assert data("rooms list") == []
    for collection in ["schedules", "imports", "mailboxes", "routes"]:
        assert not any(call(f"-/{collection}").values()), answer(f"-/{collection}")
    call("lab", "POST")
    conclave("rooms fork lab fork")
