{{/* Returns the address on which the pods listen. */}}
{{- define "conclave.listenAddress" -}}{{ .Values.listenAddress | default "[::]" }}{{- end -}}

{{/* Returns those fields for IP families that the given `service` values set. */}}
{{- define "conclave.ipFamilies" -}}
{{- $fields := dict -}}
{{- range $field, $value := pick . "ipFamilyPolicy" "ipFamilies" -}}
{{- if $value }}{{ $_ := set $fields $field $value }}{{ end -}}
{{- end -}}
{{- with $fields }}{{ toYaml . }}{{ end -}}
{{- end -}}

{{/* Returns the egress rules for DNS. A policy sees the port of the server's pod, which is 5353 on OpenShift. */}}
{{- define "conclave.dnsEgress" -}}
{{- $servers := .Values.networkPolicy.egress.dnsTo -}}
- ports:
    - {port: 53, protocol: UDP}
    - {port: 53, protocol: TCP}
  {{- with $servers }}
  to:
    {{- toYaml . | nindent 4 }}
  {{- end }}
- ports:
    - {port: 5353, protocol: UDP}
    - {port: 5353, protocol: TCP}
  to:
    {{- with $servers }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}
    {{- end }}
{{- end -}}

{{/* Returns the egress rule for the IPv6 internet without the given ranges. */}}
{{- define "conclave.ipv6Internet" -}}
{{- /* Teredo and 6to4 can lead to private IPv4 addresses. */ -}}
{{- $except := list "2001::/32" "2002::/16" -}}
{{- range . -}}
{{- /* Kubernetes refuses an exception outside its block. */ -}}
{{- if regexMatch "^[23][0-9a-fA-F]{3}:" . }}{{ $except = append $except . }}{{ end -}}
{{- end -}}
- to:
    - ipBlock:
        cidr: 2000::/3
        except: {{ toJson $except }}
    {{- /* NAT64, without the IPv4 ranges that containers.egress excludes by default. */}}
    - ipBlock:
        cidr: 64:ff9b::/96
        except: ["64:ff9b::a00:0/104", "64:ff9b::6440:0/106", "64:ff9b::a9fe:0/112", "64:ff9b::ac10:0/108", "64:ff9b::c0a8:0/112"]
{{- end -}}
