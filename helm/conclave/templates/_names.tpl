{{/* 47 characters, so that the StatefulSet's name with what Kubernetes adds to it still fits into a label. */}}
{{- define "conclave.name" -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 47 | trimSuffix "-" -}}
{{- else if contains $name .Release.Name -}}
{{- .Release.Name | trunc 47 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name $name | trunc 47 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "conclave.host" -}}{{ include "conclave.name" . }}-host{{- end -}}

{{/* The service that gives each host its name. */}}
{{- define "conclave.hosts" -}}{{ include "conclave.name" . }}-hosts{{- end -}}

{{- define "conclave.gateway" -}}{{ include "conclave.name" . }}-gateway{{- end -}}

{{- define "conclave.tokenSecret" -}}
{{- default (printf "%s-cluster-token" (include "conclave.name" .)) .Values.clusterToken.existingSecret -}}
{{- end -}}

{{- define "conclave.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "conclave.name" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- default "default" .Values.serviceAccount.name -}}
{{- end -}}
{{- end -}}

{{/* What selects the pods of this release. Never changes: selectors cannot. */}}
{{- define "conclave.release" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "conclave.labels" -}}
{{ include "conclave.release" . }}
app.kubernetes.io/version: {{ default .Chart.AppVersion .Values.image.tag | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/*
The metadata of an object: `root`, `name`, and where it has them, `component`, `labels` and `annotations` of its own. These win
over the common ones.
*/}}
{{- define "conclave.metadata" -}}
{{- $values := .root.Values -}}
name: {{ .name }}
labels:
  {{- include "conclave.labels" .root | nindent 2 }}
  {{- with .component }}
  app.kubernetes.io/component: {{ . }}
  {{- end }}
  {{- with merge (dict) (.labels | default dict) ($values.commonLabels | default dict) }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with merge (dict) (.annotations | default dict) ($values.commonAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The metadata of a role's pods. Like selectors it never names the chart, so a new chart alone restarts no pod. */}}
{{- define "conclave.podMetadata" -}}
{{- $values := .root.Values -}}
labels:
  {{- include "conclave.release" .root | nindent 2 }}
  app.kubernetes.io/component: {{ .component }}
  {{- with merge (dict) (.role.podLabels | default dict) ($values.commonLabels | default dict) }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with merge (dict) (.role.podAnnotations | default dict) ($values.commonAnnotations | default dict) (.annotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* What `conclave token create` is told where the cluster's first project is not the usual one. */}}
{{- define "conclave.project" -}}
{{- with .Values.config.cluster.project }} --project {{ . }}{{ end -}}
{{- end -}}

{{/* A quantity in bytes: Kubernetes returns `1Ti` for `1024Gi`, and `1536Mi` for `1.5Gi`. */}}
{{- define "conclave.bytes" -}}
{{- $decimal := dict "m" 0.001 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18 -}}
{{- $binary := dict "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{- $unit := regexFind "[A-Za-z]*$" . -}}
{{- mulf (trimSuffix $unit .) (get (merge $decimal $binary) $unit) -}}
{{- end -}}
