#!/bin/bash
# Uses a site through an update and through the commands of $DRAIN, and disables containers again.
# shellcheck disable=SC1091,SC2016,SC2086,SC2154 # The variables of common.sh are single words.
. "$(dirname "$0")/common.sh"

deploy() {
    conclave services deploy $room - <<END
metadata: {name: site, annotations: {conclave.update: overlap}}
ports: [{num: 8080, published: true, public: true, liveness: /}]
container:
  image: $image
  command: /mounted/perl /site.pl $1
  storage:
    room: [{path: /data, subpath: site}]
    images: [{path: /mounted, image: "$image", subpath: usr/bin}]
    files:
      - path: /site.pl
        text: |
          use IO::Socket::INET;
          \$SIG{TERM} = sub { open F, ">/data/\$ARGV[0]"; print F "saved"; close F; exit };
          \$s = IO::Socket::INET->new(LocalPort => 8080, Listen => 50);
          while (\$c = \$s->accept) {
            1 while <\$c> =~ /\S/;
            print \$c "HTTP/1.0 200 OK\r\nContent-Length: 4\r\n\r\n\$ARGV[0]\n"; close \$c;
          }
END
}

get='get() { { printf "GET / HTTP/1.0\r\nHost: site.test\r\n\r\n" >&3; tail -n 1 <&3; } 3<>/dev/tcp/$1/$2; }; '
in_gateway() {
    kubectl --namespace rooms exec deployment/conclave-gateway -- bash -c "$get$1"
}

conclave rooms create $room
conclave room container run $room "$image" --id box --files /data=many -- sleep infinity
node=$(kubectl get nodes --output 'jsonpath={.items[0].metadata.name}')
kubectl cordon --selector kubernetes.io/hostname!=$node
deploy one
conclave routes create $room site.test --port 8080 >/dev/null
eventually prints '^one$' in_gateway 'get conclave-gateway 7080'
eventually prints '^one$' inside "$get get site 8080"
first=$(conclave services get $room site --output json | jq --raw-output .container)
prints '^one$' in_gateway "export CONCLAVE_TOKEN=\$(conclave token create --name kube --scope admin)
    timeout 10 conclave room container forward $room $first 9000:8080 --output json | { read -r; get 127.0.0.1 9000; }"
echo "checked: a route, a neighbour and a forwarded port reach a program from a mounted image"

answers=$(mktemp)
in_gateway 'until [ $((seen)) = 300 ] || [ $SECONDS -gt 180 ]; do
    answer=$(get conclave-gateway 7080); echo "$answer"; [ "$answer" != two ] || seen=$((seen + 1)); sleep 0.05
done' >"$answers" &
visitor=$!
eventually test -s "$answers"
deploy two
wait $visitor
prints '^one.two$' sort --unique "$answers"
eventually prints saved conclave room files get $room site/one -
prints '^True$' kubectl --namespace $tenants get pods \
    --output 'jsonpath={..conditions[?(@.type=="conclave/announced")].status}'
eventually prints '^two$' inside "$get get site 8080"
echo "checked: none of $(wc -l <"$answers") requests failed during an update"
kubectl uncordon --selector kubernetes.io/hostname

conclave room container run $room "$image" --id writer --files /data=last -- bash -c \
    'head -c 180000000 /dev/urandom | split -b 60000 - /data/; echo written; exec sleep infinity'
eventually prints written conclave room container logs $room writer
conclave room container stop $room writer
prints '^3000$' jq length < <(conclave room files list $room last/ --output json)
echo "checked: 3,000 files that were written just before the stop are in the room"

prints Running kubectl --namespace $tenants get pods --field-selector spec.nodeName=$node
bash -e -c "${DRAIN//worker-1/$node}"
eventually prints saved conclave room files get $room site/two -
eventually prints '^two$' in_gateway 'get conclave-gateway 7080'
echo "checked: a drain keeps a service's last files, and the service returns"

conclave rooms delete $room
eventually nothing_is_left
upgrade containers.enabled=false
