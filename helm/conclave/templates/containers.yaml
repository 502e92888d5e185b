{{- $containers := include "conclave.containers" . | fromJson }}
{{- if $containers.enabled }}
{{- if eq $containers.namespace .Release.Namespace }}
{{- fail "containers.existingNamespace must not be the namespace of the release: tenants' pods need one of their own" }}
{{- end }}
{{- if not .Values.networkPolicy.enabled }}
{{- fail "containers.enabled needs networkPolicy.enabled, which keeps tenants' pods away from the hosts" }}
{{- end }}
{{- $name := printf "%s-containers" (include "conclave.name" .) }}
{{- $metadata := include "conclave.metadata" (dict "root" . "name" $name "component" "containers") }}
{{- $backends := dict "matchLabels" (include "conclave.release" . | fromYaml) "matchExpressions" (list (dict "key" "app.kubernetes.io/component" "operator" "In" "values" (list "gateway" "worker"))) }}
{{- if not $containers.existingNamespace }}
---
apiVersion: v1
kind: Namespace
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" $containers.namespace "component" "containers" "labels" (dict "pod-security.kubernetes.io/enforce" "restricted")) | nindent 2 }}
{{- end }}
{{- if ne $containers.account (include "conclave.serviceAccount" .) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- $metadata | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- $metadata | nindent 2 }}
  namespace: {{ $containers.namespace }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [create, get, list, watch, patch, delete]}
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods/log], verbs: [get]}
  - {apiGroups: [""], resources: [pods/exec], verbs: [create, get]}
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - {apiGroups: [""], resources: [services], verbs: [create, patch, delete]}
  - {apiGroups: [""], resources: [serviceaccounts], resourceNames: [default], verbs: [get]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [create, patch, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- $metadata | nindent 2 }}
  namespace: {{ $containers.namespace }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $containers.account }}, namespace: {{ .Release.Namespace }}}
{{- with .Values.image.pullSecrets }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- $metadata | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: {{ toJson . }}, verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $containers.account }}, namespace: {{ $.Release.Namespace }}}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- $metadata | nindent 2 }}
  namespace: {{ $containers.namespace }}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ .Release.Namespace }}}}
          podSelector:
            {{- toYaml $backends | nindent 12 }}
  egress:
    {{- include "conclave.dnsEgress" . | nindent 4 }}
    - ports:
        - port: 7080
        - port: 2525
      to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ .Release.Namespace }}}}
          podSelector:
            matchLabels:
              {{- include "conclave.release" . | nindent 14 }}
              app.kubernetes.io/component: gateway
    {{- with $containers.egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- with $containers.privateIpv6Ranges }}
    {{- include "conclave.ipv6Internet" . | nindent 4 }}
    {{- end }}
{{- /* Policies add up, so these two widen the optional ones of access.yaml. */}}
{{- if .Values.networkPolicy.gateways.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (printf "%s-in" $name) "component" "containers") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "conclave.release" . | nindent 6 }}
      app.kubernetes.io/component: gateway
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: clients
      from:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ $containers.namespace }}}}
{{- end }}
{{- if .Values.networkPolicy.egress.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (printf "%s-out" $name) "component" "containers") | nindent 2 }}
spec:
  podSelector:
    {{- toYaml $backends | nindent 4 }}
  policyTypes: [Egress]
  egress:
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ $containers.namespace }}}}
{{- end }}
{{- end }}
