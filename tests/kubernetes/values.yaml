# The trial's own values. Those for Traefik and for metrics come from docs/kubernetes.md.
image: {repository: localhost/conclave}
config:
  # The rate lets a move of 100 MiB last for minutes. Leaders stay, so that a fault of a leader keeps its effect.
  cluster: {shards: 8, replace_after: 20s, copy_mib_per_second: 1, balance_leaders_after: "off"}
  worker: {run_quiet: 2s}
mail: {domains: [rooms.test]}
hosts:
  minReadySeconds: 2
  storage: {size: 4Gi, className: disks}
  resources: {requests: {cpu: 50m, memory: 128Mi}}
gateways:
  drainSeconds: 1
  # That Service has no pod.
  extraEnv: [{name: CONCLAVE_GATEWAY_MAIL_RELAY, value: "smtp://relay.rooms.svc.cluster.local"}]
  resources: {requests: {cpu: 50m}}
workers: {count: 1}
tables: {count: 1}
networkPolicy:
  egress: {enabled: true}
monitoring:
  podMonitor: {interval: 2s}
