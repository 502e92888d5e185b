{{- $name := include "conclave.name" . }}
{{- $monitoring := .Values.monitoring }}
{{- $job := printf "%s/%s" .Release.Namespace $name }}
{{- with $monitoring.podMonitor }}
{{- if .enabled }}
{{- $tls := include "conclave.tls" $ | fromJson }}
{{- /* The main ports are scraped while they accept plain text, because pods from before the move to TLS have no other. */}}
{{- $ports := list ($tls.nodes.only | ternary "host-probes" "nodes") }}
{{- if $.Values.config.gateway.metrics }}
{{- $ports = append $ports ($tls.clients.only | ternary "gateway-probes" "clients") }}
{{- end }}
{{- $ports = append $ports "worker-probes" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "conclave.metadata" (dict "root" $ "name" $name "labels" .labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "conclave.release" $ | nindent 6 }}
  podMetricsEndpoints:
    {{- range $ports }}
    - port: {{ . }}
      interval: {{ $monitoring.podMonitor.interval }}
      relabelings:
        # A pod keeps its name when it starts anew, and gets another address.
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
    {{- end }}
{{- end }}
{{- end }}
{{- with $monitoring.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "conclave.metadata" (dict "root" $ "name" $name "labels" .labels) | nindent 2 }}
spec:
  {{- /* The rules watch only this release. They get its number of hosts, because a pod that is gone is no target. */}}
  {{- $alerts := $.Files.Get "alerts/rules.yaml" | replace "job=~\"conclave.*\"" (printf "job=%q" $job) | fromYaml }}
  {{- $backup := $.Values.backup }}
  {{- range $group := $alerts.groups }}
  {{- range .rules }}
  {{- if eq (.alert | default "") "ConclaveBackupOld" }}
  {{- $hours := $backup.maxAgeHours | int }}
  {{- $_ := set . "expr" (replace "26 * 3600" (printf "%d * 3600" $hours) .expr) }}
  {{- /* A cluster that has never tried a backup has no metric. */}}
  {{- $never := dict "expr" (printf "absent(conclave_backup_last_success_seconds{job=%q})" $job) "for" (printf "%dh" $hours) "labels" (dict "backup" "none") }}
  {{- $_ = set $group "rules" (append $group.rules (merge $never .)) }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- range (first $alerts.groups).rules }}
  {{- if eq (.record | default "") "job:conclave_hosts:expected" }}
  {{- $_ := set . "expr" (printf "label_replace(vector(%d), \"job\", %q, \"\", \"\")" (int $.Values.hosts.count) $job) }}
  {{- end }}
  {{- end }}
  {{- toYaml $alerts | nindent 2 }}
{{- end }}
{{- end }}
{{- with $monitoring.dashboards }}
{{- if .enabled }}
{{- $labels := .labels }}
{{- $annotations := .annotations }}
{{- range $path, $_ := $.Files.Glob "dashboards/*.json" }}
{{- $file := base $path }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "conclave.metadata" (dict "root" $ "name" (printf "%s-dashboard-%s" $name (trimSuffix ".json" $file)) "labels" $labels "annotations" $annotations) | nindent 2 }}
data:
  conclave-{{ $file }}: |
    {{- $.Files.Get $path | trim | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
