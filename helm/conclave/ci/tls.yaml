# Clients speak TLS to an ingress; its certificate is in a secret, as cert-manager makes one.
clusterToken:
  value: a-token-for-tests-only
tls:
  nodes: {source: none}
ingress:
  enabled: true
  className: traefik
  port: grpc
  host: rooms.example.org
  tlsSecret: rooms-certificate
  annotations:
    cert-manager.io/cluster-issuer: letsencrypt
gateways:
  service:
    annotations:
      traefik.ingress.kubernetes.io/service.serversscheme: h2c
