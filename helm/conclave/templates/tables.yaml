{{- $tables := .Values.tables }}
{{- $stores := include "conclave.stores" (dict "root" . "role" $tables) | fromJson }}
{{- $everywhere := include "conclave.listenAddress" . }}
{{- $tls := include "conclave.tls" . | fromJson }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (printf "%s-tables" (include "conclave.name" .)) "component" "tables") | nindent 2 }}
spec:
  replicas: {{ $tables.count }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      {{- include "conclave.release" . | nindent 6 }}
      app.kubernetes.io/component: tables
  template:
    metadata:
      {{- $onlyCache := dict "cluster-autoscaler.kubernetes.io/safe-to-evict" "true" }}
      {{- include "conclave.podMetadata" (dict "root" . "component" "tables" "role" $tables "annotations" $onlyCache) | nindent 6 }}
    spec:
      {{- include "conclave.pod" . | nindent 6 }}
      {{- with include "conclave.scheduling" $tables | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "conclave.release" . | nindent 14 }}
              app.kubernetes.io/component: tables
      {{- with $tables.initContainers }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: tables
          {{- include "conclave.container" (dict "Values" .Values "Chart" .Chart "tag" $tables.tag "digest" $tables.digest) | nindent 10 }}
          args: [tables]
          env:
            {{- include "conclave.tokenVariables" . | nindent 12 }}
            - name: CONCLAVE_WORKER_HOSTS
              {{- if lt (int (include "conclave.installed" . | fromJson).founders) 3 }}
              valueFrom:
                configMapKeyRef: {name: {{ include "conclave.hosts" . }}, key: contacts}
              {{- else }}
              value: {{ include "conclave.contacts" . | quote }}
              {{- end }}
            - name: CONCLAVE_WORKER_PROBE_LISTEN
              value: "{{ $everywhere }}:7082"
            - name: CONCLAVE_TABLES_CACHE
              value: /var/cache/conclave
            {{- if $tls.nodes.enabled }}
            {{- include "conclave.nodeTlsVariables" $tls.nodes | nindent 12 }}
            {{- end }}
            {{- with .Values.objectStore.url }}
            - name: CONCLAVE_CLUSTER_OBJECT_STORE
              value: {{ . | quote }}
            {{- end }}
            {{- with include "conclave.variables" (dict "section" "tables" "options" .Values.config.tables) | trim }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- with include "conclave.variables" (dict "section" "worker" "options" (pick .Values.config.worker "lease" "log" "log_format")) | trim }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- with $stores.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $stores.envFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - name: worker-probes
              containerPort: 7082
          # Ready once a host has answered.
          readinessProbe:
            grpc:
              port: 7082
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            grpc:
              port: 7082
              service: live
            periodSeconds: 20
            timeoutSeconds: 15
            failureThreshold: 6
          resources:
            {{- toYaml $tables.resources | nindent 12 }}
          volumeMounts:
            {{- include "conclave.tokenMount" . | nindent 12 }}
            - name: cache
              mountPath: /var/cache/conclave
            {{- if $tls.nodes.enabled }}
            {{- include "conclave.tlsMount" "nodes" | nindent 12 }}
            {{- end }}
            {{- with concat $stores.mounts ($tables.extraVolumeMounts | default list) }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with $tables.sidecars }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "conclave.tokenVolume" . | nindent 8 }}
        - name: cache
          emptyDir: {}
        {{- if $tls.nodes.enabled }}
        {{- /* Hosts see a table server as a gateway, so both use one certificate. */}}
        {{- include "conclave.tlsVolume" (dict "name" "nodes" "secret" $tls.nodes.gatewaySecret "caBundle" $tls.nodes.caBundle "keys" (list "tls.crt" "tls.key" "ca.crt")) | nindent 8 }}
        {{- end }}
        {{- with concat $stores.volumes ($tables.extraVolumes | default list) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
