{{/*
Returns the TLS values as JSON, with these derived fields:
- `enabled`: the port serves TLS.
- `only`: the port refuses plain text.
- `nodes.source`: never "auto".
- `nodes.mode`: "none" without TLS.
- `nodes.hostSecrets`, `nodes.gatewaySecret`, `clients.secret`: names of the Secrets, for every source.
- `clients.url`: the address that `helm test` and the notes use.
*/}}
{{- define "conclave.tls" -}}
{{- $gateway := include "conclave.gateway" . -}}
{{- $nodes := deepCopy .Values.tls.nodes -}}
{{- $_ := set $nodes "source" (include "conclave.resolveAuto" (dict "root" . "value" $nodes.source "key" "nodeTlsSource" "new" "generated" "unrecorded" "none")) -}}
{{- $clients := deepCopy .Values.tls.clients -}}
{{- /* The two sources use different names, so that neither finds a Secret that the other left behind. */ -}}
{{- $suffixes := dict "certManager" "tls" "generated" "generated-tls" -}}
{{- with get $suffixes $nodes.source -}}
{{- $suffix := . -}}
{{- $secrets := list -}}
{{- /* The pods' volume names every Secret, so spare certificates let the count change without a restart. */ -}}
{{- range until (int (max $.Values.hosts.count $nodes.hostCertificates)) -}}
{{- $secrets = append $secrets (printf "%s-%d-%s" (include "conclave.host" $) . $suffix) -}}
{{- end -}}
{{- $_ := set $nodes "hostSecrets" $secrets -}}
{{- $_ = set $nodes "gatewaySecret" (printf "%s-node-%s" $gateway $suffix) -}}
{{- end -}}
{{- with get $suffixes $clients.source -}}
{{- $_ := set $clients "secret" (printf "%s-%s" $gateway .) -}}
{{- end -}}
{{- $_ := set $nodes "enabled" (ne $nodes.source "none") -}}
{{- $_ = set $nodes "mode" ($nodes.enabled | ternary $nodes.mode "none") -}}
{{- $_ = set $nodes "only" (eq $nodes.mode "require") -}}
{{- $_ = set $clients "enabled" (ne $clients.source "none") -}}
{{- $_ = set $clients "only" (and $clients.enabled (not $clients.acceptPlain)) -}}
{{- $service := printf "https://%s.%s:%d" $gateway .Release.Namespace (int .Values.gateways.service.grpcPort) -}}
{{- $_ = set $clients "url" ($clients.address | default $service) -}}
{{- toJson (dict "nodes" $nodes "clients" $clients) -}}
{{- end -}}

{{/* Returns the variables for mutual TLS between nodes. Takes the `nodes` of "conclave.tls". */}}
{{- define "conclave.nodeTlsVariables" -}}
- name: CONCLAVE_CLUSTER_NODE_TLS_CERT
  value: /etc/conclave-tls/nodes/tls.crt
- name: CONCLAVE_CLUSTER_NODE_TLS_KEY
  value: /etc/conclave-tls/nodes/tls.key
- name: CONCLAVE_CLUSTER_NODE_TLS_CA
  value: /etc/conclave-tls/nodes/ca.crt
- name: CONCLAVE_CLUSTER_NODE_TLS_MODE
  value: {{ .mode }}
{{- end -}}

{{/* Returns the mount of the volume `tls-<name>`. It has no subPath, because Kubernetes never updates such a mount. */}}
{{- define "conclave.tlsMount" -}}
- name: tls-{{ . }}
  mountPath: /etc/conclave-tls/{{ . }}
  readOnly: true
{{- end -}}

{{/* Returns a source of a projected volume that puts the CA `bundle`, which may be `optional`, at each of `paths`. */}}
{{- define "conclave.caBundleSource" -}}
- {{ empty .bundle.secret | ternary "configMap" "secret" }}:
    name: {{ .bundle.secret | default .bundle.configMap | quote }}
    {{- if .optional }}
    optional: true
    {{- end }}
    items:
      {{- range .paths }}
      - {key: {{ $.bundle.key | default "ca.crt" | quote }}, path: {{ . }}}
      {{- end }}
{{- end -}}

