---
# Source: conclave/templates/access.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: conclave-rooms-host
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: rooms
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: host
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: nodes
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: rooms
              app.kubernetes.io/instance: conclave
    - ports:
        - port: host-probes
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
---
# Source: conclave/templates/access.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: conclave-rooms-workers
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: rooms
      app.kubernetes.io/instance: conclave
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [worker, tables]}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: worker-probes
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
---
# Source: conclave/templates/access.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: conclave-rooms-gateway
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: rooms
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: gateway
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: clients
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: rooms
              app.kubernetes.io/instance: conclave
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: edge
    - ports:
        - port: smtp
    - ports:
        - port: clients
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
---
# Source: conclave/templates/access.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: conclave-rooms-egress
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: rooms
      app.kubernetes.io/instance: conclave
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [host, gateway, worker, tables]}
  policyTypes: [Egress]
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
      to:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: kube-system
    - ports:
        - {port: 5353, protocol: UDP}
        - {port: 5353, protocol: TCP}
      to:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: kube-system
    - ports:
        - port: 7100
        - port: 7080
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: rooms
              app.kubernetes.io/instance: conclave
    - ports:
      - port: 443
      to:
      - ipBlock:
          cidr: 192.0.2.0/24
---
# Source: conclave/templates/gateways.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: conclave-rooms-gateway
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: rooms
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: gateway
---
# Source: conclave/templates/hosts.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: conclave-rooms-host
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  # A shard has three replicas, however many hosts there are.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: rooms
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: host
---
# Source: conclave/templates/access.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: conclave-rooms
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    example.org/cost: shared
  annotations:
    example.org/owner: platform
    example.org/team: rooms
automountServiceAccountToken: false
---
# Source: conclave/templates/token.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-rooms-cluster-token
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    example.org/cost: shared
  annotations:
    example.org/owner: platform
    helm.sh/resource-policy: keep
type: Opaque
immutable: true
data:
  token: YS10b2tlbi1mb3ItdGVzdHMtb25seQ==
---
# Source: conclave/templates/scaling.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: conclave-rooms-hosts
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
    example.org/cost: shared
  annotations:
    example.org/owner: platform
    helm.sh/resource-policy: keep
data:
  founders: "1"
  count: "5"
  nodeTlsSource: certManager
  nodeTaintsPolicy: Ignore
  restoring: "latest"
  contacts: "conclave-rooms-host-0.conclave-rooms-hosts:7100,conclave-rooms-host-1.conclave-rooms-hosts:7100,conclave-rooms-host-2.conclave-rooms-hosts:7100"
  join: "conclave-rooms-host-0.conclave-rooms-hosts:7100,conclave-rooms-host-1.conclave-rooms-hosts:7100,conclave-rooms-host-2.conclave-rooms-hosts:7100"
---
# Source: conclave/templates/gateways.yaml
apiVersion: v1
kind: Service
metadata:
  name: conclave-rooms-gateway
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
    example.org/cost: shared
  annotations:
    example.org/internal: "true"
    example.org/owner: platform
spec:
  type: LoadBalancer
  ipFamilies:
  - IPv6
  - IPv4
  ipFamilyPolicy: RequireDualStack
  loadBalancerClass: example.org/internal
  loadBalancerSourceRanges:
    - 10.0.0.0/8
  externalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/component: gateway
  ports:
    - name: grpc
      port: 443
      targetPort: clients
      nodePort: 30443
      appProtocol: kubernetes.io/h2c
    - name: http
      port: 8080
      targetPort: clients
      nodePort: 30080
      appProtocol: kubernetes.io/ws
---
# Source: conclave/templates/hosts.yaml
apiVersion: v1
kind: Service
metadata:
  name: conclave-rooms-hosts
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  clusterIP: None
  # Hosts have to find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/component: host
  ports:
    - name: nodes
      port: 7100
      targetPort: nodes
---
# Source: conclave/templates/mail.yaml
apiVersion: v1
kind: Service
metadata:
  name: conclave-rooms-mail
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: mail
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  type: LoadBalancer
  ipFamilyPolicy: PreferDualStack
  externalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/component: gateway
  ports:
    - name: smtp
      port: 25
      targetPort: smtp
    - name: submission
      port: 587
      targetPort: smtp
---
# Source: conclave/templates/gateways.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: conclave-rooms-gateway
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  minReadySeconds: 5
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: rooms
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: gateway
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rooms
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: gateway
        example.org/cost: shared
        example.org/tier: edge
      annotations:
        example.org/owner: platform
        example.org/team: rooms
    spec:
      serviceAccountName: conclave-rooms
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: registry
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      priorityClassName: high
      nodeSelector:
        example.org/edge: "true"
      tolerations:
        - key: example.org/edge
          operator: Exists
      terminationGracePeriodSeconds: 630
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: rooms
              app.kubernetes.io/instance: conclave
              app.kubernetes.io/component: gateway
      containers:
        - name: gateway
          image: "registry.example/conclave:0.5.0"
          imagePullPolicy: Always
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          args: [gateway]
          env:
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
              value: /etc/conclave/next-token
            - name: CONCLAVE_GATEWAY_HOSTS
              valueFrom:
                configMapKeyRef: {name: conclave-rooms-hosts, key: contacts}
            - name: CONCLAVE_GATEWAY_LISTEN
              value: "[::]:7080"
            - name: CONCLAVE_GATEWAY_INSECURE
              value: "true"
            - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
              value: /etc/conclave-tls/nodes/tls.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
              value: /etc/conclave-tls/nodes/tls.key
            - name: CONCLAVE_CLUSTER_NODE_TLS_CA
              value: /etc/conclave-tls/nodes/ca.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
              value: require
            - name: CONCLAVE_GATEWAY_ROUTE_DOMAINS
              value: "*.apps.example.net"
            - name: CONCLAVE_GATEWAY_MAIL_DOMAINS
              value: "mail.example.org,studio.example.org=studio"
            - name: CONCLAVE_GATEWAY_SMTP_LISTEN
              value: "[::]:2525"
            - name: CONCLAVE_GATEWAY_SMTP_TLS_CERT
              value: /etc/conclave-tls/smtp/tls.crt
            - name: CONCLAVE_GATEWAY_SMTP_TLS_KEY
              value: /etc/conclave-tls/smtp/tls.key
            - name: CONCLAVE_CLUSTER_OBJECT_STORE
              value: "s3://rooms/files"
            - name: CONCLAVE_GATEWAY_BACKUP_KEY_FILE
              value: "/etc/conclave-backup/key"
            - name: CONCLAVE_GATEWAY_BACKUP_REPOSITORY
              value: "s3://rooms/backups"
            - name: CONCLAVE_GATEWAY_IDLE_TIMEOUT
              value: "20m"
            - name: CONCLAVE_GATEWAY_LOG
              value: "debug"
            - name: CONCLAVE_GATEWAY_LOG_FORMAT
              value: "json"
            - name: CONCLAVE_GATEWAY_MAIL_PER_HOUR
              value: "500"
            - name: CONCLAVE_GATEWAY_MAIL_RELAY_CONNECTIONS
              value: "3"
            - name: CONCLAVE_GATEWAY_MEMORY_MIB
              value: "256"
            - name: CONCLAVE_GATEWAY_MESH_CLAIM_TTL
              value: "45m"
            - name: CONCLAVE_GATEWAY_MESHAGENT_TOOL_TIMEOUT
              value: "5m"
            - name: CONCLAVE_GATEWAY_METRICS
              value: "true"
            - name: CONCLAVE_GATEWAY_MIRROR_MIB
              value: "128"
            - name: CONCLAVE_GATEWAY_MODEL_DRAIN
              value: "2m"
            - name: CONCLAVE_GATEWAY_OUTGOING_ALLOW
              value: "10.20.0.0/16,10.30.0.1"
            - name: CONCLAVE_GATEWAY_PAGE
              value: "true"
            - name: CONCLAVE_GATEWAY_PARC_ANYONE_CREATES
              value: "true"
            - name: CONCLAVE_GATEWAY_PARC_ANYONE_READS
              value: "true"
            - name: CONCLAVE_GATEWAY_PARC_PROJECT
              value: "studio"
            - name: CONCLAVE_GATEWAY_PARC_ROOMS_PER_MINUTE
              value: "10"
            - name: CONCLAVE_GATEWAY_REFLECTION
              value: "true"
            - name: CONCLAVE_GATEWAY_TOKEN_AUDIENCE
              value: "studio"
            - name: AWS_REGION
              value: eu-west-1
            - name: AWS_CA_BUNDLE
              value: /etc/conclave-tls/files-store/ca.crt
            - name: AWS_VIRTUAL_HOSTED_STYLE_REQUEST
              value: "false"
            - name: BACKUP_AWS_REGION
              value: eu-north-1
            - name: BACKUP_AWS_CA_BUNDLE
              value: /etc/conclave-tls/backups-store/ca.crt
            - name: NO_PROXY
              value: .example.org
            - name: RUST_BACKTRACE
              value: "1"
          envFrom:
            - secretRef:
                name: object-store
            - prefix: BACKUP_
              secretRef:
                name: backup-store
            - configMapRef:
                name: collector
          ports:
            - name: clients
              containerPort: 7080
            - name: smtp
              containerPort: 2525
          # Ready once a host has answered: a gateway that reaches none gets no clients and replaces nobody, and is not
          # killed for it.
          startupProbe:
            grpc:
              port: 7080
              service: live
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 60
          readinessProbe:
            grpc:
              port: 7080
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          livenessProbe:
            grpc:
              port: 7080
              service: live
            periodSeconds: 20
            timeoutSeconds: 15
            failureThreshold: 6
          lifecycle:
            preStop:
              # Until nobody sends new clients here. What is connected is sent to other gateways after it.
              sleep:
                seconds: 10
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 128Mi
          volumeMounts:
            - name: token
              mountPath: /etc/conclave
              readOnly: true
            - name: tls-nodes
              mountPath: /etc/conclave-tls/nodes
              readOnly: true
            - name: tls-smtp
              mountPath: /etc/conclave-tls/smtp
              readOnly: true
            - mountPath: /etc/conclave-tls/files-store
              name: tls-files-store
              readOnly: true
            - mountPath: /etc/conclave-tls/backups-store
              name: tls-backups-store
              readOnly: true
            - mountPath: /scripts
              name: scripts
              readOnly: true
            - mountPath: /etc/conclave-backup
              name: backup-key
              readOnly: true
        - image: registry.example/collector:1
          name: collector
          resources:
            requests:
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
      volumes:
        - name: token
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: conclave-rooms-cluster-token
                  items: [{key: "token", path: token}]
              - secret:
                  name: "next-token"
                  items: [{key: "token", path: next-token}]
        - name: tls-nodes
          secret:
            secretName: conclave-rooms-gateway-node-tls
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
        - name: tls-smtp
          secret:
            secretName: mail-tls
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
        - name: tls-files-store
          projected:
            sources:
            - configMap:
                items:
                - key: ca.crt
                  path: ca.crt
                name: store-ca
        - name: tls-backups-store
          projected:
            sources:
            - secret:
                items:
                - key: bundle.pem
                  path: ca.crt
                name: backup-store-ca
        - configMap:
            name: scripts
          name: scripts
        - name: backup-key
          secret:
            secretName: backup-key
