{{/*
Returns, as JSON, the `env`, `envFrom`, `mounts` and `volumes` with which a container reaches its object stores. Takes
`root`, the `role` whose own variables win, and `backups` if the container also uses backup.url.
*/}}
{{- define "conclave.stores" -}}
{{- $root := .root -}}
{{- $role := .role | default dict -}}
{{- $files := $root.Values.objectStore -}}
{{- $backup := .backups | default false | ternary $root.Values.backup dict -}}
{{- $stores := list (dict "name" "files" "prefix" "" "values" $files) -}}
{{- if or $backup.secretName $backup.region $backup.caBundle $backup.extraEnv -}}
{{- /* One BACKUP_AWS_* variable hides the AWS_* variables from the repository, so it gets its own copy of them. */ -}}
{{- $own := deepCopy ($backup.secretName | empty | ternary $files (pick $files "caBundle")) -}}
{{- range $field := list "secretName" "region" "caBundle" -}}
{{- with get $backup $field }}{{ $_ := set $own $field . }}{{ end -}}
{{- end -}}
{{- $_ := set $own "extraEnv" (concat ($own.extraEnv | default list) ($backup.extraEnv | default list)) -}}
{{- $differs := or $backup.region $backup.caBundle -}}
{{- range $backup.extraEnv }}{{ $differs = or $differs (hasPrefix "AWS_" .name) }}{{ end -}}
{{- if or $backup.secretName (and $files.url $differs) -}}
{{- $stores = append $stores (dict "name" "backups" "prefix" "BACKUP_" "values" $own) -}}
{{- else -}}
{{- /* Without the prefix, the repository can use the variables that EKS adds for a role. */ -}}
{{- $stores = list (dict "name" "backups" "prefix" "" "values" $own) -}}
{{- end -}}
{{- end -}}

{{- $variables := list -}}
{{- $sources := list -}}
{{- $mounts := list -}}
{{- $volumes := list -}}
{{- range $store := $stores -}}
{{- with .values.secretName -}}
{{- $source := dict "secretRef" (dict "name" .) -}}
{{- with $store.prefix }}{{ $_ := set $source "prefix" . }}{{ end -}}
{{- $sources = append $sources $source -}}
{{- end -}}
{{- if .values.region -}}
{{- $variables = append $variables (dict "name" (print .prefix "AWS_REGION") "value" .values.region) -}}
{{- else if and .values.secretName (not .prefix) -}}
{{- /*
Unless `env` names a region variable, EKS adds both with the cluster's region, and they win over `envFrom`. A Secret without
a region relies on that, so the Secret must be known to have one.
*/ -}}
{{- $keys := (lookup "v1" "Secret" $root.Release.Namespace .values.secretName).data | default dict -}}
{{- if or $keys.AWS_REGION $keys.AWS_DEFAULT_REGION -}}
{{- $reference := dict "name" .values.secretName "key" "AWS_DEFAULT_REGION" "optional" true -}}
{{- $variables = append $variables (dict "name" "AWS_DEFAULT_REGION" "valueFrom" (dict "secretKeyRef" $reference)) -}}
{{- end -}}
{{- end -}}
{{- with .values.caBundle -}}
{{- $name := printf "%s-store" $store.name -}}
{{- $bundle := include "conclave.caBundleSource" (dict "bundle" . "paths" (list "ca.crt")) | fromYamlArray -}}
{{- $volumes = append $volumes (dict "name" (print "tls-" $name) "projected" (dict "sources" $bundle)) -}}
{{- $mounts = concat $mounts (include "conclave.tlsMount" $name | fromYamlArray) -}}
{{- $variables = append $variables (dict "name" (print $store.prefix "AWS_CA_BUNDLE") "value" (printf "/etc/conclave-tls/%s/ca.crt" $name)) -}}
{{- end -}}
{{- range .values.extraEnv -}}
{{- $variables = append $variables (set (deepCopy .) "name" (print (hasPrefix "AWS_" .name | ternary $store.prefix "") .name)) -}}
{{- end -}}
{{- end -}}

{{- /* Server-side apply refuses a name that occurs twice, so only its last entry stays. */ -}}
{{- $taken := dict -}}
{{- range $role.extraEnv }}{{ $_ := set $taken .name true }}{{ end -}}
{{- $env := $role.extraEnv | default list -}}
{{- range reverse $variables -}}
{{- if not (hasKey $taken .name) }}{{ $env = prepend $env . }}{{ end -}}
{{- $_ := set $taken .name true -}}
{{- end -}}
{{- toJson (dict "env" $env "envFrom" (concat $sources ($role.extraEnvFrom | default list)) "mounts" $mounts "volumes" $volumes) -}}
{{- end -}}
