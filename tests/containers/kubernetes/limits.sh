#!/bin/bash
# Enables containers, and checks their life and their limits.
# shellcheck disable=SC1091,SC2016,SC2086,SC2154 # The variables of common.sh are single words.
. "$(dirname "$0")/common.sh"

upgrade "containers.enabled=true,config.containers.memory_mib=256,config.worker.run_quiet=30s,routes.domains={site.test},\
containers.tolerations[0].key=tenants,containers.tolerations[0].operator=Exists"
conclave rooms create $room
conclave services deploy $room - <<END
version: v1
kind: Service
metadata: {name: clerk}
container:
  image: $image
  command: >-
    bash -c 'trap "echo saved >/data/last.txt; exit" TERM;
    conclave room queue receive $room jobs --wait 30s --ack >/data/done.txt; sleep 600 & wait'
  storage: {room: [{path: /data}]}
END
eventually nothing_is_left
conclave schedules create $room report --queue jobs --json '"the item"' --at "$(date --utc --date '5 seconds' +%FT%TZ)"
eventually prints Running kubectl --namespace $tenants get pods
eventually nothing_is_left
conclave services delete $room clerk
prints 'the item' conclave room files get $room done.txt -
prints saved conclave room files get $room last.txt -
echo "checked: a schedule started the service, which wrote its files and ended with the room's run"

# The job outlasts the quiet time and its confirmation.
conclave room container run $room "$image" --id job --env HOME=/etc/skel -- bash -c \
    'sleep 70; cd; mkdir .local && test -s .bashrc && head -c 100M /dev/zero >/dev/shm/a && echo finished'
eventually prints finished conclave room container logs $room job
eventually nothing_is_left
prints finished conclave room container logs $room job
echo "checked: a job keeps its run, has a home and shared memory, and leaves its log"

# The image has no SQLite, so this writes a header and a log without commits.
conclave room container run $room "$image" --files /data=sql --wait -- perl -e \
    'open D, ">/data/a.db"; print D pack("a16 n C6 x488", "SQLite format 3", 512, 2, 2, 0, 64, 32, 32);
    open W, ">/data/a.db-wal"; print W "\0" x 99'
prints '^\["sql/a.db"\]$' jq --compact-output 'map(.path)' < <(conclave room files list $room sql/ --output json)
echo "checked: the sidecar stores a database without its side files"

server='$s = IO::Socket::INET->new(LocalPort => 80, Listen => 5); $| = 1; print "up\n"; close $c while $c = $s->accept'
conclave room container run $room "$image" --id box --files /data -- perl -MIO::Socket::INET -e "$server"
eventually prints up conclave room container logs $room box
prints 'the item' inside 'cat /data/done.txt'
prints 'QUIET.*code 3' inside 'tr a-z A-Z; exit 3' <<<quiet
prints /dev/pts conclave room container exec $room box -t -- tty
prints 'CapBnd:.0{16}.*NoNewPrivs:.1' inside 'cat /proc/self/status'
prints 'No such file' inside 'ls /var/run/secrets'
prints '"key":"tenants"' kubectl --namespace $tenants get pods --output 'jsonpath={..tolerations}'
prints 'Read-only' inside 'touch /var/tmp/new'
prints 268435456 inside 'cd /sys/fs/cgroup; cat memory.max memory/memory.limit_in_bytes'
prints '(^|[^ ])100000' inside 'cd /sys/fs/cgroup; cat cpu.max cpu/cpu.cfs_quota_us 2>/dev/null'

visit() {
    echo "timeout 3 bash -c '</dev/tcp/$1/$2' 2>/dev/null && echo reached || echo blocked"
}
host=$(kubectl --namespace rooms get pod conclave-host-0 --output 'jsonpath={.status.podIP}')
box=$(inside 'hostname -i')
prints reached inside "$(visit conclave-gateway.rooms 7080)"
prints blocked inside "$(visit "$host" 7100)"
prints reached kubectl --namespace rooms exec deployment/conclave-gateway -- bash -c "$(visit "$box" 80)"
kubectl --namespace rooms exec deployment/conclave-gateway -- conclave projects create $room >/dev/null
project=$room conclave rooms create other
project=$room prints blocked conclave room container run other "$image" --wait -- bash -c "$(visit "$box" 80)"
for right in "get secrets --namespace $tenants" "create pods --namespace rooms"; do
    prints '^no' kubectl auth can-i $right --as system:serviceaccount:rooms:conclave-containers
done
echo "checked: a container stays within its limits"

prints 'missing:1 is not available' conclave room container run $room localhost/missing:1
prints 'Kubernetes back end cannot list images' conclave room container image list $room
conclave room container stop $room box
prints up conclave room container logs $room box
eventually nothing_is_left
echo "checked: refusals name their reason, and no pod or secret is left"
