"""Runs the scenarios of services: `tests/containers/engine.sh python3 run.py [WORD...]`, with CONCLAVE_BIN set."""

import os
import subprocess
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import engine
from cluster import ADDRESS, MODEL_PORT, Cluster
from kills import killed_workers_leave_each_service_once_and_then_nothing

from scenarios import ALL

HERE = Path(__file__).absolute().parent


def vendor_worker_is_deployed_woken_and_stopped(cluster):
    run_vendor(cluster, "cli", "vendor.py")


def manual_leads_to_a_deployed_agent_of_the_newest_release(cluster):
    run_vendor(cluster, "newest-cli", "vendor_newest.py", "--only", "manual")


def run_vendor(cluster, environment, script, *more):
    # The vendor's program needs many seconds to start, in which it shows no sign of work.
    cluster.replace_worker(CONCLAVE_WORKER_RUN_QUIET="60s", CONCLAVE_WORKER_LEASE="15s")
    packages = Path(os.environ["CONCLAVE_MESHAGENT"])
    variables = {name: value for name, value in os.environ.items() if name in ("PATH", "TEST_ENGINE", "DOCKER_HOST") or name.startswith("CONTAINERS_")}
    variables |= {"PYTHONPATH": HERE.parent / "acceptance/meshagent-cli", "PYTHONPYCACHEPREFIX": packages / "bytecode"}
    options = ["--url", f"{ADDRESS}/meshagent", "--api-key", cluster.key, "--model-port", MODEL_PORT, "--timeout", "500"]
    subprocess.run([packages / environment / "bin/python3", HERE / script, *options, *more], env=variables, cwd=cluster.folder, check=True)


def passes(scenario, cluster):
    if sys.argv[1:] and not any(word in scenario.__name__ for word in sys.argv[1:]):
        return True
    start = time.monotonic()
    try:
        scenario(cluster)
    except Exception:  # noqa: BLE001
        print(f"FAIL {scenario.__name__}\n{traceback.format_exc()}", flush=True)
        return False
    print(f"ok   {scenario.__name__} ({time.monotonic() - start:.1f} s)", flush=True)
    return True


def main():
    with ThreadPoolExecutor(len(ALL)) as threads:
        cluster = Cluster(engine.folder())
        try:
            cluster.open()
            results = list(threads.map(lambda scenario: passes(scenario, cluster), ALL))
            results.append(passes(killed_workers_leave_each_service_once_and_then_nothing, cluster))
            results.append(passes(vendor_worker_is_deployed_woken_and_stopped, cluster))
            results.append(passes(manual_leads_to_a_deployed_agent_of_the_newest_release, cluster))
            assert all(results) and "panicked" not in cluster.log()
        except Exception:
            print(cluster.log()[-4000:])
            raise
        finally:
            cluster.close()


if __name__ == "__main__":
    main()
