{{- $workers := .Values.workers }}
{{- $stores := include "conclave.stores" (dict "root" . "role" $workers) | fromJson }}
{{- $everywhere := include "conclave.listenAddress" . }}
{{- $tls := include "conclave.tls" . | fromJson }}
{{- $containers := include "conclave.containers" . | fromJson }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (printf "%s-worker" (include "conclave.name" .)) "component" "worker") | nindent 2 }}
spec:
  replicas: {{ $workers.count }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      {{- include "conclave.release" . | nindent 6 }}
      app.kubernetes.io/component: worker
  template:
    metadata:
      {{- include "conclave.podMetadata" (dict "root" . "component" "worker" "role" $workers) | nindent 6 }}
    spec:
      {{- include "conclave.podWithBackend" . | nindent 6 }}
      {{- with include "conclave.scheduling" $workers | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "conclave.release" . | nindent 14 }}
              app.kubernetes.io/component: worker
      {{- with $workers.initContainers }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: worker
          {{- include "conclave.container" (dict "Values" .Values "Chart" .Chart "tag" $workers.tag "digest" $workers.digest) | nindent 10 }}
          args: [worker]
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
            {{- if $tls.nodes.enabled }}
            {{- include "conclave.nodeTlsVariables" $tls.nodes | nindent 12 }}
            {{- end }}
            {{- with .Values.objectStore.url }}
            - name: CONCLAVE_CLUSTER_OBJECT_STORE
              value: {{ . | quote }}
            {{- end }}
            {{- with include "conclave.variables" (dict "section" "gateway" "options" (pick .Values.config.gateway "outgoing_allow")) | trim }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- with include "conclave.variables" (dict "section" "worker" "options" .Values.config.worker) | trim }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- with include "conclave.containerVariables" . }}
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
            {{- toYaml $workers.resources | nindent 12 }}
          volumeMounts:
            {{- include "conclave.tokenMount" . | nindent 12 }}
            {{- if $containers.ca }}
            {{- include "conclave.tlsMount" "clients" | nindent 12 }}
            {{- end }}
            {{- if $tls.nodes.enabled }}
            {{- include "conclave.tlsMount" "nodes" | nindent 12 }}
            {{- end }}
            {{- with concat $stores.mounts ($workers.extraVolumeMounts | default list) }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with $workers.sidecars }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "conclave.tokenVolume" . | nindent 8 }}
        {{- if $containers.ca }}
        {{- include "conclave.tlsVolume" (dict "name" "clients" "secret" $tls.clients.secret "keys" (list "ca.crt")) | nindent 8 }}
        {{- end }}
        {{- if $tls.nodes.enabled }}
        {{- /* Hosts see a worker as a gateway, so both use one certificate. */}}
        {{- include "conclave.tlsVolume" (dict "name" "nodes" "secret" $tls.nodes.gatewaySecret "caBundle" $tls.nodes.caBundle "keys" (list "tls.crt" "tls.key" "ca.crt")) | nindent 8 }}
        {{- end }}
        {{- with concat $stores.volumes ($workers.extraVolumes | default list) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
