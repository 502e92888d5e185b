"""As much of the API of Kubernetes as Helm asks when a chart looks something up: the objects of a manifest are there.

    kubernetes.py MANIFEST NAMESPACE

Prints its address and serves until it is ended.
"""

import json
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

import yaml

# Kinds that the chart renders or looks up. Helm fails on an unknown kind, so they are served even if the manifest has none.
KINDS = [
    *(("v1", kind) for kind in ("ConfigMap", "PersistentVolumeClaim", "Secret", "Service")),
    ("apps/v1", "Deployment"),
    ("apps/v1", "StatefulSet"),
    ("batch/v1", "Job"),
    ("batch/v1", "CronJob"),
    ("networking.k8s.io/v1", "NetworkPolicy"),
    ("policy/v1", "PodDisruptionBudget"),
]


def plural(kind):
    """The name of a kind's resources in paths."""
    name = kind.lower()
    return name[:-1] + "ies" if name.endswith("y") else name + "s"


def answers(manifest, namespace):
    """What is served, by path."""
    things = [thing for thing in yaml.safe_load_all(manifest) if thing]
    found = {
        "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"},
        "/api": {"kind": "APIVersions", "versions": ["v1"]},
    }
    groups = {}
    for version, kind in {*KINDS, *((thing["apiVersion"], thing["kind"]) for thing in things)}:
        path = f"/apis/{version}" if "/" in version else f"/api/{version}"
        resources = found.setdefault(path, {"kind": "APIResourceList", "groupVersion": version, "resources": []})
        resources["resources"].append({"name": plural(kind), "namespaced": True, "kind": kind, "verbs": ["get"]})
        if "/" in version:
            name, number = version.split("/")
            served = {"groupVersion": version, "version": number}
            groups[name] = {"name": name, "versions": [served], "preferredVersion": served}
        items = [thing for thing in things if thing["kind"] == kind]
        listing = f"{path}/namespaces/{namespace}/{plural(kind)}"
        found[listing] = {"apiVersion": version, "kind": f"{kind}List", "items": items}
        for thing in items:
            found[f"{listing}/{thing['metadata']['name']}"] = thing
    found["/apis"] = {"kind": "APIGroupList", "apiVersion": "v1", "groups": list(groups.values())}
    return found


def main():
    path, namespace = sys.argv[1:]
    with open(path, encoding="utf-8") as manifest:
        found = answers(manifest, namespace)

    class Api(BaseHTTPRequestHandler):
        def do_GET(self):
            answer = found.get(self.path.split("?")[0])
            missing = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404}
            body = json.dumps(answer or missing).encode()
            self.send_response(200 if answer else 404)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    server = HTTPServer(("127.0.0.1", 0), Api)
    print(f"http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
