{{- $backup := .Values.backup }}
{{- if $backup.schedule }}
{{- $nodes := (include "conclave.tls" . | fromJson).nodes }}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- /* The name of a CronJob has at most 52 characters. */}}
  {{- include "conclave.metadata" (dict "root" . "name" (printf "%s-backup" (include "conclave.name" . | trunc 45)) "component" "backup") | nindent 2 }}
spec:
  schedule: {{ quote $backup.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          {{- include "conclave.podMetadata" (dict "root" . "component" "backup" "role" dict) | nindent 10 }}
        spec:
          {{- include "conclave.pod" . | nindent 10 }}
          {{- with include "conclave.scheduling" (pick .Values.gateways "nodeSelector" "tolerations") | trim }}
          {{- . | nindent 10 }}
          {{- end }}
          restartPolicy: Never
          # Old backups are deleted only after a new one has been verified.
          initContainers:
            - name: create
              {{- include "conclave.backupContainer" . | nindent 14 }}
              args: [backup, create, --mib-per-second, {{ $backup.mibPerSecond | int | quote }}, --verify, {{ $backup.verifyPercent | int | quote }}]
              env:
                - name: CONCLAVE_GATEWAY_HOSTS
                  value: {{ include "conclave.contacts" . | quote }}
                {{- include "conclave.backupVariables" . | nindent 16 }}
              resources:
                {{- toYaml $backup.resources | nindent 16 }}
          containers:
            - name: prune
              {{- include "conclave.backupContainer" . | nindent 14 }}
              {{- if not $backup.prune }}
              args: [backup, list]
              {{- else }}
              args:
                - backup
                - prune
                - --keep-last={{ $backup.keepLast | int }}
                {{- range $period := list "Daily" "Weekly" "Monthly" }}
                {{- with get $backup (print "keep" $period) | int }}
                - --keep-{{ lower $period }}={{ . }}
                {{- end }}
                {{- end }}
              {{- end }}
              env:
                {{- include "conclave.backupVariables" . | nindent 16 }}
              resources:
                {{- toYaml $backup.resources | nindent 16 }}
          volumes:
            {{- include "conclave.tokenVolume" . | nindent 12 }}
            {{- if $nodes.enabled }}
            {{- include "conclave.tlsVolume" (dict "name" "nodes" "secret" $nodes.gatewaySecret "caBundle" $nodes.caBundle "keys" (list "tls.crt" "tls.key" "ca.crt")) | nindent 12 }}
            {{- end }}
            {{- with include "conclave.backupVolumes" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
{{- end }}
