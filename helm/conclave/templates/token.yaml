{{- if not .Values.clusterToken.existingSecret }}
{{- $name := include "conclave.tokenSecret" . }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $keptToken := dig "data" "token" "" ($kept | default dict) }}
{{- $given := .Values.clusterToken.value | b64enc }}
{{- if and $keptToken $given (ne $keptToken $given) }}
{{- fail (printf "clusterToken.value: the cluster was founded with another token, which secret %s holds, so leave the value empty; clusterToken.nextSecret changes the token" $name) }}
{{- end }}
{{- if and .Release.IsUpgrade (not $keptToken) (not $given) }}
{{- fail (printf "clusterToken: secret %s was not found, and the hosts refuse any other token than the one in it: bring it back, or give clusterToken.value. A dry run on the client cannot see it: use --dry-run=server" $name) }}
{{- end }}
{{- /* The volumes stay when the release goes, and are worth nothing without the token. */}}
{{- $keep := dict "helm.sh/resource-policy" "keep" }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" $name "annotations" $keep) | nindent 2 }}
type: Opaque
{{- /* A tool that only renders the manifests generates a new token each time. Kubernetes must refuse that change. */}}
{{- /* A mutable Secret stays mutable, because Kubernetes would refuse the rollback to a revision that has it so. */}}
{{- if or (not $kept) $kept.immutable }}
immutable: true
{{- end }}
data:
  token: {{ coalesce $keptToken $given (randAlphaNum 48 | b64enc) }}
{{- end }}
