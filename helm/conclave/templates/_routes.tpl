{{/*
Returns routes.domains for the gateways, and excludes each of the gateways' own names that a wildcard there covers.
Otherwise a project could take that name, and would receive the credentials of its clients.
*/}}
{{- define "conclave.routeDomains" -}}
{{- $values := .Values -}}
{{- $listed := dict -}}
{{- range $values.routes.domains -}}
{{- $_ := set $listed (splitList "=" . | first | lower | trimSuffix ".") true -}}
{{- end -}}

{{- $service := printf "%s.%s" (include "conclave.gateway" .) .Release.Namespace -}}
{{- $own := list $values.ingress.host $service (print $service ".svc") (print $service ".svc.cluster.local") -}}
{{- range list $values.routes.loginUrl $values.tls.clients.address (dig "containers" "gateway_url" "" $values.config) | compact -}}
{{- $own = append $own (urlParse .).hostname -}}
{{- end -}}
{{- /* These names may also bring visitors to routes. Such a name is a route's if routes.domains has it in full. */ -}}
{{- $shared := concat $values.ingress.extraHosts $values.httpRoute.hostnames $values.tls.clients.dnsNames -}}

{{- $entries := $values.routes.domains -}}
{{- range $given := concat $own $shared | compact -}}
{{- $name := lower $given | trimSuffix "." -}}
{{- if not (regexMatch `^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.` $name) -}}
{{- else if hasKey $listed $name -}}
{{- if has $given $own -}}
{{- fail (printf "routes.domains has %s, by which clients reach the gateways: remove it there, and give the route another name" $name) -}}
{{- end -}}
{{- else if and (hasKey $listed (regexReplaceAll `^[^.]+` $name "*")) (not (hasKey $listed (print "!" $name))) -}}
{{- $entries = append $entries (print "!" $name) -}}
{{- end -}}
{{- end -}}
{{- uniq $entries | join "," -}}
{{- end -}}