{{/*
Returns the volume `tls-<name>` with the given `keys` of a `secret`, which may be `optional`.
With a `caBundle`, ca.crt comes from that bundle.
*/}}
{{- define "conclave.tlsVolume" -}}
- name: tls-{{ .name }}
  {{- if .caBundle }}
  projected:
    defaultMode: 0440
    sources:
      - secret:
          name: {{ .secret }}
          {{- if .optional }}
          optional: true
          {{- end }}
          items:
            {{- range without .keys "ca.crt" }}
            - {key: {{ . }}, path: {{ . }}}
            {{- end }}
      {{- include "conclave.caBundleSource" (dict "bundle" .caBundle "paths" (list "ca.crt") "optional" .optional) | nindent 6 }}
  {{- else }}
  secret:
    secretName: {{ .secret }}
    {{- if .optional }}
    optional: true
    {{- end }}
    defaultMode: 0440
    items:
      {{- range .keys }}
      - {key: {{ . }}, path: {{ . }}}
      {{- end }}
  {{- end }}
{{- end -}}

{{/*
Returns the sidecar that gives a host its own certificate and key.
All pods of a StatefulSet have the same volumes, so each pod gets the Secrets of all hosts. Only this sidecar, which opens
no port, mounts them. A subPath mount would also hide the other keys, but would never show a renewed certificate.
*/}}
{{- define "conclave.certificateSidecar" -}}
- name: copy-certificate
  {{- include "conclave.container" . | nindent 2 }}
  restartPolicy: Always
  command: [sh, -euc]
  args:
    - |
      trap 'exit 0' TERM
      umask 077
      while true; do
        for file in ca.crt tls.crt tls.key; do
          if ! cmp -s "$FROM/$file" "$TO/$file"; then
            cat "$FROM/$file" > "$TO/partial"
            mv "$TO/partial" "$TO/$file"
          fi
        done
        sleep 2 &
        wait $!
      done
  env:
    - name: POD_NAME
      valueFrom:
        fieldRef:
          fieldPath: metadata.name
    - name: FROM
      value: /etc/conclave-tls/all-hosts/$(POD_NAME)
    - name: TO
      value: /etc/conclave-tls/nodes
  # The host starts after this probe has passed. The key is the last file to be copied.
  startupProbe:
    exec:
      command: [test, -e, /etc/conclave-tls/nodes/tls.key]
    periodSeconds: 1
    timeoutSeconds: 5
    failureThreshold: 60
  resources:
    requests:
      cpu: 10m
      memory: 16Mi
    limits:
      memory: 64Mi
  volumeMounts:
    {{- include "conclave.tlsMount" "all-hosts" | nindent 4 }}
    - name: tls-nodes
      mountPath: /etc/conclave-tls/nodes
{{- end -}}

{{/* Returns the two volumes between which "conclave.certificateSidecar" copies. */}}
{{- define "conclave.hostTlsVolumes" -}}
{{- $nodes := (include "conclave.tls" . | fromJson).nodes -}}
{{- $caPaths := list -}}
- name: tls-nodes
  emptyDir:
    medium: Memory
    sizeLimit: 4Mi
- name: tls-all-hosts
  projected:
    defaultMode: 0440
    sources:
      {{- range $ordinal, $secret := $nodes.hostSecrets }}
      {{- $caPaths = append $caPaths (printf "%s-%d/ca.crt" (include "conclave.host" $) $ordinal) }}
      - secret:
          name: {{ $secret }}
          items:
            {{- range concat (list "tls.crt" "tls.key") (empty $nodes.caBundle | ternary (list "ca.crt") list) }}
            - {key: {{ . }}, path: {{ include "conclave.host" $ }}-{{ $ordinal }}/{{ . }}}
            {{- end }}
      {{- end }}
      {{- with $nodes.caBundle }}
      {{- include "conclave.caBundleSource" (dict "bundle" . "paths" $caPaths) | nindent 6 }}
      {{- end }}
{{- end -}}
