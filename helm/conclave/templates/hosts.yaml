{{- $hosts := .Values.hosts }}
{{- $tls := include "conclave.tls" . | fromJson }}
{{- $everywhere := include "conclave.listenAddress" . }}
{{- $probePort := $tls.nodes.enabled | ternary "host-probes" "nodes" }}
{{- /* The next upgrade reads this annotation to detect a change of the source. */}}
{{- $annotations := $tls.nodes.enabled | ternary (dict "conclave/node-tls-source" $tls.nodes.source) dict }}
{{- $storage := $hosts.storage }}
{{- $taintsPolicy := include "conclave.nodeTaintsPolicy" . }}
{{- $founders := int (include "conclave.installed" . | fromJson).founders }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "conclave.host" .) }}
{{- $claim := index .spec.volumeClaimTemplates 0 }}
{{- $size := $claim.spec.resources.requests.storage }}
{{- if ne (include "conclave.bytes" $size) (include "conclave.bytes" $hosts.storage.size) }}
{{- fail (printf "hosts.storage.size: the volumes were made with %s, and Kubernetes cannot change that from here: docs/kubernetes.md tells how they grow" $size) }}
{{- end }}
{{- $made := dict "accessMode" (first $claim.spec.accessModes) "labels" $claim.metadata.labels "annotations" $claim.metadata.annotations }}
{{- range $name, $value := $made }}
{{- if ne (toJson ($value | default dict)) (toJson (get $storage $name | default dict)) }}
{{- fail (printf "hosts.storage.%s: the volumes were made with %s, and Kubernetes cannot change that from here: docs/kubernetes.md tells how they change" $name (toJson $value)) }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (include "conclave.hosts" .) "component" "host") | nindent 2 }}
spec:
  clusterIP: None
  # Hosts have to find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "conclave.release" . | nindent 4 }}
    app.kubernetes.io/component: host
  ports:
    - name: nodes
      port: 7100
      targetPort: nodes
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (include "conclave.host" .) "component" "host" "annotations" $annotations) | nindent 2 }}
spec:
  serviceName: {{ include "conclave.hosts" . }}
  replicas: {{ $hosts.count }}
  # One after the other would wait for ever: a cluster is founded when all its hosts are there.
  podManagementPolicy: Parallel
  minReadySeconds: {{ $hosts.minReadySeconds }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: {{ $hosts.upgradeFrom }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      {{- include "conclave.release" . | nindent 6 }}
      app.kubernetes.io/component: host
  template:
    metadata:
      {{- /* Otherwise `kubectl exec` prints a notice about the sidecar. */}}
      {{- $main := $tls.nodes.enabled | ternary (dict "kubectl.kubernetes.io/default-container" "host") dict }}
      {{- include "conclave.podMetadata" (dict "root" . "component" "host" "role" $hosts "annotations" $main) | nindent 6 }}
    spec:
      {{- include "conclave.pod" . | nindent 6 }}
      {{- with include "conclave.scheduling" $hosts | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      terminationGracePeriodSeconds: {{ $hosts.terminationGracePeriodSeconds }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: {{ $hosts.spread.nodes }}
          # With Ignore, a node that is drained or lost still counts, so its host does not go to a node that has one.
          nodeTaintsPolicy: {{ $taintsPolicy }}
          labelSelector:
            matchLabels:
              {{- include "conclave.release" . | nindent 14 }}
              app.kubernetes.io/component: host
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ $hosts.spread.zones }}
          nodeTaintsPolicy: {{ $taintsPolicy }}
          labelSelector:
            matchLabels:
              {{- include "conclave.release" . | nindent 14 }}
              app.kubernetes.io/component: host
      {{- $restore := include "conclave.restore" . }}
      {{- if or $tls.nodes.enabled $restore $hosts.initContainers }}
      initContainers:
        {{- if $tls.nodes.enabled }}
        {{- include "conclave.certificateSidecar" . | nindent 8 }}
        {{- end }}
        {{- if $restore }}
        {{- include "conclave.restoreContainer" . | nindent 8 }}
        {{- end }}
        {{- with $hosts.initContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
      containers:
        - name: host
          {{- include "conclave.container" . | nindent 10 }}
          args: [host]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- include "conclave.tokenVariables" . | nindent 12 }}
            - name: CONCLAVE_CLUSTER_INITIAL_HOSTS
              value: {{ include "conclave.hostAddresses" (dict "root" . "count" $founders) | quote }}
            {{- if lt $founders 3 }}
            # A founder with an empty volume must find the hosts that joined later, or it would found a second cluster.
            - name: CONCLAVE_HOST_JOIN
              valueFrom:
                configMapKeyRef: {name: {{ include "conclave.hosts" . }}, key: join, optional: true}
            {{- end }}
            - name: CONCLAVE_HOST_ADVERTISE
              value: $(POD_NAME).{{ include "conclave.hosts" . }}:7100
            - name: CONCLAVE_HOST_LISTEN
              value: "{{ $everywhere }}:7100"
            {{- if not $tls.nodes.only }}
            - name: CONCLAVE_HOST_INSECURE
              value: "true"
            {{- end }}
            {{- if $tls.nodes.enabled }}
            {{- include "conclave.nodeTlsVariables" $tls.nodes | nindent 12 }}
            - name: CONCLAVE_HOST_PROBE_LISTEN
              value: "{{ $everywhere }}:7101"
            # For operator commands in this container: the certificate is not valid for their default, 127.0.0.1.
            - name: CONCLAVE_GATEWAY_HOSTS
              value: $(POD_NAME).{{ include "conclave.hosts" . }}:7100
            {{- end }}
            - name: CONCLAVE_HOST_DATA
              value: /data
            {{- with $hosts.zoneLabel }}
            - name: CONCLAVE_HOST_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['{{ . }}']
            {{- end }}
            {{- with include "conclave.variables" (dict "section" "cluster" "options" .Values.config.cluster) | trim }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- with include "conclave.variables" (dict "section" "host" "options" .Values.config.host) | trim }}
            {{- . | nindent 12 }}
            {{- end }}
            {{- with $hosts.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $hosts.extraEnvFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - name: nodes
              containerPort: 7100
            {{- if $tls.nodes.enabled }}
            - name: host-probes
              containerPort: 7101
            {{- end }}
          # Startup and liveness ask for no majority: a host that waits for others must not be killed for it. Readiness tells
          # the disruption budget and upgrades whether another host may stop: only once this one has caught up.
          # A disk that hangs fails readiness only: the host exits by itself if the others can go on without it.
          startupProbe:
            httpGet:
              path: /metrics
              port: {{ $probePort }}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: {{ max 1 (div $hosts.startWithinSeconds 5) }}
          readinessProbe:
            httpGet:
              path: /ready
              port: {{ $probePort }}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          livenessProbe:
            httpGet:
              path: /metrics
              port: {{ $probePort }}
            periodSeconds: 20
            timeoutSeconds: 15
            failureThreshold: 6
          resources:
            {{- toYaml $hosts.resources | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            {{- include "conclave.tokenMount" . | nindent 12 }}
            {{- if $tls.nodes.enabled }}
            {{- include "conclave.tlsMount" "nodes" | nindent 12 }}
            {{- end }}
            {{- with $hosts.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with $hosts.sidecars }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "conclave.tokenVolume" . | nindent 8 }}
        {{- if $tls.nodes.enabled }}
        {{- include "conclave.hostTlsVolumes" . | nindent 8 }}
        {{- end }}
        {{- with and $restore (include "conclave.backupVolumes" . | trim) }}
        {{- . | nindent 8 }}
        {{- end }}
        {{- with $hosts.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- with $storage.labels }}
        labels:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with $storage.annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: [{{ $storage.accessMode }}]
        {{- with $storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $storage.size }}
{{- if $hosts.podDisruptionBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (include "conclave.host" .) "component" "host") | nindent 2 }}
spec:
  # A shard has three replicas, however many hosts there are.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "conclave.release" . | nindent 6 }}
      app.kubernetes.io/component: host
{{- end }}
