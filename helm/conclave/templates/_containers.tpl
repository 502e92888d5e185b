{{/*
Returns `containers` as JSON, with the names of its `namespace` and service `account`, and with `ca` if containers need
the authority of the gateways' certificate.
*/}}
{{- define "conclave.containers" -}}
{{- $containers := deepCopy .Values.containers -}}
{{- if $containers.enabled -}}
{{- $name := include "conclave.name" . -}}
{{- $account := include "conclave.serviceAccount" . -}}
{{- $clients := (include "conclave.tls" . | fromJson).clients -}}
{{- $_ := set $containers "namespace" ($containers.existingNamespace | default (printf "%s-containers" (printf "%s-%s" .Release.Namespace $name | trunc 52))) -}}
{{- /* The default account gets no rights, because unrelated pods use it. */ -}}
{{- $_ = set $containers "account" (eq $account "default" | ternary (printf "%s-containers" $name) $account) -}}
{{- $_ = set $containers "ca" (and $clients.only (not $clients.publicCa)) -}}
{{- end -}}
{{- toJson $containers -}}
{{- end -}}

{{/* Returns "conclave.pod" for gateways and workers, which call Kubernetes if rooms run containers. */}}
{{- define "conclave.podWithBackend" -}}
{{- $containers := include "conclave.containers" . | fromJson -}}
{{- if $containers.enabled -}}
{{- $rights := dict "serviceAccountName" $containers.account "automountServiceAccountToken" true -}}
{{- include "conclave.pod" . | fromYaml | merge $rights | toYaml -}}
{{- else -}}
{{- include "conclave.pod" . -}}
{{- end -}}
{{- end -}}

{{/* Returns the variables of the section `containers`, or nothing. */}}
{{- define "conclave.containerVariables" -}}
{{- $containers := include "conclave.containers" . | fromJson -}}
{{- if $containers.enabled -}}
{{- $clients := (include "conclave.tls" . | fromJson).clients -}}
{{- $plain := printf "http://%s.%s:%d" (include "conclave.gateway" .) .Release.Namespace (int .Values.gateways.service.grpcPort) -}}
{{- $options := dict "backend" "kubernetes" "namespace" $containers.namespace "sidecar_image" (include "conclave.image" .) "gateway_url" ($clients.only | ternary $clients.url $plain) -}}
{{- with .Values.image.pullSecrets -}}
{{- $_ := set $options "sidecar_pull_secrets" . -}}
{{- end -}}
{{- $pod := dict -}}
{{- range $field, $value := pick $containers "nodeSelector" "tolerations" "affinity" "runtimeClassName" "priorityClassName" -}}
{{- if $value }}{{ $_ := set $pod $field $value }}{{ end -}}
{{- end -}}
{{- with $pod -}}
{{- $_ := set $options "pod_spec" (toJson .) -}}
{{- end -}}
{{- if $containers.ca -}}
{{- $_ := set $options "gateway_ca" "/etc/conclave-tls/clients/ca.crt" -}}
{{- end -}}
{{- if .Values.mail.enabled -}}
{{- $_ := set $options "smtp" (printf "%s-mail.%s:587" (include "conclave.name" .) .Release.Namespace) -}}
{{- end -}}
{{- include "conclave.variables" (dict "section" "containers" "options" (mergeOverwrite $options (.Values.config.containers | default dict))) | trim -}}
{{- end -}}
{{- end -}}
