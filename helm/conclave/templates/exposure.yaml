{{- $gateway := include "conclave.gateway" . }}
{{- with .Values.ingress }}
{{- if .enabled }}
{{- $hosts := prepend (.extraHosts | default list) .host }}
{{- $port := .port }}
{{- $paths := .paths }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "conclave.metadata" (dict "root" $ "name" $gateway "component" "gateway" "annotations" .annotations) | nindent 2 }}
spec:
  {{- with .className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with .tlsSecret }}
  tls:
    - secretName: {{ . }}
      hosts: {{ toJson $hosts }}
  {{- end }}
  rules:
    {{- range $hosts }}
    - host: {{ . | quote }}
      http:
        paths:
          {{- range $paths }}
          - path: {{ . }}
            pathType: Prefix
            backend:
              service:
                name: {{ $gateway }}
                port:
                  name: {{ $port }}
          {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- with .Values.httpRoute }}
{{- if .enabled }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  {{- include "conclave.metadata" (dict "root" $ "name" $gateway "component" "gateway" "annotations" .annotations) | nindent 2 }}
spec:
  parentRefs:
    {{- toYaml .parentRefs | nindent 4 }}
  {{- with .hostnames }}
  hostnames:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    - matches:
        - headers:
            - name: content-type
              value: application/grpc
        - headers:
            - name: content-type
              value: application/grpc+proto
      backendRefs:
        - name: {{ $gateway }}
          port: {{ $.Values.gateways.service.grpcPort }}
      {{- with .timeouts }}
      timeouts:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - backendRefs:
        - name: {{ $gateway }}
          port: {{ $.Values.gateways.service.httpPort }}
      {{- with .timeouts }}
      timeouts:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
