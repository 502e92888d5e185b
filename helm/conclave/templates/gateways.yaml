{{- $gateways := .Values.gateways }}
{{- $service := $gateways.service }}
{{- $url := .Values.backup.url }}
{{- $takesBackups := and (not (empty $url)) (eq (toString $url) (toString .Values.config.gateway.backup_repository)) }}
{{- $stores := include "conclave.stores" (dict "root" . "role" $gateways "backups" $takesBackups) | fromJson }}
{{- $everywhere := include "conclave.listenAddress" . }}
{{- $tls := include "conclave.tls" . | fromJson }}
{{- $probePort := $tls.clients.enabled | ternary 7081 7080 }}
{{- $grpcProtocol := $service.grpcAppProtocol | default ($tls.clients.only | ternary "https" "kubernetes.io/h2c") }}
{{- $httpProtocol := $service.httpAppProtocol }}
{{- if $tls.clients.only }}
{{- $httpProtocol = get (dict "http" "https" "kubernetes.io/ws" "kubernetes.io/wss") $httpProtocol | default $httpProtocol }}
{{- end }}
{{- $tlsVolumes := list }}
{{- if $tls.nodes.enabled }}
{{- $tlsVolumes = append $tlsVolumes (dict "name" "nodes" "secret" $tls.nodes.gatewaySecret "caBundle" $tls.nodes.caBundle "keys" (list "tls.crt" "tls.key" "ca.crt")) }}
{{- end }}
{{- if $tls.clients.enabled }}
{{- /* The gateway does not read ca.crt; client commands in its container do. */}}
{{- $keys := concat (list "tls.crt" "tls.key") (empty $tls.clients.publicCa | ternary (list "ca.crt") list) }}
{{- $tlsVolumes = append $tlsVolumes (dict "name" "clients" "secret" $tls.clients.secret "keys" $keys) }}
{{- end }}
{{- with $tls.clients.clientCaSecret }}
{{- $tlsVolumes = append $tlsVolumes (dict "name" "client-ca" "secret" . "keys" (list "ca.crt")) }}
{{- end }}
{{- $mail := .Values.mail }}
{{- if and $mail.enabled $mail.tlsSecret }}
{{- $tlsVolumes = append $tlsVolumes (dict "name" "smtp" "secret" $mail.tlsSecret "keys" (list "tls.crt" "tls.key")) }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (include "conclave.gateway" .) "component" "gateway" "annotations" $service.annotations) | nindent 2 }}
spec:
  type: {{ $service.type }}
  {{- with include "conclave.ipFamilies" $service }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- with $service.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  selector:
    {{- include "conclave.release" . | nindent 4 }}
    app.kubernetes.io/component: gateway
  ports:
    - name: grpc
      port: {{ $service.grpcPort }}
      targetPort: clients
      {{- with $service.grpcNodePort }}
      nodePort: {{ . }}
      {{- end }}
      appProtocol: {{ $grpcProtocol }}
    - name: http
      port: {{ $service.httpPort }}
      targetPort: clients
      {{- with $service.httpNodePort }}
      nodePort: {{ . }}
      {{- end }}
      appProtocol: {{ $httpProtocol }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (include "conclave.gateway" .) "component" "gateway") | nindent 2 }}
