{{- $mail := .Values.mail }}
{{- if $mail.enabled }}
{{- if not $mail.domains }}
{{- fail "mail.enabled needs mail.domains: list the domains of your mailboxes" }}
{{- end }}
{{- $service := $mail.service }}
{{- $type := $service.type }}
{{- if not (or (eq $type "ClusterIP") $mail.tlsSecret (include "conclave.tls" . | fromJson).clients.enabled) }}
{{- fail "senders outside the cluster would send their tokens in plain text: set mail.tlsSecret" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (printf "%s-mail" (include "conclave.name" .)) "component" "mail" "annotations" $service.annotations) | nindent 2 }}
spec:
  type: {{ $type }}
  {{- with include "conclave.ipFamilies" $service }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- if ne $type "ClusterIP" }}
  {{- /* Keeps the senders' addresses, because a gateway limits the connections of each. */}}
  externalTrafficPolicy: Local
  {{- end }}
  selector:
    {{- include "conclave.release" . | nindent 4 }}
    app.kubernetes.io/component: gateway
  ports:
    - name: smtp
      port: 25
      targetPort: smtp
    - name: submission
      port: 587
      targetPort: smtp
{{- end }}
