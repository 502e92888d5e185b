{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $tls := include "conclave.tls" . | fromJson }}
{{- $tlsVolumes := list }}
{{- if $tls.nodes.enabled }}
{{- $tlsVolumes = append $tlsVolumes (dict "name" "nodes" "secret" $tls.nodes.gatewaySecret "caBundle" $tls.nodes.caBundle "keys" (list "tls.crt" "tls.key" "ca.crt")) }}
{{- end }}
{{- $privateCa := and $tls.clients.enabled (not $tls.clients.publicCa) }}
{{- if $privateCa }}
{{- $tlsVolumes = append $tlsVolumes (dict "name" "clients" "secret" $tls.clients.secret "keys" (list "ca.crt")) }}
{{- end }}
{{- with $tls.clients.testSecret }}
{{- $tlsVolumes = append $tlsVolumes (dict "name" "test" "secret" . "keys" (list "tls.crt" "tls.key")) }}
{{- end }}
apiVersion: v1
kind: Pod
metadata:
  {{- include "conclave.metadata" (dict "root" . "name" (printf "%s-test" (include "conclave.name" .)) "component" "test" "annotations" $hook) | nindent 2 }}
spec:
  {{- include "conclave.pod" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: test
      {{- include "conclave.container" . | nindent 6 }}
      command: [sh, -euc]
      args:
        - |
          CONCLAVE_TOKEN="$(conclave token create --name helm-test --expires 10m {{- include "conclave.project" . }})"
          export CONCLAVE_TOKEN
          room="helm-test-$(date +%s)"
          conclave rooms create "$room"
          conclave room messaging post "$room" --text hello
          conclave room messaging follow "$room" --limit 1 | grep hello
          conclave rooms delete "$room"
      env:
        - name: CONCLAVE_ADDRESS
          {{- if $tls.clients.enabled }}
          value: {{ $tls.clients.url }}
          {{- else }}
          value: http://{{ include "conclave.gateway" . }}:{{ .Values.gateways.service.httpPort }}
          {{- end }}
        - name: CONCLAVE_GATEWAY_HOSTS
          value: {{ include "conclave.contacts" . | quote }}
        {{- include "conclave.tokenVariables" . | nindent 8 }}
        {{- if $tls.nodes.enabled }}
        {{- include "conclave.nodeTlsVariables" $tls.nodes | nindent 8 }}
        {{- end }}
        {{- if $privateCa }}
        - name: CONCLAVE_TLS_CA
          value: /etc/conclave-tls/clients/ca.crt
        {{- end }}
        {{- if $tls.clients.testSecret }}
        - name: CONCLAVE_TLS_CERT
          value: /etc/conclave-tls/test/tls.crt
        - name: CONCLAVE_TLS_KEY
          value: /etc/conclave-tls/test/tls.key
        {{- end }}
      resources:
        requests:
          cpu: 50m
          memory: 64Mi
        limits:
          memory: 128Mi
      volumeMounts:
        {{- include "conclave.tokenMount" . | nindent 8 }}
        {{- range $tlsVolumes }}
        {{- include "conclave.tlsMount" .name | nindent 8 }}
        {{- end }}
  volumes:
    {{- include "conclave.tokenVolume" . | nindent 4 }}
    {{- range $tlsVolumes }}
    {{- include "conclave.tlsVolume" . | nindent 4 }}
    {{- end }}
