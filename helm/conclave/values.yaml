# All values of the chart. Unknown keys are rejected (values.schema.json).

global:
  # Registry prefixed to image.repository. As a global value, it is shared with sibling charts.
  imageRegistry: ""

image:
  repository: conclave
  # Defaults to the chart's appVersion.
  tag: ""
  # Image digest, such as sha256:0123…, used instead of the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of image pull secrets, such as [registry].
  pullSecrets: []

# Labels and annotations for every object and pod; volume claims have their own. Changing them restarts the pods one at
# a time.
commonLabels: {}
commonAnnotations: {}

# nameOverride replaces the chart's name in the names of created objects; fullnameOverride replaces the whole name.
# Hosts address each other by name, so neither can change once the cluster exists.
nameOverride: ""
fullnameOverride: ""

# Address on which the pods listen: "[::]" for IPv4 and IPv6, or 0.0.0.0.
listenAddress: "[::]"

# Shared secret with which the nodes authenticate each other, 16 to 1024 bytes.
clusterToken:
  # Name of an existing Secret. Use this if a tool other than helm applies the manifests.
  existingSecret: ""
  # Key of the token in the Secret.
  key: token
  # Secret with the token to which the cluster is changing, under the same key. docs/tls.md has the steps.
  nextSecret: ""
  # The token, for a Secret that the chart creates. If neither value nor existingSecret is set, a random token is
  # generated at installation and kept.
  value: ""

# TLS inside Conclave. docs/kubernetes.md describes the certificates and the move of a running cluster to TLS. Each of
# the two parts has a `source` of certificates:
#   none         plain text
#   certManager  the chart requests the certificates from cert-manager
#   secrets      existing Secrets hold them, under the keys tls.crt, tls.key and ca.crt
#   generated    the chart generates a CA and certificates, which upgrades renew; not for tools that only render the manifests
tls:
  # Mutual TLS on the hosts' port, which hosts, gateways and operator commands connect to.
  nodes:
    # With auto, a new installation gets generated certificates, and an upgrade keeps the source that it finds.
    source: auto
    # accept: hosts serve TLS and plain text, and nodes connect in plain text.
    # prefer: hosts serve both, and nodes connect with TLS.
    # require: TLS only. A running cluster must go through accept and prefer first.
    mode: require
    # Allows an upgrade that skips a mode or changes the source. The cluster is then unavailable while its pods restart.
    allowDowntime: false
    # For certManager: the issuer, such as {name: conclave-nodes, kind: Issuer}. Without caBundle, it must fill in
    # ca.crt. Hosts accept every client certificate of its CA, so use the CA for nothing else.
    issuerRef: {}
    # For certManager and generated: number of hosts that get a certificate, if it is higher than hosts.count. Up to this
    # number, hosts can be added and removed without a restart of the other hosts.
    hostCertificates: 8
    # For secrets: one Secret for each host, in the order of the hosts, and one for all gateways. A change of the list
    # restarts the hosts, so the list may name Secrets for hosts that you will add later.
    hostSecrets: []
    gatewaySecret: ""
    # For certManager and secrets: the CAs that all nodes trust, in place of the ca.crt beside each certificate, such as
    # {configMap: conclave-trust} or {secret: conclave-trust, key: bundle.pem}. The default key is ca.crt. With
    # certManager, you need a bundle to replace the CA or its key without an outage.
    caBundle: {}
  # TLS on the gateways' port, which clients connect to.
  clients:
    source: none
    # Serves plain text on the same port too, until all clients have moved to TLS.
    acceptPlain: false
    # For certManager: the issuer, such as {name: letsencrypt, kind: ClusterIssuer}.
    issuerRef: {}
    # For certManager: the names in the certificate; defaults to the names of the gateways' Service.
    # For generated: names in addition to those of the Service and localhost.
    dnsNames: []
    # For secrets: the Secret with the gateways' certificate.
    secret: ""
    # Set this if a public CA issues the certificate. The Secret then needs no ca.crt.
    publicCa: false
    # Address that `helm test` and the installation notes use, such as https://rooms.example.org. The certificate must
    # be valid for it. Defaults to https://<gateways' Service>.<namespace>:<gateways.service.grpcPort>.
    address: ""
    # Secret with a ca.crt. If set, clients must present a certificate from that CA in addition to their token.
    clientCaSecret: ""
    # Secret with the client certificate for `helm test`; required with clientCaSecret.
    testSecret: ""

# Options of the conclave binary, named as in deploy/conclave.toml, such as `election_max_ms: 1500`. Options that are
# not set keep the binary's default.
config:
  # Cluster-wide options. `shards` and `project` take effect only when the cluster is first created.
  cluster: {}
  # Options for each host.
  host: {}
  # Options for each gateway.
  gateway: {}
  # Options for each worker.
  worker: {}
  # Options for each table server.
  tables: {}

