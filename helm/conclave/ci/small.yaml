# One host and one gateway, to try things out; the token is in a secret that exists.
fullnameOverride: rooms
clusterToken:
  existingSecret: rooms-token
  key: cluster
tls:
  nodes: {source: none}
hosts:
  count: 1
  podDisruptionBudget: false
  resources: {requests: {memory: 256Mi}, limits: null}
gateways:
  count: 1
  drainSeconds: 0
  podDisruptionBudget: false
tables:
  count: 1
workers:
  count: 1
networkPolicy:
  enabled: false
# As on OpenShift.
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
