"""Files, backups and recoveries with an object store that fails, loses objects, forbids things or has a private CA."""

import base64
import contextlib
import hashlib
import json
import os
import ssl
import urllib.request

import pytest
from harness import Store, until

MIB = 1 << 20
FILM = os.urandom(5 * MIB)
PATH = "/v1/rooms/lab/files/film"


class PrivateStore(Store):
    """Serves TLS with a certificate of a new CA, whose own certificate is the file `NAME.crt`."""

    def __init__(self, sh, name):
        create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        sh(f"{create} -subj /CN={name} -keyout {name}.key -out {name}.crt")
        leaf = "-subj /CN=store -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        sh(f"{create} {leaf} -CA {name}.crt -CAkey {name}.key -keyout store.key -out store.crt")
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(sh.folder / "store.crt", sh.folder / "store.key")
        super().__init__()
        self.settings |= {"AWS_ENDPOINT_URL": f"https://127.0.0.1:{self.server_port}", "AWS_CA_BUNDLE": f"{name}.crt"}

    def get_request(self):
        connection, address = super().get_request()
        return self.tls.wrap_socket(connection, server_side=True, do_handshake_on_connect=False), address


@pytest.fixture
def store(cluster):
    store = Store()
    cluster.start(CONCLAVE_BACKUP_REPOSITORY="s3://vault", CONCLAVE_WORKER_OBJECT_GRACE="0s", **store.settings)
    cluster.sh("conclave rooms create lab")
    cluster.put("lab", "film", FILM)
    return store


def test_restore_outlasts_an_outage_and_goes_on_after_a_kill(cluster, store):
    cluster.sh("conclave backup create")
    cluster.stop()
    last = next(key for key, data in store.under("vault/").items() if FILM[-99:] in data)
    first = next(key for key, data in store.under("vault/").items() if FILM[:99] in data)
    store.refuse = lambda request: 503 if request.path.endswith(last) else None
    restore = f"conclave backup restore --data data-0 --listen {cluster.hosts[0].address}"
    cluster.sh("rm -r data-0")
    attempt = cluster.spawn("restore", restore)
    until("more than three attempts", lambda: store.requests.count(("GET", last)) > 9)
    assert attempt.process.poll() is None
    attempt.kill()
    store.requests.clear()
    store.refuse = lambda _: 503 if store.requests.count(("GET", last)) in range(1, 5) else None
    cluster.sh(restore)
    assert ("GET", first) not in store.requests and len(store.under("files/")) == 6
    assert len({key for _, key in store.requests if "/parts/" in key}) == 2, "only the index and the last object"
    cluster.resume()
    assert cluster.files("lab") == {"film": FILM}


def test_bucket_may_demand_checksums_forbid_deleting_and_lack_bulk_deletion(cluster, store):
    def protect(request):
        if request.command == "PUT" and "x-amz-checksum-sha256" not in request.headers:
            return 400
        return 403 if request.command == "DELETE" else None

    store.refuse = protect
    store.objects["vault/locks/create-0-1"] = b""
    cluster.sh("conclave backup create; conclave backup create")
    assert "cannot list and delete" in cluster.sh.attempt("conclave doctor gateway").stdout
    store.refuse = lambda _: None
    assert len(cluster.sh.json("conclave backup prune --keep-last 1")["deleted"]) == 1
    assert "can write, read, list and delete" in cluster.sh.attempt("conclave doctor gateway").stdout
    assert not store.under("vault/locks/")
    cluster.add_worker()
    token = cluster.sh("conclave token create --name owner --scope admin --scope purge")
    cluster.sh.variables["CONCLAVE_TOKEN"] = token.strip()
    cluster.sh("conclave rooms delete lab --purge")
    until("the deletion of the objects", lambda: all("doctor" in key for key in store.under("files/")))


def test_bucket_that_demands_checksums_and_hides_its_locks_gets_every_part_again(cluster, store):
    def protect(request):
        if request.command == "PUT" and "x-amz-checksum-sha256" not in request.headers:
            return 400
        return hide(request)

    def hide(request):
        return 403 if "retention" in request.path else None

    cluster.sh("conclave backup create")
    store.refuse = hide
    done = cluster.sh.attempt("conclave backup create --output json")
    assert json.loads(done.stdout)["written_bytes"] < MIB, "a bucket without versions has no locks"
    store.refuse = protect
    assert cluster.sh.json("conclave backup create")["written_bytes"] > len(FILM)


