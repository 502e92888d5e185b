# All that can be switched on.
global: {imageRegistry: registry.example}
image:
  repository: conclave
  tag: 0.5.0-rc.1
  digest: sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0
  pullPolicy: Always
  pullSecrets: [registry]
nameOverride: rooms
commonLabels: {example.org/cost: shared}
commonAnnotations: {example.org/owner: platform}
clusterToken:
  value: a-token-for-tests-only
  nextSecret: next-token
tls:
  nodes: {source: certManager, issuerRef: {name: nodes}, hostCertificates: 5}
routes:
  domains: ["*.apps.example.net"]
config:
  cluster:
    shards: 512
    project: demo
    heartbeat_ms: 500
    election_min_ms: 1000
    election_max_ms: 1500
    version_interval_s: 0
    replace_after: 10m
    balance_leaders_after: off
    disk_reserve_mib: 2048
    shard_files_gib: 4
    copy_mib_per_second: 128
    groups_per_host: 2
  host: {compact_after_entries: 10000000, keep_log_entries: 1000000, memory_mib: 1024, log: "info,conclave_raft=debug", log_format: json}
  gateway:
    reflection: true
    page: true
    backup_repository: s3://rooms/backups
    backup_key_file: /etc/conclave-backup/key
    metrics: true
    token_audience: studio
    mesh_claim_ttl: 45m
    log: debug
    log_format: json
    outgoing_allow: [10.20.0.0/16, 10.30.0.1]
    mirror_mib: 128
    memory_mib: 256
    meshagent_tool_timeout: 5m
    mail_per_hour: 500
    mail_relay_connections: 3
    model_drain: 2m
    idle_timeout: 20m
    parc_project: studio
    parc_anyone_creates: true
    parc_anyone_reads: true
    parc_rooms_per_minute: 10
  tables: {program: /usr/local/bin/conclave-tables, time_limit: 10s, memory_mib: 512, max_rooms: 8}
  worker:
    lease: 30s
    run_quiet: 10m
    object_grace: 1h
    webhook_timeout: 30s
    webhook_retries: 1m,1h
    log: debug
    log_format: json
mail: {enabled: true, domains: [mail.example.org, studio.example.org=studio], tlsSecret: mail-tls, service: {type: LoadBalancer, ipFamilyPolicy: PreferDualStack}}
objectStore:
  url: s3://rooms/files
  secretName: object-store
  region: eu-west-1
  caBundle: {configMap: store-ca}
  extraEnv: [{name: AWS_VIRTUAL_HOSTED_STYLE_REQUEST, value: "false"}]
backup:
  schedule: "0 */6 * * *"
  url: s3://rooms/backups
  secretName: backup-store
  region: eu-north-1
  caBundle: {secret: backup-store-ca, key: bundle.pem}
  extraEnv: [{name: NO_PROXY, value: .example.org}]
  keySecret: backup-key
  maxAgeHours: 8
  restore: latest
workers: {count: 3, podLabels: {tier: background}}
hosts:
  count: 5
  founders: 1
  scaling: {timeout: 3h, hooksOnEveryUpgrade: true, refuseKubectlScaleDown: true}
  storage:
    size: 200Gi
    className: fast
    accessMode: ReadWriteOncePod
    labels: {example.org/backup: daily}
    annotations: {example.org/team: rooms}
  zoneLabel: example.org/rack
  spread: {nodes: ScheduleAnyway, zones: DoNotSchedule}
  upgradeFrom: 4
  minReadySeconds: 60
  podAnnotations: {example.org/team: rooms}
  podLabels: {example.org/tier: data}
  nodeSelector: {example.org/disk: nvme}
  tolerations: [{key: example.org/storage, operator: Exists, effect: NoSchedule}]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
          - matchExpressions: [{key: kubernetes.io/arch, operator: In, values: [amd64]}]
  priorityClassName: high
  extraEnv: [{name: RUST_BACKTRACE, value: "1"}]
  extraEnvFrom: [{configMapRef: {name: collector}}]
  extraVolumes: [{name: scripts, configMap: {name: scripts}}]
  extraVolumeMounts: [{name: scripts, mountPath: /scripts, readOnly: true}]
  initContainers:
    - name: permissions
      image: registry.example/permissions:1
      resources: {requests: {memory: 32Mi}}
      securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
gateways:
  tag: 0.5.0
  autoscaling: {enabled: true, min: 3, max: 30, targetCpu: 60}
  service:
    type: LoadBalancer
    ipFamilyPolicy: RequireDualStack
    ipFamilies: [IPv6, IPv4]
    grpcPort: 443
    httpPort: 8080
    httpAppProtocol: kubernetes.io/ws
    grpcNodePort: 30443
    httpNodePort: 30080
    externalTrafficPolicy: Local
    loadBalancerClass: example.org/internal
    loadBalancerSourceRanges: [10.0.0.0/8]
    annotations: {example.org/internal: "true"}
  podAnnotations: {example.org/team: rooms}
  podLabels: {example.org/tier: edge}
  nodeSelector: {example.org/edge: "true"}
  tolerations: [{key: example.org/edge, operator: Exists}]
  priorityClassName: high
  extraEnv: [{name: RUST_BACKTRACE, value: "1"}]
  extraEnvFrom: [{configMapRef: {name: collector}}]
  extraVolumes: [{name: scripts, configMap: {name: scripts}}, {name: backup-key, secret: {secretName: backup-key}}]
  extraVolumeMounts:
    - {name: scripts, mountPath: /scripts, readOnly: true}
    - {name: backup-key, mountPath: /etc/conclave-backup, readOnly: true}
  sidecars:
    - name: collector
      image: registry.example/collector:1
      resources: {requests: {memory: 32Mi}}
      securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
ingress:
  enabled: true
  className: nginx
  port: grpc
  host: rooms.example.org
  extraHosts: [lab.example.org]
  paths: [/conclave.v1.RoomService, /conclave.v1.QueueService]
  tlsSecret: rooms-certificate
  annotations: {nginx.ingress.kubernetes.io/backend-protocol: GRPC}
httpRoute:
  enabled: true
  parentRefs: [{name: public, namespace: edge, sectionName: https}]
  hostnames: [rooms.example.org]
  timeouts: {backendRequest: 0s}
  annotations: {example.org/team: rooms}
networkPolicy:
  metricsFrom:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
  gateways:
    enabled: true
    from:
      - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: edge}}
  egress:
    enabled: true
    dnsTo:
      - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
    extraRules:
      - {to: [{ipBlock: {cidr: 192.0.2.0/24}}], ports: [{port: 443}]}
monitoring:
  podMonitor: {enabled: true, interval: 15s, labels: {release: prometheus}}
  prometheusRule: {enabled: true, labels: {release: prometheus}}
serviceAccount:
  create: true
  annotations: {example.org/team: rooms}