---
# Source: conclave/templates/tables.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: conclave-rooms-tables
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: tables
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: rooms
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: tables
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rooms
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: tables
        example.org/cost: shared
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
        example.org/owner: platform
    spec:
      serviceAccountName: conclave-rooms
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: registry
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: rooms
              app.kubernetes.io/instance: conclave
              app.kubernetes.io/component: tables
      containers:
        - name: tables
          image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
          imagePullPolicy: Always
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          args: [tables]
          env:
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
              value: /etc/conclave/next-token
            - name: CONCLAVE_WORKER_HOSTS
              valueFrom:
                configMapKeyRef: {name: conclave-rooms-hosts, key: contacts}
            - name: CONCLAVE_WORKER_PROBE_LISTEN
              value: "[::]:7082"
            - name: CONCLAVE_TABLES_CACHE
              value: /var/cache/conclave
            - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
              value: /etc/conclave-tls/nodes/tls.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
              value: /etc/conclave-tls/nodes/tls.key
            - name: CONCLAVE_CLUSTER_NODE_TLS_CA
              value: /etc/conclave-tls/nodes/ca.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
              value: require
            - name: CONCLAVE_CLUSTER_OBJECT_STORE
              value: "s3://rooms/files"
            - name: CONCLAVE_TABLES_MAX_ROOMS
              value: "8"
            - name: CONCLAVE_TABLES_MEMORY_MIB
              value: "512"
            - name: CONCLAVE_TABLES_PROGRAM
              value: "/usr/local/bin/conclave-tables"
            - name: CONCLAVE_TABLES_TIME_LIMIT
              value: "10s"
            - name: CONCLAVE_WORKER_LEASE
              value: "30s"
            - name: CONCLAVE_WORKER_LOG
              value: "debug"
            - name: CONCLAVE_WORKER_LOG_FORMAT
              value: "json"
            - name: AWS_REGION
              value: eu-west-1
            - name: AWS_CA_BUNDLE
              value: /etc/conclave-tls/files-store/ca.crt
            - name: AWS_VIRTUAL_HOSTED_STYLE_REQUEST
              value: "false"
          envFrom:
            - secretRef:
                name: object-store
          ports:
            - name: worker-probes
              containerPort: 7082
          # Ready once a host has answered.
          readinessProbe:
            grpc:
              port: 7082
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            grpc:
              port: 7082
              service: live
            periodSeconds: 20
            timeoutSeconds: 15
            failureThreshold: 6
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: 50m
              memory: 256Mi
          volumeMounts:
            - name: token
              mountPath: /etc/conclave
              readOnly: true
            - name: cache
              mountPath: /var/cache/conclave
            - name: tls-nodes
              mountPath: /etc/conclave-tls/nodes
              readOnly: true
            - mountPath: /etc/conclave-tls/files-store
              name: tls-files-store
              readOnly: true
      volumes:
        - name: token
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: conclave-rooms-cluster-token
                  items: [{key: "token", path: token}]
              - secret:
                  name: "next-token"
                  items: [{key: "token", path: next-token}]
        - name: cache
          emptyDir: {}
        - name: tls-nodes
          secret:
            secretName: conclave-rooms-gateway-node-tls
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
        - name: tls-files-store
          projected:
            sources:
            - configMap:
                items:
                - key: ca.crt
                  path: ca.crt
                name: store-ca
---
# Source: conclave/templates/workers.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: conclave-rooms-worker
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: worker
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  replicas: 3
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: rooms
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: worker
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rooms
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: worker
        example.org/cost: shared
        tier: background
      annotations:
        example.org/owner: platform
    spec:
      serviceAccountName: conclave-rooms
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: registry
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: rooms
              app.kubernetes.io/instance: conclave
              app.kubernetes.io/component: worker
      containers:
        - name: worker
          image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
          imagePullPolicy: Always
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          args: [worker]
          env:
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
              value: /etc/conclave/next-token
            - name: CONCLAVE_WORKER_HOSTS
              valueFrom:
                configMapKeyRef: {name: conclave-rooms-hosts, key: contacts}
            - name: CONCLAVE_WORKER_PROBE_LISTEN
              value: "[::]:7082"
            - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
              value: /etc/conclave-tls/nodes/tls.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
              value: /etc/conclave-tls/nodes/tls.key
            - name: CONCLAVE_CLUSTER_NODE_TLS_CA
              value: /etc/conclave-tls/nodes/ca.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
              value: require
            - name: CONCLAVE_CLUSTER_OBJECT_STORE
              value: "s3://rooms/files"
            - name: CONCLAVE_GATEWAY_OUTGOING_ALLOW
              value: "10.20.0.0/16,10.30.0.1"
            - name: CONCLAVE_WORKER_LEASE
              value: "30s"
            - name: CONCLAVE_WORKER_LOG
              value: "debug"
            - name: CONCLAVE_WORKER_LOG_FORMAT
              value: "json"
            - name: CONCLAVE_WORKER_OBJECT_GRACE
              value: "1h"
            - name: CONCLAVE_WORKER_RUN_QUIET
              value: "10m"
            - name: CONCLAVE_WORKER_WEBHOOK_RETRIES
              value: "1m,1h"
            - name: CONCLAVE_WORKER_WEBHOOK_TIMEOUT
              value: "30s"
            - name: AWS_REGION
              value: eu-west-1
            - name: AWS_CA_BUNDLE
              value: /etc/conclave-tls/files-store/ca.crt
            - name: AWS_VIRTUAL_HOSTED_STYLE_REQUEST
              value: "false"
          envFrom:
            - secretRef:
                name: object-store
          ports:
            - name: worker-probes
              containerPort: 7082
          # Ready once a host has answered.
          readinessProbe:
            grpc:
              port: 7082
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            grpc:
              port: 7082
              service: live
            periodSeconds: 20
            timeoutSeconds: 15
            failureThreshold: 6
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 50m
              memory: 64Mi
          volumeMounts:
            - name: token
              mountPath: /etc/conclave
              readOnly: true
            - name: tls-nodes
              mountPath: /etc/conclave-tls/nodes
              readOnly: true
            - mountPath: /etc/conclave-tls/files-store
              name: tls-files-store
              readOnly: true
      volumes:
        - name: token
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: conclave-rooms-cluster-token
                  items: [{key: "token", path: token}]
              - secret:
                  name: "next-token"
                  items: [{key: "token", path: next-token}]
        - name: tls-nodes
          secret:
            secretName: conclave-rooms-gateway-node-tls
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
        - name: tls-files-store
          projected:
            sources:
            - configMap:
                items:
                - key: ca.crt
                  path: ca.crt
                name: store-ca
