{{/*
Returns, as JSON, what Kubernetes knows about the hosts before this release is applied:
- `founders`: number of hosts that founded the cluster, or that will found it.
- `replicas`: size of the installed StatefulSet; 0 if there is none, or if Helm only renders the manifests.
- `recorded`: hosts.count of the last release; 0 if it is unknown.
- `claims`: number of kept volume claims; counted only if there is no StatefulSet.
*/}}
{{- define "conclave.installed" -}}
{{- $namespace := .Release.Namespace -}}
{{- $count := int .Values.hosts.count -}}
{{- $given := int .Values.hosts.founders -}}
{{- $record := (lookup "v1" "ConfigMap" $namespace (include "conclave.hosts" .)).data | default dict -}}
{{- $founders := int $record.founders -}}
{{- $replicas := 0 -}}
{{- $claims := 0 -}}
{{- with lookup "apps/v1" "StatefulSet" $namespace (include "conclave.host" .) -}}
{{- $replicas = int .spec.replicas -}}
{{- if not (or $founders $given) -}}
{{- fail (printf "hosts.founders: ConfigMap %s is gone: set hosts.founders to the hosts.count with which the cluster was first installed" (include "conclave.hosts" $)) -}}
{{- end -}}
{{- else -}}
{{- $pattern := printf "^data-%s-[0-9]+$" (include "conclave.host" .) -}}
{{- range (lookup "v1" "PersistentVolumeClaim" $namespace "").items -}}
{{- if and (regexMatch $pattern .metadata.name) (not .metadata.deletionTimestamp) -}}{{- $claims = add1 $claims -}}{{- end -}}
{{- end -}}
{{- /* A record without volumes describes a cluster that no longer exists. */ -}}
{{- if not $claims -}}{{- $record = dict -}}{{- $founders = 0 -}}{{- end -}}
{{- if and $claims (not $founders) (not $given) (ne (int $claims) $count) -}}
{{- fail (printf "hosts.founders: %d volumes of an earlier installation exist, but hosts.count is %d: set hosts.founders to the hosts.count with which that cluster was first installed" $claims $count) -}}
{{- end -}}
{{- if lt $count (int $record.count) -}}
{{- fail (printf "hosts.count: the kept volumes belong to a cluster of %s hosts, and no host can be drained while that cluster is stopped: install with hosts.count=%s, then lower the count with `helm upgrade`" $record.count $record.count) -}}
{{- end -}}
{{- end -}}
{{- if and $given $founders (ne $given $founders) -}}
{{- fail (printf "hosts.founders: the cluster was founded by %d hosts, and that number cannot change: set hosts.founders to %d or 0" $founders $founders) -}}
{{- end -}}
{{- /* At most 64 hosts can found a cluster. The others join it. */ -}}
{{- toJson (dict "founders" (coalesce $founders $given (min $count 64)) "replicas" $replicas "recorded" (int $record.count) "claims" $claims) -}}
{{- end -}}

{{/*
Resolves a `value` that may be "auto". A new installation gets `new`, and an upgrade keeps what the hosts' ConfigMap records
under `key`. A record of 0.4.0 lacks the key, and stands for `unrecorded`. Also takes `root`.
*/}}
{{- define "conclave.resolveAuto" -}}
{{- if ne .value "auto" -}}
{{- .value -}}
{{- else -}}
{{- $record := and .root.Release.IsUpgrade (lookup "v1" "ConfigMap" .root.Release.Namespace (include "conclave.hosts" .root)).data -}}
{{- if $record }}{{ get $record .key | default .unrecorded }}{{ else }}{{ .new }}{{ end -}}
{{- end -}}
{{- end -}}

{{- define "conclave.nodeTaintsPolicy" -}}
{{- include "conclave.resolveAuto" (dict "root" . "value" .Values.hosts.spread.nodeTaintsPolicy "key" "nodeTaintsPolicy" "new" "Ignore" "unrecorded" "Honor") -}}
{{- end -}}

