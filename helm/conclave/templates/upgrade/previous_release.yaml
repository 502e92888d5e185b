{{- /*
Refuses charts, images and values from before 0.4.0, the only other release beside which these nodes run.
Helm renders folders first, in reverse order of their names. So these messages come before the errors of other templates.
*/}}
{{- $old := `v?0\.[123]\.` }}
{{- $step := "first upgrade all pods to 0.4.0, with the chart of 0.4.0" }}
{{- $name := include "conclave.name" . }}
{{- range $role, $kind := dict "host" "StatefulSet" "gateway" "Deployment" "worker" "Deployment" "tables" "Deployment" }}
{{- with lookup "apps/v1" $kind $.Release.Namespace (printf "%s-%s" $name $role) }}
{{- $chart := dig "metadata" "labels" "helm.sh/chart" "" . }}
{{- $image := (first .spec.template.spec.containers).image }}
{{- if or (regexMatch (printf "^%s-%s" $.Chart.Name $old) $chart) (regexMatch (printf ":%s[^/]*$" $old) $image) }}
{{- fail (printf "%s has the chart %s and the image %s, but both must be 0.4.0 or later: %s" .metadata.name $chart $image $step) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* `--reuse-values` hands the defaults of a release's first chart on to every later one. */}}
{{- $remedy := "upgrade with --reset-then-reuse-values instead of --reuse-values, and do not set it to null" }}
{{- range list "global" "tls" "objectStore" "backup" "routes" "mail" "workers" "tables" "containers" "monitoring" }}
{{- if not (hasKey $.Values .) }}{{ fail (printf "%s is missing from the values: %s" . $remedy) }}{{ end }}
{{- end }}
{{- range list "prune" "verifyPercent" }}
{{- if not (hasKey $.Values.backup .) }}{{ fail (printf "backup.%s is missing from the values: %s" . $remedy) }}{{ end }}
{{- end }}

{{- range $section := list "image" "gateways" "workers" "tables" }}
{{- $tag := (get $.Values $section).tag | default "" }}
{{- if regexMatch (print "^" $old) $tag }}
{{- fail (printf "%s.tag is %s, but this chart runs only images of 0.4.0 or later: %s" $section $tag $step) }}
{{- end }}
{{- end }}
