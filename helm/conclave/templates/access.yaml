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
{{- end }}