{{/* Returns the addresses of the first `count` hosts. Also takes `root`. The short names work in any namespace. */}}
{{- define "conclave.hostAddresses" -}}
{{- $addresses := list -}}
{{- range $ordinal := until (int .count) -}}
{{- $addresses = append $addresses (printf "%s-%d.%s:7100" (include "conclave.host" $.root) $ordinal (include "conclave.hosts" $.root)) -}}
{{- end -}}
{{- join "," $addresses -}}
{{- end -}}

{{/* Returns the addresses at which a new process looks for the cluster: the founders, or the first three hosts. */}}
{{- define "conclave.contacts" -}}
{{- $founders := (include "conclave.installed" . | fromJson).founders -}}
{{- include "conclave.hostAddresses" (dict "root" . "count" (max $founders (min .Values.hosts.count 3))) -}}
{{- end -}}

{{/*
Returns a Job that runs a file of the folder `scripts`. Takes `root`, `name`, `script` and these optional fields:
- `hook`: the Helm hook that runs the Job. Without it, the Job is an ordinary object of the release.
- `installed`: number of hosts before the change. Without it, the Job reads the number from the ConfigMap when it starts.
*/}}
{{- define "conclave.scalingJob" -}}
{{- $root := .root -}}
{{- $values := $root.Values -}}
{{- $nodes := (include "conclave.tls" $root | fromJson).nodes -}}
{{- $annotations := dict -}}
{{- with .hook -}}
{{- $annotations = dict "helm.sh/hook" . "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" -}}
{{- end -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "conclave.metadata" (dict "root" $root "name" (printf "%s-%s" (include "conclave.name" $root) .name) "component" "scaling" "annotations" $annotations) | nindent 2 }}
spec:
  # A hook reports a refusal at once. Any other Job starts together with the hosts, and must wait for them.
  backoffLimit: {{ empty .hook | ternary 10 0 }}
  # Helm does not delete a failed hook, not even with the release.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      {{- include "conclave.podMetadata" (dict "root" $root "component" "scaling" "role" dict) | nindent 6 }}
    spec:
      {{- include "conclave.pod" $root | nindent 6 }}
      {{- with include "conclave.scheduling" (pick $values.gateways "nodeSelector" "tolerations") | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      restartPolicy: Never
      containers:
        - name: scaling
          {{- include "conclave.container" $root | nindent 10 }}
          command: [sh, -euc]
          args:
            - |
              {{- $root.Files.Get (printf "scripts/%s.sh" .script) | trim | nindent 14 }}
          env:
            - name: STATEFULSET
              value: {{ include "conclave.host" $root }}
            - name: WANTED
              value: {{ int $values.hosts.count | quote }}
            - name: INSTALLED
              {{- if hasKey . "installed" }}
              value: {{ int .installed | quote }}
              {{- else }}
              valueFrom:
                configMapKeyRef: {name: {{ include "conclave.hosts" $root }}, key: count, optional: true}
              {{- end }}
            - name: MUST_ANSWER
              value: {{ hasKey . "installed" | quote }}
            {{- if eq (.hook | default "") "pre-rollback" }}
            - name: IS_ROLLBACK
              value: "true"
            {{- end }}
            - name: TIMEOUT
              value: {{ $values.hosts.scaling.timeout | quote }}
            - name: CONCLAVE_GATEWAY_HOSTS
              value: {{ include "conclave.contacts" $root | quote }}
            {{- include "conclave.tokenVariables" $root | nindent 12 }}
            {{- if $nodes.enabled }}
            {{- include "conclave.nodeTlsVariables" $nodes | nindent 12 }}
            {{- end }}
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 128Mi
          volumeMounts:
            {{- include "conclave.tokenMount" $root | nindent 12 }}
            {{- if $nodes.enabled }}
            {{- include "conclave.tlsMount" "nodes" | nindent 12 }}
            {{- end }}
      volumes:
        {{- include "conclave.tokenVolume" $root | nindent 8 }}
        {{- if $nodes.enabled }}
        {{- /* A rollback must work even if a later revision has deleted this Secret. */}}
        {{- include "conclave.tlsVolume" (dict "name" "nodes" "secret" $nodes.gatewaySecret "caBundle" $nodes.caBundle "keys" (list "tls.crt" "tls.key" "ca.crt") "optional" true) | nindent 8 }}
        {{- end }}
{{- end -}}
