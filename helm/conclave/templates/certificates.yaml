{{- include "conclave.checkNodeTls" . }}
{{- include "conclave.checkClientTls" . }}
{{- include "conclave.checkCertificatesCanBeKept" . }}
{{- include "conclave.checkNodeTlsUpgrade" . }}
{{- $tls := include "conclave.tls" . | fromJson }}
{{- $gateway := include "conclave.gateway" . }}

{{- /* The gateways' node certificate has no DNS name, so that a gateway cannot act as a host. */}}
{{- $nodeCertificates := list (dict "secret" $tls.nodes.gatewaySecret "component" "gateway" "commonName" $gateway "dnsNames" list "usages" (list "client auth")) }}
{{- range $ordinal, $secret := $tls.nodes.hostSecrets }}
{{- $pod := printf "%s-%d" (include "conclave.host" $) $ordinal }}
{{- $names := list (printf "%s.%s" $pod (include "conclave.hosts" $)) }}
{{- $nodeCertificates = append $nodeCertificates (dict "secret" $secret "component" "host" "commonName" $pod "dnsNames" $names "usages" (list "server auth" "client auth")) }}
{{- end }}
{{- if eq $tls.nodes.source "certManager" }}
{{- include "conclave.requestedCertificates" (dict "root" . "issuerRef" $tls.nodes.issuerRef "certificates" $nodeCertificates) }}
{{- else if eq $tls.nodes.source "generated" }}
{{- include "conclave.generatedCertificates" (dict "root" . "ca" (printf "%s-node-ca" (include "conclave.name" .)) "days" 3650 "certificates" $nodeCertificates) }}
{{- end }}

{{- $serviceNames := list $gateway (printf "%s.%s" $gateway .Release.Namespace) (printf "%s.%s.svc" $gateway .Release.Namespace) }}
{{- $served := dict "secret" $tls.clients.secret "component" "gateway" "usages" (list "server auth") }}
{{- if eq $tls.clients.source "certManager" }}
{{- $_ := set $served "dnsNames" ($tls.clients.dnsNames | default $serviceNames) }}
{{- include "conclave.requestedCertificates" (dict "root" . "issuerRef" $tls.clients.issuerRef "certificates" (list $served)) }}
{{- else if eq $tls.clients.source "generated" }}
{{- /* The loopback names are for `kubectl port-forward`. Apple's systems refuse a server certificate of over 825 days. */}}
{{- $_ := merge $served (dict "commonName" $gateway "dnsNames" (concat $serviceNames (list "localhost") $tls.clients.dnsNames | uniq) "ips" (list "127.0.0.1")) }}
{{- include "conclave.generatedCertificates" (dict "root" . "ca" (printf "%s-ca" $gateway) "days" 825 "certificates" (list $served)) }}
{{- end }}
