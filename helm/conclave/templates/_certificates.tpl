{{/* Returns a Certificate of cert-manager for each of `certificates`. Also takes `root` and `issuerRef`. */}}
{{- define "conclave.requestedCertificates" -}}
{{- range .certificates }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "conclave.metadata" (dict "root" $.root "name" .secret "component" .component) | nindent 2 }}
spec:
  secretName: {{ .secret }}
  {{- with .commonName }}
  commonName: {{ . }}
  {{- end }}
  {{- with .dnsNames }}
  dnsNames: {{ toJson . }}
  {{- end }}
  usages: {{ prepend .usages "digital signature" | toJson }}
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    {{- toYaml $.issuerRef | nindent 4 }}
{{- end }}
{{- end -}}

{{/*
Returns the Secret of the CA named `ca`, and a Secret for each of `certificates`. Also takes `root` and `days`.
An upgrade keeps the installed CA. It also keeps each installed certificate that has that CA and the wanted names.
Helm cannot choose usages: every certificate gets server and client usage.
*/}}
{{- define "conclave.generatedCertificates" -}}
{{- $namespace := .root.Release.Namespace }}
{{- $ca := dict }}
{{- with (lookup "v1" "Secret" $namespace .ca).data }}
{{- $ca = buildCustomCert (get . "tls.crt") (get . "tls.key") }}
{{- else }}
{{- $ca = genCA .ca 3650 }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "conclave.metadata" (dict "root" .root "name" .ca) | nindent 2 }}
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
{{- range .certificates }}
{{- $names := join "," .dnsNames }}
{{- $installed := lookup "v1" "Secret" $namespace .secret }}
{{- $data := $installed.data | default dict }}
{{- if or (ne (get $data "ca.crt") (b64enc $ca.Cert)) (ne (dig "metadata" "annotations" "conclave/dns-names" "" $installed) $names) }}
{{- $issued := genSignedCert .commonName (.ips | default list) .dnsNames $.days $ca }}
{{- $data = dict "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "conclave.metadata" (dict "root" $.root "name" .secret "component" .component "annotations" (dict "conclave/dns-names" $names)) | nindent 2 }}
type: kubernetes.io/tls
data:
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ get $data "tls.crt" }}
  tls.key: {{ get $data "tls.key" }}
{{- end }}
{{- end -}}
