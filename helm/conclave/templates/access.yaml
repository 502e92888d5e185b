{{- if .Values.serviceAccount.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (include "conclave.serviceAccount" .) "annotations" .Values.serviceAccount.annotations) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
{{- if .Values.networkPolicy.enabled }}
{{- $tls := include "conclave.tls" . | fromJson }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (include "conclave.host" .) "component" "host") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "conclave.release" . | nindent 6 }}
      app.kubernetes.io/component: host
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: nodes
      from:
        - podSelector:
            matchLabels:
              {{- include "conclave.release" . | nindent 14 }}
    {{- with .Values.networkPolicy.metricsFrom }}
        {{- if not $tls.nodes.only }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- if $tls.nodes.enabled }}
    - ports:
        - port: host-probes
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (printf "%s-workers" (include "conclave.name" .))) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "conclave.release" . | nindent 6 }}
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [worker, tables]}
  policyTypes: [Ingress]
  {{- /* Their only port serves metrics and probes. No policy holds back the kubelet's probes. */}}
  {{- with .Values.networkPolicy.metricsFrom }}
  ingress:
    - ports:
        - port: worker-probes
      from:
        {{- toYaml . | nindent 8 }}
  {{- end }}
{{- end }}
{{- if .Values.networkPolicy.gateways.enabled }}
{{- $clients := (include "conclave.tls" . | fromJson).clients }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (include "conclave.gateway" .) "component" "gateway") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "conclave.release" . | nindent 6 }}
      app.kubernetes.io/component: gateway
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: clients
      from:
        {{- /* The pod of `helm test` is one of the release's pods. */}}
        - podSelector:
            matchLabels:
              {{- include "conclave.release" . | nindent 14 }}
        {{- with .Values.networkPolicy.gateways.from }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- if .Values.mail.enabled }}
    {{- /* Mail comes from any address. */}}
    - ports:
        - port: smtp
    {{- end }}
    {{- if and .Values.config.gateway.metrics .Values.networkPolicy.metricsFrom }}
    - ports:
        {{- if not $clients.only }}
        - port: clients
        {{- end }}
        {{- if $clients.enabled }}
        - port: gateway-probes
        {{- end }}
      from:
        {{- toYaml .Values.networkPolicy.metricsFrom | nindent 8 }}
    {{- end }}
{{- end }}
{{- if .Values.networkPolicy.egress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (printf "%s-egress" (include "conclave.name" .))) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "conclave.release" . | nindent 6 }}
    {{- /* The pods of hooks and of `helm test` are not selected, so they can connect to any address. */}}
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [host, gateway, worker, tables]}
  policyTypes: [Egress]
  egress:
    {{- include "conclave.dnsEgress" . | nindent 4 }}
    {{- /* Port 7080 is for client commands in a pod, such as those of the installation notes. */}}
    - ports:
        - port: 7100
        - port: 7080
      to:
        - podSelector:
            matchLabels:
              {{- include "conclave.release" . | nindent 14 }}
    {{- with .Values.networkPolicy.egress.extraRules }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