spec:
  {{- if not $gateways.autoscaling.enabled }}
  replicas: {{ $gateways.count }}
  {{- else }}
  {{- /* Those there are stay when autoscaling begins: without a number Kubernetes would go down to one first. */}}
  {{- with lookup "apps/v1" "Deployment" .Release.Namespace (include "conclave.gateway" .) }}
  replicas: {{ .spec.replicas }}
  {{- end }}
  {{- end }}
  minReadySeconds: 5
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      {{- include "conclave.release" . | nindent 6 }}
      app.kubernetes.io/component: gateway
  template:
    metadata:
      {{- include "conclave.podMetadata" (dict "root" . "component" "gateway" "role" $gateways) | nindent 6 }}
    spec:
      {{- include "conclave.podWithBackend" . | nindent 6 }}
      {{- with include "conclave.scheduling" $gateways | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- /* After the wait it sends its clients away, and exits once its calls have ended: those of models within 10 min. */}}
      terminationGracePeriodSeconds: {{ add $gateways.drainSeconds 620 }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "conclave.release" . | nindent 14 }}
              app.kubernetes.io/component: gateway
      {{- with $gateways.initContainers }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: gateway
          {{- include "conclave.container" (dict "Values" .Values "Chart" .Chart "tag" $gateways.tag "digest" $gateways.digest) | nindent 10 }}
          args: [gateway]
          env:
            {{- include "conclave.tokenVariables" . | nindent 12 }}
            - name: CONCLAVE_GATEWAY_HOSTS
              {{- if lt (int (include "conclave.installed" . | fromJson).founders) 3 }}
              valueFrom:
                configMapKeyRef: {name: {{ include "conclave.hosts" . }}, key: contacts}
              {{- else }}
              value: {{ include "conclave.contacts" . | quote }}
              {{- end }}
            - name: CONCLAVE_GATEWAY_LISTEN
              value: "{{ $everywhere }}:7080"
            {{- if or (not $tls.clients.only) (has $tls.nodes.mode (list "none" "accept")) }}
            - name: CONCLAVE_GATEWAY_INSECURE
              value: "true"
            {{- end }}
            {{- if $tls.nodes.enabled }}
            {{- include "conclave.nodeTlsVariables" $tls.nodes | nindent 12 }}
            {{- end }}
            {{- if $tls.clients.enabled }}
            - name: CONCLAVE_GATEWAY_TLS_CERT
              value: /etc/conclave-tls/clients/tls.crt
            - name: CONCLAVE_GATEWAY_TLS_KEY
              value: /etc/conclave-tls/clients/tls.key
            {{- if $tls.clients.clientCaSecret }}
            - name: CONCLAVE_GATEWAY_TLS_CLIENT_CA
              value: /etc/conclave-tls/client-ca/ca.crt
            {{- end }}
            {{- if $tls.clients.acceptPlain }}
            - name: CONCLAVE_GATEWAY_TLS_ACCEPT_PLAIN
              value: "true"
            {{- end }}
            - name: CONCLAVE_GATEWAY_PROBE_LISTEN
              value: "{{ $everywhere }}:7081"
            {{- end }}
            {{- if .Values.routes.domains }}
            - name: CONCLAVE_GATEWAY_ROUTE_DOMAINS
              value: {{ include "conclave.routeDomains" . | quote }}
            {{- end }}
            {{- with .Values.routes.loginUrl }}
            - name: CONCLAVE_GATEWAY_ROUTE_LOGIN_URL
              value: {{ . | quote }}
            {{- end }}
            {{- with $mail.domains }}
            - name: CONCLAVE_GATEWAY_MAIL_DOMAINS
              value: {{ join "," . | quote }}
            {{- end }}
            {{- if $mail.enabled }}
            - name: CONCLAVE_GATEWAY_SMTP_LISTEN
              value: "{{ $everywhere }}:2525"
            {{- if $mail.tlsSecret }}
            - name: CONCLAVE_GATEWAY_SMTP_TLS_CERT
              value: /etc/conclave-tls/smtp/tls.crt
            - name: CONCLAVE_GATEWAY_SMTP_TLS_KEY
              value: /etc/conclave-tls/smtp/tls.key
            {{- end }}
            {{- end }}
            {{- with .Values.objectStore.url }}
            - name: CONCLAVE_CLUSTER_OBJECT_STORE
              value: {{ . | quote }}
            {{- end }}
            {{- with include "conclave.variables" (dict "section" "gateway" "options" .Values.config.gateway) | trim }}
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
            - name: clients
              containerPort: 7080
            {{- if $tls.clients.enabled }}
            - name: gateway-probes
              containerPort: 7081
            {{- end }}
            {{- if $mail.enabled }}
            - name: smtp
              containerPort: 2525
            {{- end }}
          # Ready once a host has answered: a gateway that reaches none gets no clients and replaces nobody, and is not
          # killed for it.
          startupProbe:
            grpc:
              port: {{ $probePort }}
              service: live
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 60
          readinessProbe:
            grpc:
              port: {{ $probePort }}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          livenessProbe:
            grpc:
              port: {{ $probePort }}
              service: live
            periodSeconds: 20
            timeoutSeconds: 15
            failureThreshold: 6
          {{- if $gateways.drainSeconds }}
          lifecycle:
            preStop:
              # Until nobody sends new clients here. What is connected is sent to other gateways after it.
              sleep:
                seconds: {{ $gateways.drainSeconds }}
          {{- end }}
          resources:
            {{- toYaml $gateways.resources | nindent 12 }}
          volumeMounts:
            {{- include "conclave.tokenMount" . | nindent 12 }}
            {{- range $tlsVolumes }}
            {{- include "conclave.tlsMount" .name | nindent 12 }}
            {{- end }}
            {{- with concat $stores.mounts ($gateways.extraVolumeMounts | default list) }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with $gateways.sidecars }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        {{- include "conclave.tokenVolume" . | nindent 8 }}
        {{- range $tlsVolumes }}
        {{- include "conclave.tlsVolume" . | nindent 8 }}
        {{- end }}
        {{- with concat $stores.volumes ($gateways.extraVolumes | default list) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- if $gateways.autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (include "conclave.gateway" .) "component" "gateway") | nindent 2 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: {{ include "conclave.gateway" . }}
  minReplicas: {{ $gateways.autoscaling.min }}
  maxReplicas: {{ $gateways.autoscaling.max }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: {{ $gateways.autoscaling.targetCpu }}
  behavior:
    scaleDown:
      # Each gateway that goes makes its clients connect again.
      stabilizationWindowSeconds: 300
      policies:
        - type: Pods
          value: 1
          periodSeconds: 120
{{- end }}
{{- if $gateways.podDisruptionBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (include "conclave.gateway" .) "component" "gateway") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "conclave.release" . | nindent 6 }}
      app.kubernetes.io/component: gateway
{{- end }}