# An S3-compatible store for the content of large files. Without one, the hosts hold all content.
objectStore:
  # s3://BUCKET or s3://BUCKET/PREFIX.
  url: ""
  # Secret whose keys become variables, such as AWS_ENDPOINT, AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  # Like the next three values, it applies to gateways, workers, table servers, backups and the restore.
  secretName: ""
  # Region of the bucket. It wins over the Secret's, and both win over the region that EKS gives to pods.
  region: ""
  # CAs that are trusted for the store besides the public ones, such as {configMap: store-ca} or
  # {secret: store-ca, key: bundle.pem}. The default key is ca.crt. Pods read the bundle when they start.
  caBundle: {}
  # Further variables, such as [{name: HTTPS_PROXY, value: "http://proxy:3128"}].
  extraEnv: []

# Backups of the whole cluster. They need either `url` or `claimName`.
backup:
  # Cron expression in UTC, such as "0 2 * * *". Empty for no backups.
  schedule: ""
  # s3://BUCKET or s3://BUCKET/PREFIX.
  url: ""
  # Secret with the AWS_* variables for `url`, if they differ from those of `objectStore`. With it, only `caBundle` is
  # taken over from there.
  secretName: ""
  # As in `objectStore`, whose values they override for `url`. Gateways get these four values too if
  # config.gateway.backup_repository equals `url`.
  region: ""
  caBundle: {}
  extraEnv: []
  # An existing PersistentVolumeClaim. During a restore, all hosts mount it.
  claimName: ""
  # Secret whose entry `key` encrypts the backups.
  keySecret: ""
  # Number of backups to keep.
  keepLast: 14
  # Also keeps the newest backup of each of this many days, weeks and months.
  keepDaily: 0
  keepWeekly: 0
  keepMonthly: 0
  # Share of each backup that is read before it counts as good. Each day reads another share.
  verifyPercent: 10
  # False for a key that may not delete; then run `conclave backup prune` elsewhere.
  prune: true
  # Rate at which a backup reads the cluster.
  mibPerSecond: 32
  # Age of the last good backup at which ConclaveBackupOld fires.
  maxAgeHours: 26
  # Lets a restore go on without the rooms and files that its backup has lost.
  acceptLosses: false
  # Id of the backup with which a new installation starts, or `latest`. The first upgrade after the restore ends it.
  restore: ""
  resources:
    requests:
      cpu: 50m
      memory: 128Mi
    limits:
      memory: 1Gi

# Domains that lead to rooms; see docs/services.md.
routes:
  # Host names or wildcards that routes may have, each as NAME or NAME=PROJECT; !NAME stays the gateway's own.
  # A wildcard leaves out the names in ingress, httpRoute, tls.clients and loginUrl. List in full those that are routes.
  domains: []
  # The gateways' own URL for browsers. With it, visitors of private routes can sign in at identity providers.
  loginUrl: ""

# Mailboxes. For outgoing mail, set CONCLAVE_GATEWAY_MAIL_RELAY from a Secret, through `gateways.extraEnvFrom`.
mail:
  # Lets the gateways take mail, behind a Service with the ports 25 and 587.
  enabled: false
  # Domains of mailboxes, each as DOMAIN or DOMAIN=PROJECT.
  domains: []
  # Secret with tls.crt and tls.key for STARTTLS. Without one, the certificate of `tls.clients` applies, if any.
  tlsSecret: ""
  service:
    type: ClusterIP
    # As in gateways.service.
    ipFamilyPolicy: ""
    ipFamilies: []
    annotations: {}

