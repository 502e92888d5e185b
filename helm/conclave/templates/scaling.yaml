{{- $count := int .Values.hosts.count }}
{{- $scaling := .Values.hosts.scaling }}
{{- $installed := include "conclave.installed" . | fromJson }}
{{- $founders := int $installed.founders }}
{{- $replicas := int $installed.replicas }}
{{- $recorded := int $installed.recorded | default $replicas }}
{{- /* The volumes outlive the release, and so must the number of hosts that founded their cluster. */}}
{{- $keep := dict "helm.sh/resource-policy" "keep" }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (include "conclave.hosts" .) "component" "host" "annotations" $keep) | nindent 2 }}
data:
  founders: {{ quote $founders }}
  count: {{ quote $count }}
  nodeTlsSource: {{ (include "conclave.tls" . | fromJson).nodes.source }}
  nodeTaintsPolicy: {{ include "conclave.nodeTaintsPolicy" . }}
  {{- with include "conclave.restore" . }}
  restoring: {{ quote . }}
  {{- end }}
  {{- /* Pods read these addresses when they start, so a change of the addresses restarts no pod. */}}
  {{- if lt $founders 3 }}
  contacts: {{ include "conclave.contacts" . | quote }}
  {{- if gt $count $founders }}
  join: {{ include "conclave.contacts" . | quote }}
  {{- end }}
  {{- end }}

{{- /* `kubectl scale` makes the StatefulSet differ from the record. A difference from either one is a change. */}}
{{- $changes := and $replicas (or (ne $replicas $count) (ne $recorded $count)) }}
{{- if $changes }}
{{- include "conclave.checkNodeTlsIsUnchanged" . }}
{{- end }}
{{- if or $changes $scaling.hooksOnEveryUpgrade }}
{{- $job := $changes | empty | ternary (dict "root" .) (dict "root" . "installed" (min $replicas $recorded)) }}
---
{{ include "conclave.scalingJob" (merge (dict "name" "before-upgrade" "hook" "pre-upgrade" "script" "before") $job) }}
{{- if or (not $changes) (gt (max $replicas $recorded) $count) }}
---
{{ include "conclave.scalingJob" (merge (dict "name" "after-upgrade" "hook" "post-upgrade" "script" "after") $job) }}
{{- end }}
{{- end }}

{{- /* A rollback runs the hooks that were rendered with its target revision, so every revision needs them. */}}
---
{{ include "conclave.scalingJob" (dict "root" . "name" "before-rollback" "hook" "pre-rollback" "script" "before") }}
---
{{ include "conclave.scalingJob" (dict "root" . "name" "after-rollback" "hook" "post-rollback" "script" "after") }}

{{- /* This Job is no hook, because `helm install --wait` would wait for the removed hosts before it ran a hook. */}}
{{- if and $recorded (gt (int $installed.claims) $recorded) (gt $count $recorded) }}
---
{{ include "conclave.scalingJob" (dict "root" . "name" "resume-hosts" "script" "resume" "installed" $recorded) }}
{{- end }}

{{- if $scaling.refuseKubectlScaleDown }}
{{- $name := printf "%s.%s" (include "conclave.host" .) .Release.Namespace }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" $name "component" "scaling") | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets/scale]
        resourceNames: [{{ include "conclave.host" . }}]
  validations:
    # Kubernetes omits the field when the number of replicas is 0.
    - expression: "(has(object.spec.replicas) ? object.spec.replicas : 0) >= (has(oldObject.spec.replicas) ? oldObject.spec.replicas : 0)"
      reason: Forbidden
      message: "Conclave hosts must be drained before their pods stop: lower hosts.count with `helm upgrade`, which drains them"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" $name "component" "scaling") | nindent 2 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
