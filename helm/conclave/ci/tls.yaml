# Clients speak TLS to an ingress; its certificate is in a secret, as cert-manager makes one.
clusterToken:
  value: a-token-for-tests-only
tls:
  nodes: {source: none}
ingress:
  enabled: true
  className: nginx
  port: grpc
  host: rooms.example.org
  tlsSecret: rooms-certificate
  annotations:
    cert-manager.io/cluster-issuer: letsencrypt
    nginx.ingress.kubernetes.io/backend-protocol: GRPC
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