def test_checksums_hold_over_http_and_a_lost_object_stops_only_its_file(cluster, store):
    sh, fetch = cluster.sh, cluster.gateways[0].fetch
    md5, sha256 = (base64.b64encode(hashlib.new(name, FILM).digest()).decode() for name in ["md5", "sha256"])
    stated = {"Content_MD5": md5, "Content_Digest": f"new=:AA==:, sha-256=:{sha256}:", "Digest": f"SHA-256={sha256}"}
    for header, value in [*stated.items(), ("Content_MD5", "nonsense"), ("Repr_Digest", "new=:AA==:")]:
        status, answer = fetch(PATH, cluster.token, "PUT", b"other", **{header: value})
        assert status == 400 and header.lower().replace("_", "-") in answer.decode()
    request = urllib.request.Request(cluster.address + PATH, headers={"Authorization": f"Bearer {cluster.token}"})
    with contextlib.closing(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request)) as response:
        assert f"sha-256=:{sha256}:" in response.headers["Repr-Digest"] and response.read() == FILM
    _, middle, last = store.under("files/")
    assert fetch(f"{PATH}2", cluster.token, "PUT", FILM, **stated)[0] in (200, 201)

    sh("conclave backup create")
    store.objects[middle] = store.objects[middle][::-1]
    del store.objects[last]
    for offset in [3 * MIB, 4 * MIB]:
        assert b"FILE_CONTENT_LOST" in fetch(PATH, cluster.token, Range=f"bytes={offset}-{offset + 9}")[1]
    sh("conclave backup create --full --accept-missing-objects; conclave backup prune --keep-last 1")
    sh("conclave backup verify; conclave backup restore-file --room lab --path film")
    assert (sh.folder / "film").read_bytes() == FILM

    cluster.add_worker()
    sh.refused("conclave rooms export lab lab.room", "lost content of film")
    sh("conclave rooms export lab lab.room --accept-losses")
    assert "film was left out" in sh.attempt("conclave rooms import rest lab.room").stderr
    assert cluster.files("rest") == {"film2": FILM}
    sh.variables["CONCLAVE_BACKUP_REPOSITORY"] = "new"
    lost = 'file "film" of room default/lab'
    sh.refused("conclave backup create", lost)
    sh.refused("conclave backup create --accept-missing-objects 2>&1; conclave backup verify", lost)
    assert lost in sh("conclave backup restore --data new-0")


def test_database_with_a_lost_object_is_named_everywhere(cluster, store):
    sh, film = cluster.sh, store.under("files/")
    cluster.add_table_server()
    sh("conclave room sql create lab shop; conclave room sql run lab shop 'create table t as select randomblob(3000000)'")
    cluster.stop()
    for key in store.under("files/").keys() - film.keys():
        del store.objects[key]
    lost = '"databases/shop" of the databases of room default/lab'
    sh.refused(f"conclave recover --listen {cluster.hosts[0].address} --data data-0 --confirm", lost)
    cluster.resume()
    sh.refused("conclave backup create", lost)
    until("the refusal", lambda: '"databases/shop" is lost' in sh.attempt("conclave room sql run lab shop 'select 1'").stderr)
    sh("conclave room sql delete lab shop")


def test_recovered_cluster_has_its_objects_and_only_one_cluster_continues_the_backups(cluster, store):
    sh, original = cluster.sh, store.under("files/")
    sh("conclave backup create")
    cluster.stop()
    recover = f"conclave recover --listen {cluster.hosts[0].address} --data"
    sh(f"cp -a data-0 former; cp -a data-0 late; {recover} data-0 --confirm")
    assert "--objects-only" in sh(f"unset CONCLAVE_CLUSTER_OBJECT_STORE; {recover} late --confirm")
    sh(f"{recover} late --objects-only")
    assert len(store.under("files/")) == 3 * len(original) and original.items() < store.objects.items()
    cluster.resume()
    assert cluster.files("lab") == {"film": FILM}
    sh.refused("conclave backup create", "the newest backup is of cluster")
    sh("conclave backup allow-effects; conclave backup create")
    cluster.stop()
    sh("rm -r data-0; mv former data-0")
    cluster.resume()
    sh.refused("conclave backup create", "the newest backup is of cluster")


def test_stores_with_private_cas_work_with_their_bundles_and_a_refused_certificate_is_explained_at_once(cluster):
    sh, files, vault = cluster.sh, PrivateStore(cluster.sh, "files"), PrivateStore(cluster.sh, "vault")
    own = {f"BACKUP_{name}": value for name, value in vault.settings.items() if name.startswith("AWS_")}
    regions = {"AWS_REGION": "near", "AWS_DEFAULT_REGION": "other", "BACKUP_AWS_REGION": "far"}
    files.refuse = lambda request: None if "/near/s3/" in request.headers["Authorization"] else 400
    vault.refuse = lambda request: None if "/far/s3/" in request.headers["Authorization"] else 400
    cluster.start(CONCLAVE_BACKUP_REPOSITORY="s3://vault", **files.settings, **own, **regions)
    sh("conclave rooms create lab")
    cluster.put("lab", "film", FILM)
    sh("conclave backup create")
    files.objects.clear()
    cluster.restore()
    assert cluster.files("lab") == {"film": FILM} and files.under("files/")

    sh("conclave backup allow-effects")
    for change, remedy in [
        ("BACKUP_AWS_CA_BUNDLE= AWS_CA_BUNDLE=", "set AWS_CA_BUNDLE to a PEM file"),
        ("BACKUP_AWS_CA_BUNDLE=", "add the certificate of the store's CA to files.crt"),
        ("BACKUP_AWS_CA_BUNDLE=absent.crt", "absent.crt, which cannot be used"),
        ("AWS_CA_BUNDLE=", "set AWS_CA_BUNDLE to a PEM file"),
    ]:
        backup = sh.attempt(f"env {change} conclave backup create --full")
        assert backup.returncode != 0 and "trying again" not in backup.stderr
        assert "no trusted CA signed the store's certificate" in backup.stderr and remedy in backup.stderr
