"""The trash with real hosts, an object store and backups."""

import os

from harness import Store, until

FILM = os.urandom(3 << 20)
DRAFT = os.urandom(3 << 20)
SECRET = os.urandom(3 << 20)


def holds(store: Store, folder: str, content: bytes) -> bool:
    return any(content[:99] in data for data in store.under(folder).values())


def test_backups_and_the_store_hold_the_trash_until_it_is_purged(cluster):
    store, sh = Store(), cluster.sh
    cluster.start(CONCLAVE_BACKUP_REPOSITORY="s3://vault", CONCLAVE_WORKER_OBJECT_GRACE="0s", **store.settings)
    cluster.add_worker()
    sh.variables["CONCLAVE_TOKEN"] = sh("conclave token create --name owner --scope admin --scope purge").strip()
    sh("conclave rooms create lab")
    cluster.put("lab", "film", FILM)
    cluster.put("lab", "draft", DRAFT)
    cluster.put("lab", "secret", SECRET)
    sh("conclave room files delete lab draft; conclave room files delete lab secret")
    sh("conclave trash purge lab --path secret --yes")
    until("the deletion of the objects", lambda: not holds(store, "files/", SECRET))
    sh("conclave backup create")
    assert holds(store, "vault/", DRAFT) and not holds(store, "vault/", SECRET)
    sh("conclave backup restore-room --room lab --to copy")
    assert cluster.files("copy") == {"film": FILM} and "draft" not in sh("conclave trash list copy")
    sh("conclave rooms delete copy --purge; conclave rooms delete lab; conclave backup create")

    for key in store.under("files/"):
        del store.objects[key]
    cluster.restore()
    sh("conclave backup allow-effects; conclave rooms create lab; conclave trash restore lab --to fork")
    assert cluster.files("fork") == {"film": FILM}
    sh("conclave rooms delete fork --purge; conclave rooms delete lab --purge")
    sh("conclave trash restore lab; conclave trash restore lab --path draft")
    assert cluster.files("lab") == {"film": FILM, "draft": DRAFT}


def test_entries_outlast_the_loss_of_their_leader(cluster):
    cluster.start(hosts=3)
    sh = cluster.sh
    sh("conclave rooms create lab")
    cluster.put("lab", "film", FILM)
    sh("conclave room files delete lab film; conclave rooms delete lab")
    leader = sh.json("conclave status --shards")[0]["leader"]
    next(host for host in cluster.hosts if host.address == leader).kill()
    until("a new leader", lambda: sh.succeeds("conclave trash list"))
    sh("conclave trash restore lab; conclave trash restore lab --all")
    assert cluster.files("lab") == {"film": FILM}