---
# Source: conclave/templates/gateways.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: conclave-rooms-gateway
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: conclave-rooms-gateway
  minReplicas: 3
  maxReplicas: 30
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: 60
  behavior:
    scaleDown:
      # Each gateway that goes makes its clients connect again.
      stabilizationWindowSeconds: 300
      policies:
        - type: Pods
          value: 1
          periodSeconds: 120
---
# Source: conclave/templates/hosts.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: conclave-rooms-host
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
    example.org/cost: shared
  annotations:
    conclave/node-tls-source: certManager
    example.org/owner: platform
spec:
  serviceName: conclave-rooms-hosts
  replicas: 5
  # One after the other would wait for ever: a cluster is founded when all its hosts are there.
  podManagementPolicy: Parallel
  minReadySeconds: 60
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: 4
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: rooms
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: host
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rooms
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: host
        example.org/cost: shared
        example.org/tier: data
      annotations:
        example.org/owner: platform
        example.org/team: rooms
        kubectl.kubernetes.io/default-container: host
    spec:
      serviceAccountName: conclave-rooms
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: registry
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      priorityClassName: high
      nodeSelector:
        example.org/disk: nvme
      tolerations:
        - effect: NoSchedule
          key: example.org/storage
          operator: Exists
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: kubernetes.io/arch
                operator: In
                values:
                - amd64
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          # With Ignore, a node that is drained or lost still counts, so its host does not go to a node that has one.
          nodeTaintsPolicy: Ignore
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: rooms
              app.kubernetes.io/instance: conclave
              app.kubernetes.io/component: host
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Ignore
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: rooms
              app.kubernetes.io/instance: conclave
              app.kubernetes.io/component: host
      initContainers:
        - name: copy-certificate
          image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
          imagePullPolicy: Always
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          restartPolicy: Always
          command: [sh, -euc]
          args:
            - |
              trap 'exit 0' TERM
              umask 077
              while true; do
                for file in ca.crt tls.crt tls.key; do
                  if ! cmp -s "$FROM/$file" "$TO/$file"; then
                    cat "$FROM/$file" > "$TO/partial"
                    mv "$TO/partial" "$TO/$file"
                  fi
                done
                sleep 2 &
                wait $!
              done
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: FROM
              value: /etc/conclave-tls/all-hosts/$(POD_NAME)
            - name: TO
              value: /etc/conclave-tls/nodes
          # The host starts after this probe has passed. The key is the last file to be copied.
          startupProbe:
            exec:
              command: [test, -e, /etc/conclave-tls/nodes/tls.key]
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 60
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
            limits:
              memory: 64Mi
          volumeMounts:
            - name: tls-all-hosts
              mountPath: /etc/conclave-tls/all-hosts
              readOnly: true
            - name: tls-nodes
              mountPath: /etc/conclave-tls/nodes
        - name: restore
          image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
          imagePullPolicy: Always
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          envFrom:
            - secretRef:
                name: object-store
            - prefix: BACKUP_
              secretRef:
                name: backup-store
          volumeMounts:
            - name: token
              mountPath: /etc/conclave
              readOnly: true
            - name: tls-nodes
              mountPath: /etc/conclave-tls/nodes
              readOnly: true
            - {name: backup-key, mountPath: /etc/conclave-backup, readOnly: true}
            - mountPath: /etc/conclave-tls/files-store
              name: tls-files-store
              readOnly: true
            - mountPath: /etc/conclave-tls/backups-store
              name: tls-backups-store
              readOnly: true
            - {name: data, mountPath: /data}
          args: [backup, restore, --if-needed, --backup, "latest"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: CONCLAVE_HOST_ADVERTISE
              value: $(POD_NAME).conclave-rooms-hosts:7100
            - name: CONCLAVE_HOST_DATA
              value: /data
            - name: CONCLAVE_CLUSTER_INITIAL_HOSTS
              value: "conclave-rooms-host-0.conclave-rooms-hosts:7100,conclave-rooms-host-1.conclave-rooms-hosts:7100,conclave-rooms-host-2.conclave-rooms-hosts:7100"
            - name: CONCLAVE_BACKUP_REPOSITORY
              value: "s3://rooms/backups"
            - name: CONCLAVE_BACKUP_KEY_FILE
              value: /etc/conclave-backup/key
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
              value: /etc/conclave/next-token
            - name: CONCLAVE_CLUSTER_OBJECT_STORE
              value: "s3://rooms/files"
            - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
              value: /etc/conclave-tls/nodes/tls.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
              value: /etc/conclave-tls/nodes/tls.key
            - name: CONCLAVE_CLUSTER_NODE_TLS_CA
              value: /etc/conclave-tls/nodes/ca.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
              value: require
            - name: AWS_REGION
              value: eu-west-1
            - name: AWS_CA_BUNDLE
              value: /etc/conclave-tls/files-store/ca.crt
            - name: AWS_VIRTUAL_HOSTED_STYLE_REQUEST
              value: "false"
            - name: BACKUP_AWS_REGION
              value: eu-north-1
            - name: BACKUP_AWS_CA_BUNDLE
              value: /etc/conclave-tls/backups-store/ca.crt
            - name: NO_PROXY
              value: .example.org
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
        - image: registry.example/permissions:1
          name: permissions
          resources:
            requests:
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
      containers:
        - name: host
          image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
          imagePullPolicy: Always
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          args: [host]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
              value: /etc/conclave/next-token
            - name: CONCLAVE_CLUSTER_INITIAL_HOSTS
              value: "conclave-rooms-host-0.conclave-rooms-hosts:7100"
            # A founder with an empty volume must find the hosts that joined later, or it would found a second cluster.
            - name: CONCLAVE_HOST_JOIN
              valueFrom:
                configMapKeyRef: {name: conclave-rooms-hosts, key: join, optional: true}
            - name: CONCLAVE_HOST_ADVERTISE
              value: $(POD_NAME).conclave-rooms-hosts:7100
            - name: CONCLAVE_HOST_LISTEN
              value: "[::]:7100"
            - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
              value: /etc/conclave-tls/nodes/tls.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
              value: /etc/conclave-tls/nodes/tls.key
            - name: CONCLAVE_CLUSTER_NODE_TLS_CA
              value: /etc/conclave-tls/nodes/ca.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
              value: require
            - name: CONCLAVE_HOST_PROBE_LISTEN
              value: "[::]:7101"
            # For operator commands in this container: the certificate is not valid for their default, 127.0.0.1.
            - name: CONCLAVE_GATEWAY_HOSTS
              value: $(POD_NAME).conclave-rooms-hosts:7100
            - name: CONCLAVE_HOST_DATA
              value: /data
            - name: CONCLAVE_HOST_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['example.org/rack']
            - name: CONCLAVE_CLUSTER_BALANCE_LEADERS_AFTER
              value: "off"
            - name: CONCLAVE_CLUSTER_COPY_MIB_PER_SECOND
              value: "128"
            - name: CONCLAVE_CLUSTER_DISK_RESERVE_MIB
              value: "2048"
            - name: CONCLAVE_CLUSTER_ELECTION_MAX_MS
              value: "1500"
            - name: CONCLAVE_CLUSTER_ELECTION_MIN_MS
              value: "1000"
            - name: CONCLAVE_CLUSTER_GROUPS_PER_HOST
              value: "2"
            - name: CONCLAVE_CLUSTER_HEARTBEAT_MS
              value: "500"
            - name: CONCLAVE_CLUSTER_PROJECT
              value: "demo"
            - name: CONCLAVE_CLUSTER_REPLACE_AFTER
              value: "10m"
            - name: CONCLAVE_CLUSTER_SHARD_FILES_GIB
              value: "4"
            - name: CONCLAVE_CLUSTER_SHARDS
              value: "512"
            - name: CONCLAVE_CLUSTER_VERSION_INTERVAL_S
              value: "0"
            - name: CONCLAVE_HOST_COMPACT_AFTER_ENTRIES
              value: "10000000"
            - name: CONCLAVE_HOST_KEEP_LOG_ENTRIES
              value: "1000000"
            - name: CONCLAVE_HOST_LOG
              value: "info,conclave_raft=debug"
            - name: CONCLAVE_HOST_LOG_FORMAT
              value: "json"
            - name: CONCLAVE_HOST_MEMORY_MIB
              value: "1024"
            - name: RUST_BACKTRACE
              value: "1"
          envFrom:
            - configMapRef:
                name: collector
          ports:
            - name: nodes
              containerPort: 7100
            - name: host-probes
              containerPort: 7101
          # Startup and liveness ask for no majority: a host that waits for others must not be killed for it. Readiness tells
          # the disruption budget and upgrades whether another host may stop: only once this one has caught up.
          # A disk that hangs fails readiness only: the host exits by itself if the others can go on without it.
          startupProbe:
            httpGet:
              path: /metrics
              port: host-probes
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          readinessProbe:
            httpGet:
              path: /ready
              port: host-probes
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          livenessProbe:
            httpGet:
              path: /metrics
              port: host-probes
            periodSeconds: 20
            timeoutSeconds: 15
            failureThreshold: 6
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - name: data
              mountPath: /data
            - name: token
              mountPath: /etc/conclave
              readOnly: true
            - name: tls-nodes
              mountPath: /etc/conclave-tls/nodes
              readOnly: true
            - mountPath: /scripts
              name: scripts
              readOnly: true
      volumes:
        - name: token
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: conclave-rooms-cluster-token
                  items: [{key: "token", path: token}]
              - secret:
                  name: "next-token"
                  items: [{key: "token", path: next-token}]
        - name: tls-nodes
          emptyDir:
            medium: Memory
            sizeLimit: 4Mi
        - name: tls-all-hosts
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: conclave-rooms-host-0-tls
                  items:
                    - {key: tls.crt, path: conclave-rooms-host-0/tls.crt}
                    - {key: tls.key, path: conclave-rooms-host-0/tls.key}
                    - {key: ca.crt, path: conclave-rooms-host-0/ca.crt}
              - secret:
                  name: conclave-rooms-host-1-tls
                  items:
                    - {key: tls.crt, path: conclave-rooms-host-1/tls.crt}
                    - {key: tls.key, path: conclave-rooms-host-1/tls.key}
                    - {key: ca.crt, path: conclave-rooms-host-1/ca.crt}
              - secret:
                  name: conclave-rooms-host-2-tls
                  items:
                    - {key: tls.crt, path: conclave-rooms-host-2/tls.crt}
                    - {key: tls.key, path: conclave-rooms-host-2/tls.key}
                    - {key: ca.crt, path: conclave-rooms-host-2/ca.crt}
              - secret:
                  name: conclave-rooms-host-3-tls
                  items:
                    - {key: tls.crt, path: conclave-rooms-host-3/tls.crt}
                    - {key: tls.key, path: conclave-rooms-host-3/tls.key}
                    - {key: ca.crt, path: conclave-rooms-host-3/ca.crt}
              - secret:
                  name: conclave-rooms-host-4-tls
                  items:
                    - {key: tls.crt, path: conclave-rooms-host-4/tls.crt}
                    - {key: tls.key, path: conclave-rooms-host-4/tls.key}
                    - {key: ca.crt, path: conclave-rooms-host-4/ca.crt}
        - name: backup-key
          secret: {secretName: "backup-key", defaultMode: 0440}
        - name: tls-files-store
          projected:
            sources:
            - configMap:
                items:
                - key: ca.crt
                  path: ca.crt
                name: store-ca
        - name: tls-backups-store
          projected:
            sources:
            - secret:
                items:
                - key: bundle.pem
                  path: ca.crt
                name: backup-store-ca
        - configMap:
            name: scripts
          name: scripts
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          example.org/backup: daily
        annotations:
          example.org/team: rooms
      spec:
        accessModes: [ReadWriteOncePod]
        storageClassName: fast
        resources:
          requests:
            storage: 200Gi
---
# Source: conclave/templates/backup.yaml
apiVersion: batch/v1
kind: CronJob
metadata:
  name: conclave-rooms-backup
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: backup
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  schedule: "0 */6 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels:
            app.kubernetes.io/name: rooms
            app.kubernetes.io/instance: conclave
            app.kubernetes.io/component: backup
            example.org/cost: shared
          annotations:
            example.org/owner: platform
        spec:
          serviceAccountName: conclave-rooms
          automountServiceAccountToken: false
          enableServiceLinks: false
          imagePullSecrets:
            - name: registry
          securityContext:
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 65532
            runAsNonRoot: true
            runAsUser: 65532
            seccompProfile:
              type: RuntimeDefault
          nodeSelector:
            example.org/edge: "true"
          tolerations:
            - key: example.org/edge
              operator: Exists
          restartPolicy: Never
          # Old backups are deleted only after a new one has been verified.
          initContainers:
            - name: create
              image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
              imagePullPolicy: Always
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              envFrom:
                - secretRef:
                    name: object-store
                - prefix: BACKUP_
                  secretRef:
                    name: backup-store
              volumeMounts:
                - name: token
                  mountPath: /etc/conclave
                  readOnly: true
                - name: tls-nodes
                  mountPath: /etc/conclave-tls/nodes
                  readOnly: true
                - {name: backup-key, mountPath: /etc/conclave-backup, readOnly: true}
                - mountPath: /etc/conclave-tls/files-store
                  name: tls-files-store
                  readOnly: true
                - mountPath: /etc/conclave-tls/backups-store
                  name: tls-backups-store
                  readOnly: true
              args: [backup, create, --mib-per-second, "32", --verify, "10"]
              env:
                - name: CONCLAVE_GATEWAY_HOSTS
                  value: "conclave-rooms-host-0.conclave-rooms-hosts:7100,conclave-rooms-host-1.conclave-rooms-hosts:7100,conclave-rooms-host-2.conclave-rooms-hosts:7100"
                - name: CONCLAVE_BACKUP_REPOSITORY
                  value: "s3://rooms/backups"
                - name: CONCLAVE_BACKUP_KEY_FILE
                  value: /etc/conclave-backup/key
                - name: CONCLAVE_CLUSTER_TOKEN_FILE
                  value: /etc/conclave/token
                - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
                  value: /etc/conclave/next-token
                - name: CONCLAVE_CLUSTER_OBJECT_STORE
                  value: "s3://rooms/files"
                - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
                  value: /etc/conclave-tls/nodes/tls.crt
                - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
                  value: /etc/conclave-tls/nodes/tls.key
                - name: CONCLAVE_CLUSTER_NODE_TLS_CA
                  value: /etc/conclave-tls/nodes/ca.crt
                - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
                  value: require
                - name: AWS_REGION
                  value: eu-west-1
                - name: AWS_CA_BUNDLE
                  value: /etc/conclave-tls/files-store/ca.crt
                - name: AWS_VIRTUAL_HOSTED_STYLE_REQUEST
                  value: "false"
                - name: BACKUP_AWS_REGION
                  value: eu-north-1
                - name: BACKUP_AWS_CA_BUNDLE
                  value: /etc/conclave-tls/backups-store/ca.crt
                - name: NO_PROXY
                  value: .example.org
              resources:
                limits:
                  memory: 1Gi
                requests:
                  cpu: 50m
                  memory: 128Mi
          containers:
            - name: prune
              image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
              imagePullPolicy: Always
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              envFrom:
                - secretRef:
                    name: object-store
                - prefix: BACKUP_
                  secretRef:
                    name: backup-store
              volumeMounts:
                - name: token
                  mountPath: /etc/conclave
                  readOnly: true
                - name: tls-nodes
                  mountPath: /etc/conclave-tls/nodes
                  readOnly: true
                - {name: backup-key, mountPath: /etc/conclave-backup, readOnly: true}
                - mountPath: /etc/conclave-tls/files-store
                  name: tls-files-store
                  readOnly: true
                - mountPath: /etc/conclave-tls/backups-store
                  name: tls-backups-store
                  readOnly: true
              args:
                - backup
                - prune
                - --keep-last=14
              env:
                - name: CONCLAVE_BACKUP_REPOSITORY
                  value: "s3://rooms/backups"
                - name: CONCLAVE_BACKUP_KEY_FILE
                  value: /etc/conclave-backup/key
                - name: CONCLAVE_CLUSTER_TOKEN_FILE
                  value: /etc/conclave/token
                - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
                  value: /etc/conclave/next-token
                - name: CONCLAVE_CLUSTER_OBJECT_STORE
                  value: "s3://rooms/files"
                - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
                  value: /etc/conclave-tls/nodes/tls.crt
                - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
                  value: /etc/conclave-tls/nodes/tls.key
                - name: CONCLAVE_CLUSTER_NODE_TLS_CA
                  value: /etc/conclave-tls/nodes/ca.crt
                - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
                  value: require
                - name: AWS_REGION
                  value: eu-west-1
                - name: AWS_CA_BUNDLE
                  value: /etc/conclave-tls/files-store/ca.crt
                - name: AWS_VIRTUAL_HOSTED_STYLE_REQUEST
                  value: "false"
                - name: BACKUP_AWS_REGION
                  value: eu-north-1
                - name: BACKUP_AWS_CA_BUNDLE
                  value: /etc/conclave-tls/backups-store/ca.crt
                - name: NO_PROXY
                  value: .example.org
              resources:
                limits:
                  memory: 1Gi
                requests:
                  cpu: 50m
                  memory: 128Mi
          volumes:
            - name: token
              projected:
                defaultMode: 0440
                sources:
                  - secret:
                      name: conclave-rooms-cluster-token
                      items: [{key: "token", path: token}]
                  - secret:
                      name: "next-token"
                      items: [{key: "token", path: next-token}]
            - name: tls-nodes
              secret:
                secretName: conclave-rooms-gateway-node-tls
                defaultMode: 0440
                items:
                  - {key: tls.crt, path: tls.crt}
                  - {key: tls.key, path: tls.key}
                  - {key: ca.crt, path: ca.crt}
            - name: backup-key
              secret: {secretName: "backup-key", defaultMode: 0440}
            - name: tls-files-store
              projected:
                sources:
                - configMap:
                    items:
                    - key: ca.crt
                      path: ca.crt
                    name: store-ca
            - name: tls-backups-store
              projected:
                sources:
                - secret:
                    items:
                    - key: bundle.pem
                      path: ca.crt
                    name: backup-store-ca
---
# Source: conclave/templates/exposure.yaml
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: conclave-rooms-gateway
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
    example.org/cost: shared
  annotations:
    example.org/owner: platform
    nginx.ingress.kubernetes.io/backend-protocol: GRPC
spec:
  ingressClassName: nginx
  tls:
    - secretName: rooms-certificate
      hosts: ["rooms.example.org","lab.example.org"]
  rules:
    - host: "rooms.example.org"
      http:
        paths:
          - path: /conclave.v1.RoomService
            pathType: Prefix
            backend:
              service:
                name: conclave-rooms-gateway
                port:
                  name: grpc
          - path: /conclave.v1.QueueService
            pathType: Prefix
            backend:
              service:
                name: conclave-rooms-gateway
                port:
                  name: grpc
    - host: "lab.example.org"
      http:
        paths:
          - path: /conclave.v1.RoomService
            pathType: Prefix
            backend:
              service:
                name: conclave-rooms-gateway
                port:
                  name: grpc
          - path: /conclave.v1.QueueService
            pathType: Prefix
            backend:
              service:
                name: conclave-rooms-gateway
                port:
                  name: grpc
---
# Source: conclave/templates/certificates.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: conclave-rooms-gateway-node-tls
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  secretName: conclave-rooms-gateway-node-tls
  commonName: conclave-rooms-gateway
  usages: ["digital signature","client auth"]
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    name: nodes
---
# Source: conclave/templates/certificates.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: conclave-rooms-host-0-tls
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  secretName: conclave-rooms-host-0-tls
  commonName: conclave-rooms-host-0
  dnsNames: ["conclave-rooms-host-0.conclave-rooms-hosts"]
  usages: ["digital signature","server auth","client auth"]
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    name: nodes
---
# Source: conclave/templates/certificates.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: conclave-rooms-host-1-tls
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  secretName: conclave-rooms-host-1-tls
  commonName: conclave-rooms-host-1
  dnsNames: ["conclave-rooms-host-1.conclave-rooms-hosts"]
  usages: ["digital signature","server auth","client auth"]
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    name: nodes
---
# Source: conclave/templates/certificates.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: conclave-rooms-host-2-tls
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  secretName: conclave-rooms-host-2-tls
  commonName: conclave-rooms-host-2
  dnsNames: ["conclave-rooms-host-2.conclave-rooms-hosts"]
  usages: ["digital signature","server auth","client auth"]
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    name: nodes
---
# Source: conclave/templates/certificates.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: conclave-rooms-host-3-tls
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  secretName: conclave-rooms-host-3-tls
  commonName: conclave-rooms-host-3
  dnsNames: ["conclave-rooms-host-3.conclave-rooms-hosts"]
  usages: ["digital signature","server auth","client auth"]
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    name: nodes
---
# Source: conclave/templates/certificates.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: conclave-rooms-host-4-tls
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  secretName: conclave-rooms-host-4-tls
  commonName: conclave-rooms-host-4
  dnsNames: ["conclave-rooms-host-4.conclave-rooms-hosts"]
  usages: ["digital signature","server auth","client auth"]
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    name: nodes
---
# Source: conclave/templates/exposure.yaml
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: conclave-rooms-gateway
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
    example.org/cost: shared
  annotations:
    example.org/owner: platform
    example.org/team: rooms
spec:
  parentRefs:
    - name: public
      namespace: edge
      sectionName: https
  hostnames:
    - rooms.example.org
  rules:
    - matches:
        - headers:
            - name: content-type
              value: application/grpc
        - headers:
            - name: content-type
              value: application/grpc+proto
      backendRefs:
        - name: conclave-rooms-gateway
          port: 443
      timeouts:
        backendRequest: 0s
        request: 0s
    - backendRefs:
        - name: conclave-rooms-gateway
          port: 8080
      timeouts:
        backendRequest: 0s
        request: 0s
---
# Source: conclave/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: conclave-rooms
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    example.org/cost: shared
    release: prometheus
  annotations:
    example.org/owner: platform
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: rooms
      app.kubernetes.io/instance: conclave
  podMetricsEndpoints:
    - port: host-probes
      interval: 15s
      relabelings:
        # A pod keeps its name when it starts anew, and gets another address.
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
    - port: clients
      interval: 15s
      relabelings:
        # A pod keeps its name when it starts anew, and gets another address.
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
    - port: worker-probes
      interval: 15s
      relabelings:
        # A pod keeps its name when it starts anew, and gets another address.
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
---
# Source: conclave/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: conclave-rooms
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    example.org/cost: shared
    release: prometheus
  annotations:
    example.org/owner: platform
spec:
  groups:
  - name: conclave
    rules:
    - expr: label_replace(vector(5), "job", "rooms/conclave-rooms", "", "")
      record: job:conclave_hosts:expected
    - expr: count by (job) (group by (job, shard) (conclave_replica_leading{job="rooms/conclave-rooms"}))
      record: job:conclave_shards:count
    - alert: ConclaveClusterDown
      annotations:
        runbook: docs/alerts.md#conclaveclusterdown
        summary: No host of the cluster can be scraped.
      expr: job:conclave_hosts:expected{job="rooms/conclave-rooms"} unless on (job)
        conclave_replicas{job="rooms/conclave-rooms"}
      for: 2m
      labels:
        severity: critical
    - alert: ConclaveShardWithoutLeader
      annotations:
        runbook: docs/alerts.md#conclaveshardwithoutleader
        summary: Rooms cannot be written to, because most hosts of their shard are away.
      expr: |-
        max_over_time(job:conclave_shards:count{job="rooms/conclave-rooms"}[6h])
        unless on (job) (
          count by (job) (group by (job, shard) (
            conclave_replica_leading{job="rooms/conclave-rooms"} == 1
            or max_over_time(conclave_replica_leading{job="rooms/conclave-rooms"}[1m]) == 1
          )) >= max_over_time(job:conclave_shards:count{job="rooms/conclave-rooms"}[6h])
        )
      for: 30s
      labels:
        severity: critical
    - alert: ConclaveReplicaStopped
      annotations:
        runbook: docs/alerts.md#conclavereplicastopped
        summary: A replica broke. Its peers serve; conclave status names the reason.
      expr: conclave_replica_stopped{job="rooms/conclave-rooms"} > 0
      for: 1m
      labels:
        severity: critical
    - alert: ConclaveCallsFailing
      annotations:
        runbook: docs/alerts.md#conclavecallsfailing
        summary: More than 5% of the calls at a gateway fail through no fault of the
          clients.
      expr: |-
        sum by (job, instance) (rate(conclave_call_duration_seconds_count{job="rooms/conclave-rooms", code=~"UNAVAILABLE|INTERNAL|UNKNOWN|DATA_LOSS"}[2m]))
        / sum by (job, instance) (rate(conclave_call_duration_seconds_count{job="rooms/conclave-rooms"}[2m])) > 0.05
      for: 5m
      labels:
        severity: critical
    - alert: ConclaveWritesRefused
      annotations:
        runbook: docs/alerts.md#conclavewritesrefused
        summary: A host refuses writes, because its disk cannot keep up.
      expr: rate(conclave_writes_refused_total{job="rooms/conclave-rooms"}[2m]) > 0
      for: 5m
      labels:
        severity: critical
    - alert: ConclaveHostMissing
      annotations:
        runbook: docs/alerts.md#conclavehostmissing
        summary: A host is away or cannot be scraped. The loss of another one may stop
          rooms.
      expr: |-
        job:conclave_hosts:expected{job="rooms/conclave-rooms"}
        unless on (job) (
          count by (job) (group by (job, instance) (last_over_time(conclave_replicas{job="rooms/conclave-rooms"}[3m])))
          >= on (job) job:conclave_hosts:expected{job="rooms/conclave-rooms"}
        )
      for: 2m
      labels:
        severity: warning
    - alert: ConclaveHostLost
      annotations:
        runbook: docs/alerts.md#conclavehostlost
        summary: A host has been away for so long that the cluster rebuilds its replicas
          elsewhere, if it has a spare host.
      expr: quantile by (job) (0.5, conclave_hosts{job="rooms/conclave-rooms", membership="lost"})
        > 0
      for: 1m
      labels:
        severity: warning
    - alert: ConclaveMovesStuck
      annotations:
        runbook: docs/alerts.md#conclavemovesstuck
        summary: Replicas are moving between hosts, but no move has ended for half an
          hour.
      expr: |-
        quantile by (job) (0.5, conclave_moves_running{job="rooms/conclave-rooms"}) > 0
        unless on (job) changes(conclave_moves_ended_total{job="rooms/conclave-rooms"}[5m]) > 0
      for: 30m
      labels:
        severity: warning
    - alert: ConclaveReplicaDoesNotFit
      annotations:
        runbook: docs/alerts.md#conclavereplicadoesnotfit
        summary: A disk has no space for a replica. `conclave status` names the host.
      expr: max by (job) (max_over_time(conclave_hosts_lacking_space{job="rooms/conclave-rooms"}[5m]))
        > 0
      for: 10m
      labels:
        severity: warning
    - alert: ConclaveShardLacksReplica
      annotations:
        runbook: docs/alerts.md#conclaveshardlacksreplica
        summary: Shards have had fewer running replicas than voters for half an hour.
      expr: |-
        count by (job) (
          sum by (job, shard) (1 - conclave_replica_stopped{job="rooms/conclave-rooms"})
          < max by (job, shard) (conclave_replica_voters{job="rooms/conclave-rooms"})
        )
      for: 30m
      labels:
        severity: warning
    - alert: ConclaveGatewayMissing
      annotations:
        runbook: docs/alerts.md#conclavegatewaymissing
        summary: A gateway is away or cannot be scraped.
      expr: up{job="rooms/conclave-rooms"} == 0 and on (job, instance) last_over_time(conclave_sessions{job="rooms/conclave-rooms"}[1d])
      for: 5m
      labels:
        severity: warning
    - alert: ConclaveProcessRestarting
      annotations:
        runbook: docs/alerts.md#conclaveprocessrestarting
        summary: A host or gateway has restarted more than three times in half an hour.
      expr: changes(process_start_time_seconds{job="rooms/conclave-rooms"}[30m]) > 3
      labels:
        severity: warning
    - alert: ConclaveElectionsFrequent
      annotations:
        runbook: docs/alerts.md#conclaveelectionsfrequent
        summary: Shards elect new leaders again and again, and writes pause each time.
      expr: max by (job) (changes(conclave_replica_term{job="rooms/conclave-rooms"}[10m]))
        > 4
      for: 15m
      labels:
        severity: warning
    - alert: ConclaveStoreReplaced
      annotations:
        runbook: docs/alerts.md#conclavestorereplaced
        summary: A host lost its store and was rebuilt from the others. If it happens
          again, replace its disk.
      expr: changes(conclave_store_number{job="rooms/conclave-rooms"}[1h]) > 0
      labels:
        severity: warning
    - alert: ConclaveWritesSlowed
      annotations:
        runbook: docs/alerts.md#conclavewritesslowed
        summary: Clients send more than the disk of a host takes, so their writes wait.
      expr: conclave_store_pressure{job="rooms/conclave-rooms"} > 0
      for: 15m
      labels:
        severity: warning
    - alert: ConclaveDiskHung
      annotations:
        runbook: docs/alerts.md#conclavediskhung
        summary: The disk of a host has not finished a write for more than 10 s.
      expr: max_over_time(conclave_log_write_age_seconds{job="rooms/conclave-rooms"}[5m])
        > 10
      labels:
        severity: critical
    - alert: ConclaveDiskSlow
      annotations:
        runbook: docs/alerts.md#conclavediskslow
        summary: The disk of a host needs more than 100 ms for a sync on average.
      expr: |-
        rate(conclave_log_sync_duration_seconds_sum{job="rooms/conclave-rooms"}[5m])
        / rate(conclave_log_sync_duration_seconds_count{job="rooms/conclave-rooms"}[5m]) > 0.1
      for: 15m
      labels:
        severity: warning
    - alert: ConclaveFileDescriptorsLow
      annotations:
        runbook: docs/alerts.md#conclavefiledescriptorslow
        summary: A host or gateway uses more than 80% of the files and connections that
          it may open.
      expr: process_open_fds{job="rooms/conclave-rooms"} / process_max_fds{job="rooms/conclave-rooms"}
        > 0.8
      for: 10m
      labels:
        severity: warning
    - alert: ConclaveDiskFull
      annotations:
        runbook: docs/alerts.md#conclavediskfull
        summary: The disk of a host is nearly full, so its shards refuse new data.
      expr: conclave_disk_free_bytes{job="rooms/conclave-rooms"} < conclave_disk_reserve_bytes{job="rooms/conclave-rooms"}
      for: 1m
      labels:
        severity: critical
    - alert: ConclaveDiskFilling
      annotations:
        runbook: docs/alerts.md#conclavediskfilling
        summary: The disk of a host is close to its reserve, or will reach it within
          a day.
      expr: |-
        conclave_disk_free_bytes{job="rooms/conclave-rooms"} < 2 * conclave_disk_reserve_bytes{job="rooms/conclave-rooms"}
        or predict_linear(conclave_disk_free_bytes{job="rooms/conclave-rooms"}[6h], 86400) < conclave_disk_reserve_bytes{job="rooms/conclave-rooms"}
        and conclave_disk_free_bytes{job="rooms/conclave-rooms"} offset 1h
      for: 15m
      labels:
        severity: warning
    - alert: ConclaveCertificateExpiring
      annotations:
        runbook: docs/alerts.md#conclavecertificateexpiring
        summary: A TLS certificate in use is about to expire, or has expired.
      expr: |-
        conclave_tls_certificate_expiry_seconds{job="rooms/conclave-rooms"} - time()
        < clamp_max(conclave_tls_certificate_lifetime_seconds{job="rooms/conclave-rooms"} / 4, 14 * 86400)
      for: 5m
      labels:
        severity: warning
    - alert: ConclaveHandshakesFailing
      annotations:
        runbook: docs/alerts.md#conclavehandshakesfailing
        summary: TLS handshakes between nodes keep failing.
      expr: rate(conclave_tls_handshake_failed_total{job="rooms/conclave-rooms", port="node"}[5m])
        > 0
      for: 10m
      labels:
        severity: warning
    - alert: ConclaveClockOffset
      annotations:
        runbook: docs/alerts.md#conclaveclockoffset
        summary: The clock of a host or gateway differs from the hosts' majority by
          more than a second.
      expr: abs(conclave_clock_offset_seconds{job="rooms/conclave-rooms"}) > 1
      for: 5m
      labels:
        severity: warning
    - alert: ConclavePeerSlow
      annotations:
        runbook: docs/alerts.md#conclavepeerslow
        summary: A host waits more than 200 ms for the answers of a peer.
      expr: conclave_peer_round_trip_seconds{job="rooms/conclave-rooms"} > 0.2
      for: 5m
      labels:
        severity: warning
    - alert: ConclaveBackupOld
      annotations:
        runbook: docs/alerts.md#conclavebackupold
        summary: The last good backup is too old, or no backup has succeeded.
      expr: time() - max by (job) (conclave_backup_last_success_seconds{job="rooms/conclave-rooms"})
        > 8 * 3600
      for: 30m
      labels:
        severity: warning
    - alert: ConclaveOutboxStalled
      annotations:
        runbook: docs/alerts.md#conclaveoutboxstalled
        summary: Events are waiting, and no worker takes them.
      expr: count by (job) (conclave_outbox_pending{job="rooms/conclave-rooms"} > 0
        and resets(conclave_outbox_pending{job="rooms/conclave-rooms"}[5m]) == 0)
      for: 10m
      labels:
        severity: warning
    - alert: ConclaveMailRelayFailing
      annotations:
        runbook: docs/alerts.md#conclavemailrelayfailing
        summary: A gateway cannot hand mail to the relay.
      expr: sum by (job) (increase(conclave_edge_operation_duration_seconds_count{job="rooms/conclave-rooms",
        operation="relay", outcome="failed"}[5m])) > 0
      for: 1m
      labels:
        severity: warning
    - alert: ConclaveBackupOld
      annotations:
        runbook: docs/alerts.md#conclavebackupold
        summary: The last good backup is too old, or no backup has succeeded.
      expr: absent(conclave_backup_last_success_seconds{job="rooms/conclave-rooms"})
      for: 8h
      labels:
        backup: none
        severity: warning
---
# Source: conclave/templates/scaling.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: conclave-rooms-host.rooms
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: scaling
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: "rooms"
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets/scale]
        resourceNames: [conclave-rooms-host]
  validations:
    # Kubernetes omits the field when the number of replicas is 0.
    - expression: "(has(object.spec.replicas) ? object.spec.replicas : 0) >= (has(oldObject.spec.replicas) ? oldObject.spec.replicas : 0)"
      reason: Forbidden
      message: "Conclave hosts must be drained before their pods stop: lower hosts.count with `helm upgrade`, which drains them"
