# Rooms run containers, with every value that affects them.
containers: {enabled: true}
clusterToken: {existingSecret: rooms-token}
config:
  containers:
    images: ["meshagent/cli:default=registry.example/meshagent:1"]
    memory_mib: 512
    cpu_millis: 500
mail: {enabled: true, domains: [rooms.example.org]}
tls:
  clients: {source: secrets, secret: rooms-certificate}
networkPolicy:
  gateways: {enabled: true}
  egress: {enabled: true}