# Hosts store the rooms. They run as a StatefulSet with one volume per host.
hosts:
  # Number of hosts, 1 to 100. Three hosts tolerate one host failure and two tolerate none; a single host is for trying
  # Conclave out. Added hosts receive their share of the shards. Before the number falls, a hook drains the hosts that go.
  count: 3
  # Number of hosts at the first installation, at most 64, which never changes. With 0, the chart looks it up in
  # Kubernetes. Tools that only render the manifests, such as Argo CD, cannot: set it before you change `count`.
  founders: 0
  scaling:
    # Maximum time for which a hook waits for hosts to be drained. Helm's own --timeout applies too.
    timeout: 1h
    # Runs the hooks at every upgrade, not only when Helm sees that `count` changes. This is for tools that only render
    # the manifests; set it after the first installation.
    hooksOnEveryUpgrade: false
    # Creates a ValidatingAdmissionPolicy that refuses `kubectl scale` to fewer hosts. The policy is cluster-scoped.
    refuseKubectlScaleDown: false
  storage:
    # Volume size of each host. Growing it later takes a few commands, see docs/kubernetes.md.
    size: 10Gi
    # Defaults to the Kubernetes cluster's default storage class. It cannot change once the Conclave cluster exists.
    className: ""
    # With ReadWriteOncePod, a new pod gets the volume only after the old pod is gone, if the volume driver supports
    # that mode. The access mode cannot change once the cluster exists.
    accessMode: ReadWriteOnce
    # Labels and annotations of the volume claims, by which backup tools select them. They cannot change once the
    # cluster exists.
    labels: {}
    annotations: {}
  # Pod label that names the pod's zone; empty for none. Kubernetes 1.35 and later copy the default label from the node
  # to the pod. A host whose pod lacks the label has no zone. The replicas of a shard are spread over zones.
  zoneLabel: topology.kubernetes.io/zone
  # Scheduler action when hosts cannot be spread evenly over nodes or zones.
  spread:
    nodes: DoNotSchedule
    zones: ScheduleAnyway
    # With Ignore, the host of a drained or lost node waits for a node without a host. Hosts share a node only if every
    # node that nodeSelector allows has one, even a tainted node. With Honor, the host moves to any node, and stays there.
    # With auto, a new installation gets Ignore, and an upgrade keeps the policy that it finds.
    nodeTaintsPolicy: auto
  # Hosts with a lower ordinal keep the old version during an upgrade; 0 upgrades all.
  upgradeFrom: 0
  # Time a host must be ready, with all its replicas caught up, before an upgrade stops the next host. Other hosts find
  # a restarted host at its new address once their DNS cache expires, after 30 s in most clusters.
  minReadySeconds: 60
  # A stopping host first transfers its Raft leaderships, for at most 20 s, and then closes its store.
  terminationGracePeriodSeconds: 120
  # Maximum time for a starting host to open its store and read its log.
  startWithinSeconds: 600
  # Memory is used for a 192 MiB cache (which includes the write buffers), the active rooms and the OS page cache.
  resources:
    requests:
      cpu: 500m
      memory: 1Gi
    limits:
      memory: 2Gi
  podDisruptionBudget: true
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  # Extra containers that run before (initContainers) or beside (sidecars) the chart's container.
  initContainers: []
  sidecars: []

# Clients connect to gateways, which run as a stateless Deployment.
gateways:
  # Tag and digest of the gateways' image; the tag defaults to image.tag. During an upgrade, use them to keep the
  # gateways on the old image until all hosts run the new one.
  tag: ""
  digest: ""
  # Number of gateways; it can be changed at any time. Ignored when autoscaling is enabled.
  count: 2
  autoscaling:
    enabled: false
    min: 2
    max: 10
    # Target CPU utilization, in percent of the requested CPU.
    targetCpu: 70
  service:
    type: ClusterIP
    # By default, the Service has the cluster's first IP family. PreferDualStack adds the other one, also later.
    ipFamilyPolicy: ""
    # The families in order, such as [IPv6, IPv4]. The first cannot change once the Service exists.
    ipFamilies: []
    # Both ports lead to the same listener. `grpc` makes proxies use HTTP/2 to the gateway; `http` is for browsers and
    # editors.
    grpcPort: 7080
    httpPort: 80
    # Defaults to `kubernetes.io/h2c`, or to `https` if the gateways serve only TLS.
    grpcAppProtocol: ""
    # Some Gateway API implementations allow WebSockets only if this is `kubernetes.io/ws`. If the gateways serve only
    # TLS, `http` becomes `https` and `kubernetes.io/ws` becomes `kubernetes.io/wss`.
    httpAppProtocol: http
    # For NodePort and LoadBalancer services. With 0 or an empty string, Kubernetes chooses.
    grpcNodePort: 0
    httpNodePort: 0
    externalTrafficPolicy: ""
    # For LoadBalancer services only.
    loadBalancerClass: ""
    loadBalancerSourceRanges: []
    annotations: {}
  # Time for which a gateway still accepts new clients after its pod is asked to stop.
  drainSeconds: 10
  resources:
    requests:
      cpu: 250m
      memory: 128Mi
    limits:
      memory: 1Gi
  podDisruptionBudget: true
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  # Extra containers that run before (initContainers) or beside (sidecars) the chart's container.
  initContainers: []
  sidecars: []

# Workers do background work, such as ending room runs. They store nothing.
workers:
  # Tag and digest of the workers' image; the tag defaults to image.tag.
  tag: ""
  digest: ""
  # Number of workers; it can be changed at any time. With 0, the work waits.
  count: 2
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      memory: 1Gi
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  initContainers: []
  sidecars: []

# Table servers serve the rooms' databases, tables and memories, and store only a cache. They take the same values as
# `workers`.
tables:
  count: 2
  # Each room in use may take up to config.tables.memory_mib, by default 1024.
  resources:
    requests:
      cpu: 50m
      memory: 256Mi
    limits:
      memory: 4Gi

