# Rooms run containers, with every value that affects them.
containers:
  enabled: true
  nodeSelector: {pool: tenants}
  tolerations: [{key: tenants, operator: Exists}]
  runtimeClassName: gvisor
image: {pullSecrets: [registry]}
routes: {loginUrl: "https://rooms.example.org"}
clusterToken: {existingSecret: rooms-token}
config:
  containers:
    images: ["meshagent/cli:default=registry.example/meshagent:1"]
    allowed_images: ["docker.io/*", "registry.example/*=shop"]
    server_version: 0.31.4
    max_memory_mib: 2048
    max_cpu_millis: 2000
    memory_mib: 512
    cpu_millis: 500
    keep_awake: 2h
mail: {enabled: true, domains: [rooms.example.org]}
tls:
  nodes: {source: none}
  clients: {source: secrets, secret: rooms-certificate}
networkPolicy:
  gateways: {enabled: true}
  egress: {enabled: true}
