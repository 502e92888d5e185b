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

{{/* Returns "true" if the installed `secret` has a certificate that is in the last third of its `days`. */}}
{{- define "conclave.isRenewalDue" -}}
{{- $metadata := .secret.metadata | default dict -}}
{{- with dig "annotations" "conclave/issued" $metadata.creationTimestamp $metadata -}}
{{- $due := toDate "2006-01-02T15:04:05Z07:00" . | dateModify (printf "%dh" (mul $.days 16)) -}}
{{- if now.After $due }}true{{ end -}}
{{- end -}}
{{- end -}}

{{/* Returns, as JSON, the annotation with the time of the last renewal of the installed `secret`. Also takes `isIssued`. */}}
{{- define "conclave.renewalAnnotation" -}}
{{- if and .secret .isIssued -}}
{{- toJson (dict "conclave/issued" (dateInZone "2006-01-02T15:04:05Z" now "UTC")) -}}
{{- else -}}
{{- toJson (pick (dig "metadata" "annotations" dict .secret) "conclave/issued") -}}
{{- end -}}
{{- end -}}

{{/*
Returns the Secret of the CA named `ca`, and a Secret for each of `certificates`. Also takes `root` and `days`.
An upgrade keeps each installed certificate that has the installed CA and the wanted names, until its renewal is due.
A renewed CA keeps its name and key, so nodes trust each other while they load their new files.
Helm cannot choose usages: every certificate gets server and client usage.
*/}}
{{- define "conclave.generatedCertificates" -}}
{{- $namespace := .root.Release.Namespace }}
{{- $caDays := 3650 }}
{{- $installedCa := lookup "v1" "Secret" $namespace .ca }}
{{- $isCaIssued := or (not $installedCa.data) (include "conclave.isRenewalDue" (dict "secret" $installedCa "days" $caDays)) }}
{{- $ca := dict }}
{{- if $isCaIssued }}
{{- $ca = genCAWithKey .ca $caDays (dig "data" "tls.key" "" $installedCa | b64dec | default (genPrivateKey "ecdsa")) }}
{{- else }}
{{- $ca = buildCustomCert (get $installedCa.data "tls.crt") (get $installedCa.data "tls.key") }}
{{- end }}
{{- $annotations := include "conclave.renewalAnnotation" (dict "secret" $installedCa "isIssued" $isCaIssued) | fromJson }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "conclave.metadata" (dict "root" .root "name" .ca "annotations" $annotations) | nindent 2 }}
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
{{- range .certificates }}
{{- $names := join "," .dnsNames }}
{{- $installed := lookup "v1" "Secret" $namespace .secret }}
{{- $data := $installed.data | default dict }}
{{- $fits := and (eq (get $data "ca.crt") (b64enc $ca.Cert)) (eq (dig "metadata" "annotations" "conclave/dns-names" "" $installed) $names) }}
{{- $isIssued := or (not $fits) (include "conclave.isRenewalDue" (dict "secret" $installed "days" $.days)) }}
{{- if $isIssued }}
{{- $issued := genSignedCertWithKey .commonName (.ips | default list) .dnsNames $.days $ca (genPrivateKey "ecdsa") }}
{{- $data = dict "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) }}
{{- end }}
{{- $annotations = include "conclave.renewalAnnotation" (dict "secret" $installed "isIssued" $isIssued) | fromJson }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "conclave.metadata" (dict "root" $.root "name" .secret "component" .component "annotations" (set $annotations "conclave/dns-names" $names)) | nindent 2 }}
type: kubernetes.io/tls
data:
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ get $data "tls.crt" }}
  tls.key: {{ get $data "tls.key" }}
{{- end }}
{{- end -}}
