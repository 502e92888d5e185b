{{/* Fails if the values under tls.nodes contradict each other. */}}
{{- define "conclave.checkNodeTls" -}}
{{- $nodes := (include "conclave.tls" . | fromJson).nodes -}}
{{- $given := .Values.tls.nodes -}}
{{- range $name, $source := dict "issuerRef" "certManager" "hostSecrets" "secrets" "gatewaySecret" "secrets" -}}
{{- if and (eq $nodes.source $source) (not (get $given $name)) -}}
{{- fail (printf "tls.nodes.%s is empty: set it, because tls.nodes.source is %s" $name $source) -}}
{{- else if and (ne $nodes.source $source) (get $given $name) -}}
{{- fail (printf "tls.nodes.%s has no effect while tls.nodes.source is %s: set the source to %s, or remove the value" $name $nodes.source $source) -}}
{{- end -}}
{{- end -}}
{{- with $nodes.caBundle -}}
{{- if not (has $nodes.source (list "certManager" "secrets")) -}}
{{- fail (printf "tls.nodes.caBundle has no effect while tls.nodes.source is %s: set the source to certManager or secrets, or remove the value" $nodes.source) -}}
{{- else if eq (empty .configMap) (empty .secret) -}}
{{- fail "tls.nodes.caBundle: set either configMap or secret" -}}
{{- end -}}
{{- end -}}
{{- if eq $nodes.source "secrets" -}}
{{- if lt (len $nodes.hostSecrets) (int .Values.hosts.count) -}}
{{- fail (printf "tls.nodes.hostSecrets names %d Secrets, but hosts.count is %d: name one Secret for each host" (len $nodes.hostSecrets) (int .Values.hosts.count)) -}}
{{- end -}}
{{- if has $nodes.gatewaySecret $nodes.hostSecrets -}}
{{- fail "tls.nodes.gatewaySecret is also in tls.nodes.hostSecrets, so a gateway could act as a host: give the gateways a certificate of their own" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Fails if the values under tls.clients contradict each other or the Ingress. */}}
{{- define "conclave.checkClientTls" -}}
{{- $clients := (include "conclave.tls" . | fromJson).clients -}}
{{- $given := .Values.tls.clients -}}
{{- $all := list "certManager" "secrets" "generated" -}}
{{- $sources := dict "issuerRef" (list "certManager") "secret" (list "secrets") "dnsNames" (list "certManager" "generated") "publicCa" (list "certManager" "secrets") "address" $all "clientCaSecret" $all -}}
{{- range $name, $usedBy := $sources -}}
{{- if and (get $given $name) (not (has $clients.source $usedBy)) -}}
{{- fail (printf "tls.clients.%s has no effect while tls.clients.source is %s: set the source to %s, or remove the value" $name $clients.source (join " or " $usedBy)) -}}
{{- end -}}
{{- end -}}
{{- with get (dict "certManager" "issuerRef" "secrets" "secret") $clients.source -}}
{{- if not (get $given .) -}}
{{- fail (printf "tls.clients.%s is empty: set it, because tls.clients.source is %s" . $clients.source) -}}
{{- end -}}
{{- end -}}
{{- if ne (empty $clients.clientCaSecret) (empty $clients.testSecret) -}}
{{- fail "tls.clients.clientCaSecret and tls.clients.testSecret: set both or neither, because `helm test` needs a client certificate exactly when the gateways ask for one" -}}
{{- end -}}
{{- $service := printf "%s.%s" (include "conclave.gateway" .) .Release.Namespace -}}
{{- if and (eq $clients.source "certManager") $clients.dnsNames (not (has $service $clients.dnsNames)) (not $clients.address) -}}
{{- fail (printf "tls.clients.dnsNames lacks %s, which `helm test` connects to: add that name, or set tls.clients.address" $service) -}}
{{- end -}}
{{- $annotation := "nginx.ingress.kubernetes.io/backend-protocol" -}}
{{- $protocol := get (.Values.ingress.annotations | default dict) $annotation | upper -}}
{{- if and $clients.only .Values.ingress.enabled (has $protocol (list "GRPC" "HTTP")) -}}
{{- fail (printf "ingress.annotations: %s is %s, but the gateways refuse plain text: set it to %sS, or set tls.clients.acceptPlain" $annotation $protocol $protocol) -}}
{{- end -}}
{{- $annotation = "traefik.ingress.kubernetes.io/service.serversscheme" -}}
{{- $scheme := get (.Values.gateways.service.annotations | default dict) $annotation -}}
{{- if and $clients.only .Values.ingress.enabled (has $scheme (list "h2c" "http")) -}}
{{- fail (printf "gateways.service.annotations: %s is %s, but the gateways refuse plain text: set it to https, or set tls.clients.acceptPlain" $annotation $scheme) -}}
{{- end -}}
{{- end -}}

