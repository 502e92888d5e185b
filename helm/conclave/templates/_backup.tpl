{{/* Returns the variables that `conclave backup` needs for its repository and its cluster. */}}
{{- define "conclave.backupVariables" -}}
{{- $backup := .Values.backup -}}
{{- $nodes := (include "conclave.tls" . | fromJson).nodes -}}
{{- if eq (empty $backup.url) (empty $backup.claimName) -}}
{{- fail "backup: set either backup.url or backup.claimName, as the place of the backups" -}}
{{- end -}}
- name: CONCLAVE_BACKUP_REPOSITORY
  value: {{ $backup.url | default "/backups" | quote }}
{{- if $backup.keySecret }}
- name: CONCLAVE_BACKUP_KEY_FILE
  value: /etc/conclave-backup/key
{{- end }}
{{- include "conclave.tokenVariables" . | nindent 0 }}
{{- with .Values.objectStore.url }}
- name: CONCLAVE_CLUSTER_OBJECT_STORE
  value: {{ . | quote }}
{{- end }}
{{- if $nodes.enabled }}
{{ include "conclave.nodeTlsVariables" $nodes }}
{{- end }}
{{- with (include "conclave.stores" (dict "root" . "backups" true) | fromJson).env }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* Returns the common fields of such a container. They end with `volumeMounts`, to which the caller may add. */}}
{{- define "conclave.backupContainer" -}}
{{- $backup := .Values.backup -}}
{{- $stores := include "conclave.stores" (dict "root" . "backups" true) | fromJson -}}
{{ include "conclave.container" . }}
{{- with $stores.envFrom }}
envFrom:
  {{- toYaml . | nindent 2 }}
{{- end }}
volumeMounts:
  {{- include "conclave.tokenMount" . | nindent 2 }}
  {{- if (include "conclave.tls" . | fromJson).nodes.enabled }}
  {{- include "conclave.tlsMount" "nodes" | nindent 2 }}
  {{- end }}
  {{- if $backup.claimName }}
  - {name: backup-repository, mountPath: /backups}
  {{- end }}
  {{- if $backup.keySecret }}
  - {name: backup-key, mountPath: /etc/conclave-backup, readOnly: true}
  {{- end }}
  {{- with $stores.mounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{- define "conclave.backupVolumes" -}}
{{- with .Values.backup.claimName }}
- name: backup-repository
  persistentVolumeClaim: {claimName: {{ quote . }}}
{{- end }}
{{- with .Values.backup.keySecret }}
- name: backup-key
  secret: {secretName: {{ quote . }}, defaultMode: 0440}
{{- end }}
{{- with (include "conclave.stores" (dict "root" . "backups" true) | fromJson).volumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/*
Returns backup.restore while the installation's restore is unfinished, and otherwise nothing. An upgrade may correct the
settings of an unfinished restore. A ready host shows that it has finished.
*/}}
{{- define "conclave.restore" -}}
{{- if .Values.backup.restore -}}
{{- $record := (lookup "v1" "ConfigMap" .Release.Namespace (include "conclave.hosts" .)).data | default dict -}}
{{- $hosts := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "conclave.host" .) -}}
{{- $isUnfinished := and $record.restoring (not (dig "status" "readyReplicas" 0 $hosts)) -}}
{{- $hasVolumes := or $hosts (include "conclave.installed" . | fromJson).claims -}}
{{- if or $isUnfinished (not $hasVolumes) (not (or $record $hosts)) -}}
{{- .Values.backup.restore -}}
{{- else if .Release.IsInstall -}}
{{- fail "backup.restore: the volumes of an earlier installation exist: clear backup.restore to start that cluster again, or restore into another namespace" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Returns the init container that restores into the first host's empty volume, and makes the other hosts wait. */}}
{{- define "conclave.restoreContainer" -}}
- name: restore
  {{- include "conclave.backupContainer" . | nindent 2 }}
    - {name: data, mountPath: /data}
  args: [backup, restore, --if-needed, --backup, {{ quote .Values.backup.restore }}{{ if .Values.backup.acceptLosses }}, --accept-losses{{ end }}]
  env:
    - name: POD_NAME
      valueFrom:
        fieldRef:
          fieldPath: metadata.name
    - name: CONCLAVE_HOST_ADVERTISE
      value: $(POD_NAME).{{ include "conclave.hosts" . }}:7100
    - name: CONCLAVE_HOST_DATA
      value: /data
    - name: CONCLAVE_CLUSTER_INITIAL_HOSTS
      value: {{ include "conclave.contacts" . | quote }}
    {{- include "conclave.backupVariables" . | nindent 4 }}
  resources:
    {{- toYaml .Values.hosts.resources | nindent 4 }}
{{- end -}}