---
# Source: conclave/templates/scaling.yaml
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: conclave-rooms-host.rooms
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: scaling
    example.org/cost: shared
  annotations:
    example.org/owner: platform
spec:
  policyName: conclave-rooms-host.rooms
  validationActions: [Deny]
---
# Source: conclave/templates/tests/rooms.yaml
apiVersion: v1
kind: Pod
metadata:
  name: conclave-rooms-test
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: test
    example.org/cost: shared
  annotations:
    example.org/owner: platform
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  serviceAccountName: conclave-rooms
  automountServiceAccountToken: false
  enableServiceLinks: false
  imagePullSecrets:
    - name: registry
  securityContext:
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  restartPolicy: Never
  containers:
    - name: test
      image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
      imagePullPolicy: Always
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      command: [sh, -euc]
      args:
        - |
          CONCLAVE_TOKEN="$(conclave token create --name helm-test --expires 10m --project demo)"
          export CONCLAVE_TOKEN
          room="helm-test-$(date +%s)"
          conclave rooms create "$room"
          conclave room messaging post "$room" --text hello
          conclave room messaging follow "$room" --limit 1 | grep hello
          conclave rooms delete "$room"
      env:
        - name: CONCLAVE_ADDRESS
          value: http://conclave-rooms-gateway:8080
        - name: CONCLAVE_GATEWAY_HOSTS
          value: "conclave-rooms-host-0.conclave-rooms-hosts:7100,conclave-rooms-host-1.conclave-rooms-hosts:7100,conclave-rooms-host-2.conclave-rooms-hosts:7100"
        - name: CONCLAVE_CLUSTER_TOKEN_FILE
          value: /etc/conclave/token
        - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
          value: /etc/conclave/next-token
        - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
          value: /etc/conclave-tls/nodes/tls.crt
        - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
          value: /etc/conclave-tls/nodes/tls.key
        - name: CONCLAVE_CLUSTER_NODE_TLS_CA
          value: /etc/conclave-tls/nodes/ca.crt
        - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
          value: require
      resources:
        requests:
          cpu: 50m
          memory: 64Mi
        limits:
          memory: 128Mi
      volumeMounts:
        - name: token
          mountPath: /etc/conclave
          readOnly: true
        - name: tls-nodes
          mountPath: /etc/conclave-tls/nodes
          readOnly: true
  volumes:
    - name: token
      projected:
        defaultMode: 0440
        sources:
          - secret:
              name: conclave-rooms-cluster-token
              items: [{key: "token", path: token}]
          - secret:
              name: "next-token"
              items: [{key: "token", path: next-token}]
    - name: tls-nodes
      secret:
        secretName: conclave-rooms-gateway-node-tls
        defaultMode: 0440
        items:
          - {key: tls.crt, path: tls.crt}
          - {key: tls.key, path: tls.key}
          - {key: ca.crt, path: ca.crt}