{{/*
Fails if each rendering would replace generated certificates, because Helm cannot see the installed ones. A rendering that
also generates the token passes as a preview: Kubernetes refuses a second one, so no tool can keep applying it.
*/}}
{{- define "conclave.checkCertificatesCanBeKept" -}}
{{- $tls := include "conclave.tls" . | fromJson -}}
{{- $token := .Values.clusterToken -}}
{{- range $part := list "nodes" "clients" -}}
{{- if and (eq (get $tls $part).source "generated") (or $token.existingSecret $token.value) -}}
{{- /* Only without a cluster is the result empty: a list without items still has its kind. */ -}}
{{- if not (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace "") -}}
{{- fail (printf "tls.%s.source: the chart cannot keep generated certificates, because this rendering does not see the cluster, as under Argo CD: set it to certManager or secrets, or to none for plain text. A cluster that runs in plain text needs none. For a preview with Helm, use --dry-run=server" $part) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Returns the node TLS mode of the installed StatefulSet that it is given, or "none". */}}
{{- define "conclave.installedNodeTlsMode" -}}
{{- $mode := "none" -}}
{{- range (first .spec.template.spec.containers).env -}}
{{- /* A mode from hosts.extraEnv may have no plain value. */ -}}
{{- if eq .name "CONCLAVE_CLUSTER_NODE_TLS_MODE" -}}{{- $mode = .value | default "none" -}}{{- end -}}
{{- end -}}
{{- $mode -}}
{{- end -}}

{{/* Fails if this upgrade changes node TLS. A hook that runs before the upgrade could not connect with the new values. */}}
{{- define "conclave.checkNodeTlsIsUnchanged" -}}
{{- $nodes := (include "conclave.tls" . | fromJson).nodes -}}
{{- $hosts := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "conclave.host" .) -}}
{{- $source := dig "metadata" "annotations" "conclave/node-tls-source" "none" $hosts -}}
{{- if or (ne $source $nodes.source) (ne (include "conclave.installedNodeTlsMode" $hosts) $nodes.mode) -}}
{{- fail "hosts.count and tls.nodes cannot change in the same upgrade: change one, and then the other" -}}
{{- end -}}
{{- end -}}

{{/* Fails if, during this upgrade, restarted nodes could not talk to the nodes that have not restarted yet. */}}
{{- define "conclave.checkNodeTlsUpgrade" -}}
{{- $nodes := (include "conclave.tls" . | fromJson).nodes -}}
{{- $hosts := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "conclave.host" .) -}}
{{- if and $hosts (not $nodes.allowDowntime) -}}
{{- $installed := include "conclave.installedNodeTlsMode" $hosts -}}
{{- $steps := dict "none" 0 "accept" 1 "prefer" 2 "require" 3 -}}
{{- $distance := sub (get $steps $nodes.mode) (get $steps $installed) -}}
{{- $override := "or set tls.nodes.allowDowntime" -}}
{{- if or (gt $distance 1) (lt $distance -1) -}}
{{- fail (printf "tls.nodes.mode: going from %s to %s at once interrupts the cluster: upgrade one step at a time (no TLS, accept, prefer, require), %s" $installed $nodes.mode $override) -}}
{{- end -}}
{{- /* A step back is always allowed, because it is the remedy for a step that got stuck. */ -}}
{{- if and (eq $distance 1) (ne $installed "none") -}}
{{- range list $hosts (lookup "apps/v1" "Deployment" .Release.Namespace (include "conclave.gateway" .)) -}}
{{- if lt (int (dig "status" "updatedReplicas" 0 .)) (int (dig "status" "replicas" 0 .)) -}}
{{- fail (printf "tls.nodes.mode: some pods of %s do not run in mode %s yet: wait for `kubectl rollout status` with hosts.upgradeFrom at 0, %s" .metadata.name $installed $override) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $source := dig "metadata" "annotations" "conclave/node-tls-source" $nodes.source $hosts -}}
{{- $dialsTls := list "prefer" "require" -}}
{{- if and (ne $source $nodes.source) (or (has $installed $dialsTls) (has $nodes.mode $dialsTls)) -}}
{{- fail (printf "tls.nodes.source: nodes with certificates from %s and from %s may not trust each other: change the source while tls.nodes.mode is accept, %s" $source $nodes.source $override) -}}
{{- end -}}
{{- end -}}
{{- end -}}