# Lets rooms run services and containers, as pods in a namespace of their own (docs/kubernetes.md). Their
# limits are config.containers.memory_mib and cpu_millis.
containers:
  enabled: false
  # A namespace that you made for these pods alone; it should enforce the Pod Security Standard `restricted`.
  existingNamespace: ""
  # Fields of each of these pods. They can keep tenants off the hosts' nodes, or in a sandbox such as gVisor.
  nodeSelector: {}
  tolerations: []
  affinity: {}
  runtimeClassName: ""
  priorityClassName: ""
  # NetworkPolicy egress rules of these pods, besides DNS and the gateways.
  egress:
    - to:
        - ipBlock:
            cidr: 0.0.0.0/0
            except: [10.0.0.0/8, 100.64.0.0/10, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16]
  # IPv6 ranges of your pods, Services, nodes and private networks, such as ["2001:db8:12::/48"]. With at least one, these
  # pods reach the rest of the IPv6 internet, and public IPv4 addresses through NAT64. There is no default, because
  # private networks often have global IPv6 addresses.
  privateIpv6Ranges: []

# An Ingress in front of the gateways. With tls.clients, its controller needs annotations to connect to them with TLS.
ingress:
  enabled: false
  className: ""
  # Use `http` for browsers and editors, `grpc` for other clients. An Ingress uses only one protocol to its backend.
  port: http
  host: ""
  # Additional host names that use the same certificate.
  extraHosts: []
  # Path prefixes that the Ingress forwards.
  paths: [/]
  # Name of the Secret that holds the TLS certificate.
  tlsSecret: ""
  # Annotations for your ingress controller. Streams last for hours, so turn off its limits on the time and the size of
  # a request; docs/kubernetes.md shows that for Traefik. Traefik reads these from gateways.service.annotations:
  #   traefik.ingress.kubernetes.io/service.serversscheme: h2c      # only with `port: grpc`; WebSockets then fail
  #   traefik.ingress.kubernetes.io/service.serversscheme: https    # with tls.clients, for all kinds of clients
  #   traefik.ingress.kubernetes.io/service.serverstransport: NAMESPACE-NAME@kubernetescrd
  # The last names your ServersTransport, with the CA of the gateways' certificate and its name as serverName.
  annotations: {}

# Route for the Gateway API: sends gRPC requests to the gRPC port and all other requests to the HTTP port.
httpRoute:
  enabled: false
  # Parent references in the Gateway API's format, such as [{name: public, namespace: edge}].
  parentRefs: []
  hostnames: []
  # 0s disables the timeout. Streams last for hours, and Envoy would close them after 15 s. Set `timeouts` to null for
  # Gateway API versions before 1.2, which have no timeouts.
  timeouts:
    request: 0s
  annotations: {}

# Three kinds of network policy, each with its own `enabled`.
networkPolicy:
  # Allows only pods of this release to reach the hosts, and no pod to reach workers and table servers.
  enabled: true
  # NetworkPolicy peers that may scrape /metrics: of those pods, and of the gateways if config.gateway.metrics is true.
  # These peers also reach the main port of a host or gateway, unless that port serves only TLS.
  metricsFrom: []
  # Allows only pods of this release and the peers in `from` to reach the gateways.
  gateways:
    enabled: false
    # NetworkPolicy peers, such as the namespaces of your clients and of your ingress controller.
    from: []
  # Allows hosts and gateways to connect only to DNS, to each other, and to the destinations in `extraRules`.
  egress:
    enabled: false
    # NetworkPolicy peers that serve DNS. If the list is empty, port 53 of every address is allowed, and port 5353 of
    # OpenShift's DNS pods.
    dnsTo: []
    # NetworkPolicy egress rules, such as for an OpenID Connect provider or an OTLP collector.
    extraRules: []

# Resources for the Prometheus Operator and Grafana. Prometheus can reach hosts only if networkPolicy.metricsFrom allows
# it.
monitoring:
  # Makes Prometheus scrape the hosts, and also the gateways if config.gateway.metrics is true.
  podMonitor:
    enabled: false
    interval: 30s
    # Labels by which your Prometheus selects its monitors, such as `release: prometheus`.
    labels: {}
  # Alerting rules on the metrics that the podMonitor scrapes. docs/alerts.md explains each alert.
  prometheusRule:
    enabled: false
    labels: {}
  # Three dashboards as config maps, which the sidecar of Grafana's chart finds by their label.
  dashboards:
    enabled: false
    labels:
      grafana_dashboard: "1"
    annotations: {}

serviceAccount:
  # Without a service account of their own, pods use the namespace's default account. No pod mounts a token, except
  # gateways and workers with containers.enabled. These then never use the default account.
  create: false
  name: ""
  annotations: {}

# OpenShift assigns user and group ids itself: on OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