---
# Source: conclave/templates/scaling.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: conclave-rooms-before-upgrade
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: scaling
    example.org/cost: shared
  annotations:
    example.org/owner: platform
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # A hook reports a refusal at once. Any other Job starts together with the hosts, and must wait for them.
  backoffLimit: 0
  # Helm does not delete a failed hook, not even with the release.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rooms
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: scaling
        example.org/cost: shared
      annotations:
        example.org/owner: platform
    spec:
      serviceAccountName: conclave-rooms
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: registry
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      nodeSelector:
        example.org/edge: "true"
      tolerations:
        - key: example.org/edge
          operator: Exists
      restartPolicy: Never
      containers:
        - name: scaling
          image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
          imagePullPolicy: Always
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          command: [sh, -euc]
          args:
            - |
              # Prepares the cluster for a change of the StatefulSet from $INSTALLED to $WANTED hosts.
              installed=${INSTALLED:-$WANTED}
              if ! status=$(conclave status); then
                # A broken cluster must not block the rollback that repairs it.
                if [ "$MUST_ANSWER" = false ] && [ "$installed" = "$WANTED" ]; then exit 0; fi
                echo "hosts.count cannot change while the cluster does not answer" >&2
                exit 1
              fi
              # The kept volume of a removed host is refused until that host is resumed.
              if [ "$installed" -lt "$WANTED" ]; then
                conclave node resume --if-known $(seq --format "$STATEFULSET-%g" "$installed" "$(expr "$WANTED" - 1)")
              fi
              # An upgrade that failed during its drain has left the last hosts draining, and the recorded count unchanged.
              if [ "${IS_ROLLBACK:-}" = true ]; then
                if [ "$installed" -lt "$WANTED" ]; then kept=$installed; else kept=$WANTED; fi
                draining=$(conclave node list | while read -r row; do
                  case "$row " in *" draining "*) echo "$row" ;; esac
                done)
                drained=$(for pod in $(seq --format "$STATEFULSET-%g" "$(expr "$kept" - 1)" -1 0); do
                  case $draining in *"$pod".*) echo "$pod" ;; *) break ;; esac
                done)
                if [ -n "$drained" ]; then
                  conclave node resume $drained || echo "once the cluster works, run: conclave node resume" $drained >&2
                fi
              fi
              leaving=$(for pod in $(seq --format "$STATEFULSET-%g" "$WANTED" 999); do
                case $status in *"$pod".*) echo "$pod" ;; esac
              done)
              if [ -z "$leaving" ]; then exit 0; fi
              conclave node drain --timeout "$TIMEOUT" $leaving
          env:
            - name: STATEFULSET
              value: conclave-rooms-host
            - name: WANTED
              value: "5"
            - name: INSTALLED
              valueFrom:
                configMapKeyRef: {name: conclave-rooms-hosts, key: count, optional: true}
            - name: MUST_ANSWER
              value: "false"
            - name: TIMEOUT
              value: "3h"
            - name: CONCLAVE_GATEWAY_HOSTS
              value: "conclave-rooms-host-0.conclave-rooms-hosts:7100,conclave-rooms-host-1.conclave-rooms-hosts:7100,conclave-rooms-host-2.conclave-rooms-hosts:7100"
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
              value: /etc/conclave/next-token
            - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
              value: /etc/conclave-tls/nodes/tls.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
              value: /etc/conclave-tls/nodes/tls.key
            - name: CONCLAVE_CLUSTER_NODE_TLS_CA
              value: /etc/conclave-tls/nodes/ca.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
              value: require
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 128Mi
          volumeMounts:
            - name: token
              mountPath: /etc/conclave
              readOnly: true
            - name: tls-nodes
              mountPath: /etc/conclave-tls/nodes
              readOnly: true
      volumes:
        - name: token
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: conclave-rooms-cluster-token
                  items: [{key: "token", path: token}]
              - secret:
                  name: "next-token"
                  items: [{key: "token", path: next-token}]
        - name: tls-nodes
          secret:
            secretName: conclave-rooms-gateway-node-tls
            optional: true
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
---
# Source: conclave/templates/scaling.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: conclave-rooms-after-upgrade
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: scaling
    example.org/cost: shared
  annotations:
    example.org/owner: platform
    helm.sh/hook: post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # A hook reports a refusal at once. Any other Job starts together with the hosts, and must wait for them.
  backoffLimit: 0
  # Helm does not delete a failed hook, not even with the release.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rooms
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: scaling
        example.org/cost: shared
      annotations:
        example.org/owner: platform
    spec:
      serviceAccountName: conclave-rooms
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: registry
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      nodeSelector:
        example.org/edge: "true"
      tolerations:
        - key: example.org/edge
          operator: Exists
      restartPolicy: Never
      containers:
        - name: scaling
          image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
          imagePullPolicy: Always
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          command: [sh, -euc]
          args:
            - |
              # Removes the hosts from the cluster whose pods a StatefulSet of $WANTED hosts no longer has.
              if ! status=$(conclave status); then
                # A broken cluster must not fail the rollback that repairs it.
                if [ "$MUST_ANSWER" = false ]; then exit 0; fi
                exit 1
              fi
              leaving=$(for pod in $(seq --format "$STATEFULSET-%g" "$WANTED" 999); do
                case $status in *"$pod".*) echo "$pod" ;; esac
              done)
              if [ -z "$leaving" ]; then exit 0; fi
              conclave node remove --timeout "$TIMEOUT" $leaving
          env:
            - name: STATEFULSET
              value: conclave-rooms-host
            - name: WANTED
              value: "5"
            - name: INSTALLED
              valueFrom:
                configMapKeyRef: {name: conclave-rooms-hosts, key: count, optional: true}
            - name: MUST_ANSWER
              value: "false"
            - name: TIMEOUT
              value: "3h"
            - name: CONCLAVE_GATEWAY_HOSTS
              value: "conclave-rooms-host-0.conclave-rooms-hosts:7100,conclave-rooms-host-1.conclave-rooms-hosts:7100,conclave-rooms-host-2.conclave-rooms-hosts:7100"
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
              value: /etc/conclave/next-token
            - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
              value: /etc/conclave-tls/nodes/tls.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
              value: /etc/conclave-tls/nodes/tls.key
            - name: CONCLAVE_CLUSTER_NODE_TLS_CA
              value: /etc/conclave-tls/nodes/ca.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
              value: require
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 128Mi
          volumeMounts:
            - name: token
              mountPath: /etc/conclave
              readOnly: true
            - name: tls-nodes
              mountPath: /etc/conclave-tls/nodes
              readOnly: true
      volumes:
        - name: token
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: conclave-rooms-cluster-token
                  items: [{key: "token", path: token}]
              - secret:
                  name: "next-token"
                  items: [{key: "token", path: next-token}]
        - name: tls-nodes
          secret:
            secretName: conclave-rooms-gateway-node-tls
            optional: true
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
---
# Source: conclave/templates/scaling.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: conclave-rooms-before-rollback
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: scaling
    example.org/cost: shared
  annotations:
    example.org/owner: platform
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # A hook reports a refusal at once. Any other Job starts together with the hosts, and must wait for them.
  backoffLimit: 0
  # Helm does not delete a failed hook, not even with the release.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rooms
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: scaling
        example.org/cost: shared
      annotations:
        example.org/owner: platform
    spec:
      serviceAccountName: conclave-rooms
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: registry
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      nodeSelector:
        example.org/edge: "true"
      tolerations:
        - key: example.org/edge
          operator: Exists
      restartPolicy: Never
      containers:
        - name: scaling
          image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
          imagePullPolicy: Always
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          command: [sh, -euc]
          args:
            - |
              # Prepares the cluster for a change of the StatefulSet from $INSTALLED to $WANTED hosts.
              installed=${INSTALLED:-$WANTED}
              if ! status=$(conclave status); then
                # A broken cluster must not block the rollback that repairs it.
                if [ "$MUST_ANSWER" = false ] && [ "$installed" = "$WANTED" ]; then exit 0; fi
                echo "hosts.count cannot change while the cluster does not answer" >&2
                exit 1
              fi
              # The kept volume of a removed host is refused until that host is resumed.
              if [ "$installed" -lt "$WANTED" ]; then
                conclave node resume --if-known $(seq --format "$STATEFULSET-%g" "$installed" "$(expr "$WANTED" - 1)")
              fi
              # An upgrade that failed during its drain has left the last hosts draining, and the recorded count unchanged.
              if [ "${IS_ROLLBACK:-}" = true ]; then
                if [ "$installed" -lt "$WANTED" ]; then kept=$installed; else kept=$WANTED; fi
                draining=$(conclave node list | while read -r row; do
                  case "$row " in *" draining "*) echo "$row" ;; esac
                done)
                drained=$(for pod in $(seq --format "$STATEFULSET-%g" "$(expr "$kept" - 1)" -1 0); do
                  case $draining in *"$pod".*) echo "$pod" ;; *) break ;; esac
                done)
                if [ -n "$drained" ]; then
                  conclave node resume $drained || echo "once the cluster works, run: conclave node resume" $drained >&2
                fi
              fi
              leaving=$(for pod in $(seq --format "$STATEFULSET-%g" "$WANTED" 999); do
                case $status in *"$pod".*) echo "$pod" ;; esac
              done)
              if [ -z "$leaving" ]; then exit 0; fi
              conclave node drain --timeout "$TIMEOUT" $leaving
          env:
            - name: STATEFULSET
              value: conclave-rooms-host
            - name: WANTED
              value: "5"
            - name: INSTALLED
              valueFrom:
                configMapKeyRef: {name: conclave-rooms-hosts, key: count, optional: true}
            - name: MUST_ANSWER
              value: "false"
            - name: IS_ROLLBACK
              value: "true"
            - name: TIMEOUT
              value: "3h"
            - name: CONCLAVE_GATEWAY_HOSTS
              value: "conclave-rooms-host-0.conclave-rooms-hosts:7100,conclave-rooms-host-1.conclave-rooms-hosts:7100,conclave-rooms-host-2.conclave-rooms-hosts:7100"
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
              value: /etc/conclave/next-token
            - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
              value: /etc/conclave-tls/nodes/tls.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
              value: /etc/conclave-tls/nodes/tls.key
            - name: CONCLAVE_CLUSTER_NODE_TLS_CA
              value: /etc/conclave-tls/nodes/ca.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
              value: require
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 128Mi
          volumeMounts:
            - name: token
              mountPath: /etc/conclave
              readOnly: true
            - name: tls-nodes
              mountPath: /etc/conclave-tls/nodes
              readOnly: true
      volumes:
        - name: token
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: conclave-rooms-cluster-token
                  items: [{key: "token", path: token}]
              - secret:
                  name: "next-token"
                  items: [{key: "token", path: next-token}]
        - name: tls-nodes
          secret:
            secretName: conclave-rooms-gateway-node-tls
            optional: true
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
---
# Source: conclave/templates/scaling.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: conclave-rooms-after-rollback
  labels:
    app.kubernetes.io/name: rooms
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0-rc.1"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: scaling
    example.org/cost: shared
  annotations:
    example.org/owner: platform
    helm.sh/hook: post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # A hook reports a refusal at once. Any other Job starts together with the hosts, and must wait for them.
  backoffLimit: 0
  # Helm does not delete a failed hook, not even with the release.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rooms
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: scaling
        example.org/cost: shared
      annotations:
        example.org/owner: platform
    spec:
      serviceAccountName: conclave-rooms
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: registry
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      nodeSelector:
        example.org/edge: "true"
      tolerations:
        - key: example.org/edge
          operator: Exists
      restartPolicy: Never
      containers:
        - name: scaling
          image: "registry.example/conclave@sha256:0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0"
          imagePullPolicy: Always
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          command: [sh, -euc]
          args:
            - |
              # Removes the hosts from the cluster whose pods a StatefulSet of $WANTED hosts no longer has.
              if ! status=$(conclave status); then
                # A broken cluster must not fail the rollback that repairs it.
                if [ "$MUST_ANSWER" = false ]; then exit 0; fi
                exit 1
              fi
              leaving=$(for pod in $(seq --format "$STATEFULSET-%g" "$WANTED" 999); do
                case $status in *"$pod".*) echo "$pod" ;; esac
              done)
              if [ -z "$leaving" ]; then exit 0; fi
              conclave node remove --timeout "$TIMEOUT" $leaving
          env:
            - name: STATEFULSET
              value: conclave-rooms-host
            - name: WANTED
              value: "5"
            - name: INSTALLED
              valueFrom:
                configMapKeyRef: {name: conclave-rooms-hosts, key: count, optional: true}
            - name: MUST_ANSWER
              value: "false"
            - name: TIMEOUT
              value: "3h"
            - name: CONCLAVE_GATEWAY_HOSTS
              value: "conclave-rooms-host-0.conclave-rooms-hosts:7100,conclave-rooms-host-1.conclave-rooms-hosts:7100,conclave-rooms-host-2.conclave-rooms-hosts:7100"
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_CLUSTER_NEXT_TOKEN_FILE
              value: /etc/conclave/next-token
            - name: CONCLAVE_CLUSTER_NODE_TLS_CERT
              value: /etc/conclave-tls/nodes/tls.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_KEY
              value: /etc/conclave-tls/nodes/tls.key
            - name: CONCLAVE_CLUSTER_NODE_TLS_CA
              value: /etc/conclave-tls/nodes/ca.crt
            - name: CONCLAVE_CLUSTER_NODE_TLS_MODE
              value: require
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 128Mi
          volumeMounts:
            - name: token
              mountPath: /etc/conclave
              readOnly: true
            - name: tls-nodes
              mountPath: /etc/conclave-tls/nodes
              readOnly: true
      volumes:
        - name: token
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: conclave-rooms-cluster-token
                  items: [{key: "token", path: token}]
              - secret:
                  name: "next-token"
                  items: [{key: "token", path: next-token}]
        - name: tls-nodes
          secret:
            secretName: conclave-rooms-gateway-node-tls
            optional: true
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
