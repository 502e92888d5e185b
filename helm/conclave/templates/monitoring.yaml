{{- $name := include "conclave.name" . }}
{{- $monitoring := .Values.monitoring | default dict }}
{{- $job := printf "job=\"%s/%s\"" .Release.Namespace $name }}
{{- with $monitoring.podMonitor }}
{{- if .enabled }}
{{- $tls := include "conclave.tls" $ | fromJson }}
{{- /* The main ports are scraped while they accept plain text, because pods from before the move to TLS have no other. */}}
{{- $ports := list ($tls.nodes.only | ternary "host-probes" "nodes") }}
{{- if $.Values.config.gateway.metrics }}
{{- $ports = append $ports ($tls.clients.only | ternary "gateway-probes" "clients") }}
{{- end }}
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
  groups:
    - name: conclave
      rules:
        - alert: ConclaveShardWithoutLeader
          expr: count(count by (shard) (conclave_replica_leading{ {{- $job -}} })) > sum(conclave_replica_leading{ {{- $job -}} })
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: Rooms cannot be written to, because most hosts of their shard are away.
        - alert: ConclaveReplicaStopped
          expr: conclave_replica_stopped{ {{- $job -}} } > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: A replica broke. Its peers serve; conclave status names the reason.
        - alert: ConclaveHostMissing
          expr: (count(conclave_replicas{ {{- $job -}} }) or vector(0)) < {{ $.Values.hosts.count }}
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: A host is away or cannot be scraped. The loss of another one may stop rooms.
        - alert: ConclaveStoreReplaced
          expr: changes(conclave_store_number{ {{- $job -}} }[1h]) > 0
          labels: {severity: warning}
          annotations:
            summary: A host lost its store and was rebuilt from the others. If it happens again, replace its disk.
        - alert: ConclaveWritesSlowed
          expr: conclave_store_pressure{ {{- $job -}} } > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: Clients send more than the disk of a host takes, so their writes wait.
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
