{{/* What all pods have in common. Nothing here names the chart's version: pods are not restarted for a new chart alone. */}}
{{- define "conclave.pod" -}}
serviceAccountName: {{ include "conclave.serviceAccount" . }}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- end -}}

{{/* What each role may choose for its pods. */}}
{{- define "conclave.scheduling" -}}
{{- with .priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- with .nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The reference of the image. A role's own digest or tag, beside the values, wins over those of all roles. */}}
{{- define "conclave.image" -}}
{{- $image := .Values.image -}}
{{- $repository := list .Values.global.imageRegistry $image.repository | compact | join "/" -}}
{{- $digest := .digest | default (empty .tag | ternary $image.digest "") -}}
{{- if $digest -}}
{{- printf "%s@%s" $repository $digest -}}
{{- else -}}
{{- printf "%s:%s" $repository (coalesce .tag $image.tag .Chart.AppVersion) -}}
{{- end -}}
{{- end -}}

{{/* What all containers have in common; with an image of their own where `tag` or `digest` stand beside the values. */}}
{{- define "conclave.container" -}}
image: {{ include "conclave.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/* A table of the configuration as variables. Helm reads whole numbers as floating ones. */}}
{{- define "conclave.variables" -}}
{{- $section := .section -}}
{{- range $name, $value := .options }}
{{- /* YAML reads an unquoted `off` as false. */}}
{{- if and (hasSuffix "_after" $name) (kindIs "bool" $value) }}{{ $value = "off" }}{{ end }}
{{- if kindIs "slice" $value }}{{ $value = join "," $value }}{{ end }}
- name: CONCLAVE_{{ upper $section }}_{{ upper $name }}
  value: {{ kindIs "float64" $value | ternary (int64 $value) $value | toString | quote }}
{{- end }}
{{- end -}}

{{- define "conclave.tokenVolume" -}}
{{- $key := .Values.clusterToken.existingSecret | empty | ternary "token" .Values.clusterToken.key -}}
- name: token
{{- if .Values.clusterToken.nextSecret }}
  projected:
    defaultMode: 0440
    sources:
      - secret:
          name: {{ include "conclave.tokenSecret" . }}
          items: [{key: {{ $key | quote }}, path: token}]
      - secret:
          name: {{ .Values.clusterToken.nextSecret | quote }}
          items: [{key: {{ .Values.clusterToken.key | quote }}, path: next-token}]
{{- else }}
  secret:
    secretName: {{ include "conclave.tokenSecret" . }}
    defaultMode: 0440
    items:
      - key: {{ $key }}
        path: token
{{- end }}
{{- end -}}

{{- define "conclave.tokenVariables" -}}
- name: CONCLAVE_CLUSTER_TOKEN_FILE
  value: /etc/conclave/token
{{- if .Values.clusterToken.nextSecret }}
- name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
  value: /etc/conclave/next-token
{{- end }}
{{- end -}}

{{- define "conclave.tokenMount" -}}
- name: token
  mountPath: /etc/conclave
  readOnly: true
{{- end -}}
