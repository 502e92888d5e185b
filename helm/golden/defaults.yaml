---
# Source: conclave/templates/access.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: conclave-host
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: conclave
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: host
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: nodes
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: conclave
              app.kubernetes.io/instance: conclave
---
# Source: conclave/templates/access.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: conclave-workers
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: conclave
      app.kubernetes.io/instance: conclave
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [worker, tables]}
  policyTypes: [Ingress]
---
# Source: conclave/templates/gateways.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: conclave-gateway
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: conclave
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: gateway
---
# Source: conclave/templates/hosts.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: conclave-host
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
spec:
  # A shard has three replicas, however many hosts there are.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: conclave
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: host
---
# Source: conclave/templates/certificates.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-node-ca
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
type: kubernetes.io/tls
data:
  tls.crt: cmFuZG9t
  tls.key: cmFuZG9t
---
# Source: conclave/templates/certificates.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-gateway-node-generated-tls
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
  annotations:
    conclave/dns-names: ""
type: kubernetes.io/tls
data:
  ca.crt: cmFuZG9t
  tls.crt: cmFuZG9t
  tls.key: cmFuZG9t
---
# Source: conclave/templates/certificates.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-host-0-generated-tls
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
  annotations:
    conclave/dns-names: conclave-host-0.conclave-hosts
type: kubernetes.io/tls
data:
  ca.crt: cmFuZG9t
  tls.crt: cmFuZG9t
  tls.key: cmFuZG9t
---
# Source: conclave/templates/certificates.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-host-1-generated-tls
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
  annotations:
    conclave/dns-names: conclave-host-1.conclave-hosts
type: kubernetes.io/tls
data:
  ca.crt: cmFuZG9t
  tls.crt: cmFuZG9t
  tls.key: cmFuZG9t
---
# Source: conclave/templates/certificates.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-host-2-generated-tls
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
  annotations:
    conclave/dns-names: conclave-host-2.conclave-hosts
type: kubernetes.io/tls
data:
  ca.crt: cmFuZG9t
  tls.crt: cmFuZG9t
  tls.key: cmFuZG9t
---
# Source: conclave/templates/certificates.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-host-3-generated-tls
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
  annotations:
    conclave/dns-names: conclave-host-3.conclave-hosts
type: kubernetes.io/tls
data:
  ca.crt: cmFuZG9t
  tls.crt: cmFuZG9t
  tls.key: cmFuZG9t
---
# Source: conclave/templates/certificates.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-host-4-generated-tls
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
  annotations:
    conclave/dns-names: conclave-host-4.conclave-hosts
type: kubernetes.io/tls
data:
  ca.crt: cmFuZG9t
  tls.crt: cmFuZG9t
  tls.key: cmFuZG9t
---
# Source: conclave/templates/certificates.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-host-5-generated-tls
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
  annotations:
    conclave/dns-names: conclave-host-5.conclave-hosts
type: kubernetes.io/tls
data:
  ca.crt: cmFuZG9t
  tls.crt: cmFuZG9t
  tls.key: cmFuZG9t
---
# Source: conclave/templates/certificates.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-host-6-generated-tls
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
  annotations:
    conclave/dns-names: conclave-host-6.conclave-hosts
type: kubernetes.io/tls
data:
  ca.crt: cmFuZG9t
  tls.crt: cmFuZG9t
  tls.key: cmFuZG9t
---
# Source: conclave/templates/certificates.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-host-7-generated-tls
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
  annotations:
    conclave/dns-names: conclave-host-7.conclave-hosts
type: kubernetes.io/tls
data:
  ca.crt: cmFuZG9t
  tls.crt: cmFuZG9t
  tls.key: cmFuZG9t
---
# Source: conclave/templates/token.yaml
apiVersion: v1
kind: Secret
metadata:
  name: conclave-cluster-token
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
  annotations:
    helm.sh/resource-policy: keep
type: Opaque
immutable: true
data:
  token: cmFuZG9t
---
# Source: conclave/templates/scaling.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: conclave-hosts
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
  annotations:
    helm.sh/resource-policy: keep
data:
  founders: "3"
  count: "3"
  nodeTlsSource: generated
  nodeTaintsPolicy: Ignore
---
# Source: conclave/templates/gateways.yaml
apiVersion: v1
kind: Service
metadata:
  name: conclave-gateway
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/component: gateway
  ports:
    - name: grpc
      port: 7080
      targetPort: clients
      appProtocol: kubernetes.io/h2c
    - name: http
      port: 80
      targetPort: clients
      appProtocol: http
---
# Source: conclave/templates/hosts.yaml
apiVersion: v1
kind: Service
metadata:
  name: conclave-hosts
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
spec:
  clusterIP: None
  # Hosts have to find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/component: host
  ports:
    - name: nodes
      port: 7100
      targetPort: nodes
---
# Source: conclave/templates/gateways.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: conclave-gateway
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: gateway
spec:
  replicas: 2
  minReadySeconds: 5
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: conclave
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: gateway
  template:
    metadata:
      labels:
        app.kubernetes.io/name: conclave
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: gateway
    spec:
      serviceAccountName: default
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 630
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: conclave
              app.kubernetes.io/instance: conclave
              app.kubernetes.io/component: gateway
      containers:
        - name: gateway
          image: "conclave:0.5.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          args: [gateway]
          env:
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_GATEWAY_HOSTS
              value: "conclave-host-0.conclave-hosts:7100,conclave-host-1.conclave-hosts:7100,conclave-host-2.conclave-hosts:7100"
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
          ports:
            - name: clients
              containerPort: 7080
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
      volumes:
        - name: token
          secret:
            secretName: conclave-cluster-token
            defaultMode: 0440
            items:
              - key: token
                path: token
        - name: tls-nodes
          secret:
            secretName: conclave-gateway-node-generated-tls
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
---
# Source: conclave/templates/tables.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: conclave-tables
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: tables
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: conclave
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: tables
  template:
    metadata:
      labels:
        app.kubernetes.io/name: conclave
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: tables
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    spec:
      serviceAccountName: default
      automountServiceAccountToken: false
      enableServiceLinks: false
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
              app.kubernetes.io/name: conclave
              app.kubernetes.io/instance: conclave
              app.kubernetes.io/component: tables
      containers:
        - name: tables
          image: "conclave:0.5.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          args: [tables]
          env:
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_WORKER_HOSTS
              value: "conclave-host-0.conclave-hosts:7100,conclave-host-1.conclave-hosts:7100,conclave-host-2.conclave-hosts:7100"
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
      volumes:
        - name: token
          secret:
            secretName: conclave-cluster-token
            defaultMode: 0440
            items:
              - key: token
                path: token
        - name: cache
          emptyDir: {}
        - name: tls-nodes
          secret:
            secretName: conclave-gateway-node-generated-tls
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
---
# Source: conclave/templates/workers.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: conclave-worker
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: worker
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: conclave
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: worker
  template:
    metadata:
      labels:
        app.kubernetes.io/name: conclave
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: worker
    spec:
      serviceAccountName: default
      automountServiceAccountToken: false
      enableServiceLinks: false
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
              app.kubernetes.io/name: conclave
              app.kubernetes.io/instance: conclave
              app.kubernetes.io/component: worker
      containers:
        - name: worker
          image: "conclave:0.5.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          args: [worker]
          env:
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
            - name: CONCLAVE_WORKER_HOSTS
              value: "conclave-host-0.conclave-hosts:7100,conclave-host-1.conclave-hosts:7100,conclave-host-2.conclave-hosts:7100"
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
      volumes:
        - name: token
          secret:
            secretName: conclave-cluster-token
            defaultMode: 0440
            items:
              - key: token
                path: token
        - name: tls-nodes
          secret:
            secretName: conclave-gateway-node-generated-tls
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
---
# Source: conclave/templates/hosts.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: conclave-host
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: host
  annotations:
    conclave/node-tls-source: generated
spec:
  serviceName: conclave-hosts
  replicas: 3
  # One after the other would wait for ever: a cluster is founded when all its hosts are there.
  podManagementPolicy: Parallel
  minReadySeconds: 60
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: 0
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: conclave
      app.kubernetes.io/instance: conclave
      app.kubernetes.io/component: host
  template:
    metadata:
      labels:
        app.kubernetes.io/name: conclave
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: host
      annotations:
        kubectl.kubernetes.io/default-container: host
    spec:
      serviceAccountName: default
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          # With Ignore, a node that is drained or lost still counts, so its host does not go to a node that has one.
          nodeTaintsPolicy: Ignore
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: conclave
              app.kubernetes.io/instance: conclave
              app.kubernetes.io/component: host
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Ignore
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: conclave
              app.kubernetes.io/instance: conclave
              app.kubernetes.io/component: host
      initContainers:
        - name: copy-certificate
          image: "conclave:0.5.0"
          imagePullPolicy: IfNotPresent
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
      containers:
        - name: host
          image: "conclave:0.5.0"
          imagePullPolicy: IfNotPresent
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
            - name: CONCLAVE_CLUSTER_INITIAL_HOSTS
              value: "conclave-host-0.conclave-hosts:7100,conclave-host-1.conclave-hosts:7100,conclave-host-2.conclave-hosts:7100"
            - name: CONCLAVE_HOST_ADVERTISE
              value: $(POD_NAME).conclave-hosts:7100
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
              value: $(POD_NAME).conclave-hosts:7100
            - name: CONCLAVE_HOST_DATA
              value: /data
            - name: CONCLAVE_HOST_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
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
      volumes:
        - name: token
          secret:
            secretName: conclave-cluster-token
            defaultMode: 0440
            items:
              - key: token
                path: token
        - name: tls-nodes
          emptyDir:
            medium: Memory
            sizeLimit: 4Mi
        - name: tls-all-hosts
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: conclave-host-0-generated-tls
                  items:
                    - {key: tls.crt, path: conclave-host-0/tls.crt}
                    - {key: tls.key, path: conclave-host-0/tls.key}
                    - {key: ca.crt, path: conclave-host-0/ca.crt}
              - secret:
                  name: conclave-host-1-generated-tls
                  items:
                    - {key: tls.crt, path: conclave-host-1/tls.crt}
                    - {key: tls.key, path: conclave-host-1/tls.key}
                    - {key: ca.crt, path: conclave-host-1/ca.crt}
              - secret:
                  name: conclave-host-2-generated-tls
                  items:
                    - {key: tls.crt, path: conclave-host-2/tls.crt}
                    - {key: tls.key, path: conclave-host-2/tls.key}
                    - {key: ca.crt, path: conclave-host-2/ca.crt}
              - secret:
                  name: conclave-host-3-generated-tls
                  items:
                    - {key: tls.crt, path: conclave-host-3/tls.crt}
                    - {key: tls.key, path: conclave-host-3/tls.key}
                    - {key: ca.crt, path: conclave-host-3/ca.crt}
              - secret:
                  name: conclave-host-4-generated-tls
                  items:
                    - {key: tls.crt, path: conclave-host-4/tls.crt}
                    - {key: tls.key, path: conclave-host-4/tls.key}
                    - {key: ca.crt, path: conclave-host-4/ca.crt}
              - secret:
                  name: conclave-host-5-generated-tls
                  items:
                    - {key: tls.crt, path: conclave-host-5/tls.crt}
                    - {key: tls.key, path: conclave-host-5/tls.key}
                    - {key: ca.crt, path: conclave-host-5/ca.crt}
              - secret:
                  name: conclave-host-6-generated-tls
                  items:
                    - {key: tls.crt, path: conclave-host-6/tls.crt}
                    - {key: tls.key, path: conclave-host-6/tls.key}
                    - {key: ca.crt, path: conclave-host-6/ca.crt}
              - secret:
                  name: conclave-host-7-generated-tls
                  items:
                    - {key: tls.crt, path: conclave-host-7/tls.crt}
                    - {key: tls.key, path: conclave-host-7/tls.key}
                    - {key: ca.crt, path: conclave-host-7/ca.crt}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
---
# Source: conclave/templates/tests/rooms.yaml
apiVersion: v1
kind: Pod
metadata:
  name: conclave-test
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  serviceAccountName: default
  automountServiceAccountToken: false
  enableServiceLinks: false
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
      image: "conclave:0.5.0"
      imagePullPolicy: IfNotPresent
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      command: [sh, -euc]
      args:
        - |
          CONCLAVE_TOKEN="$(conclave token create --name helm-test --expires 10m)"
          export CONCLAVE_TOKEN
          room="helm-test-$(date +%s)"
          conclave rooms create "$room"
          conclave room messaging post "$room" --text hello
          conclave room messaging follow "$room" --limit 1 | grep hello
          conclave rooms delete "$room"
      env:
        - name: CONCLAVE_ADDRESS
          value: http://conclave-gateway:80
        - name: CONCLAVE_GATEWAY_HOSTS
          value: "conclave-host-0.conclave-hosts:7100,conclave-host-1.conclave-hosts:7100,conclave-host-2.conclave-hosts:7100"
        - name: CONCLAVE_CLUSTER_TOKEN_FILE
          value: /etc/conclave/token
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
      secret:
        secretName: conclave-cluster-token
        defaultMode: 0440
        items:
          - key: token
            path: token
    - name: tls-nodes
      secret:
        secretName: conclave-gateway-node-generated-tls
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
  name: conclave-before-rollback
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: scaling
  annotations:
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
        app.kubernetes.io/name: conclave
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: scaling
    spec:
      serviceAccountName: default
      automountServiceAccountToken: false
      enableServiceLinks: false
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
        - name: scaling
          image: "conclave:0.5.0"
          imagePullPolicy: IfNotPresent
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
              value: conclave-host
            - name: WANTED
              value: "3"
            - name: INSTALLED
              valueFrom:
                configMapKeyRef: {name: conclave-hosts, key: count, optional: true}
            - name: MUST_ANSWER
              value: "false"
            - name: IS_ROLLBACK
              value: "true"
            - name: TIMEOUT
              value: "1h"
            - name: CONCLAVE_GATEWAY_HOSTS
              value: "conclave-host-0.conclave-hosts:7100,conclave-host-1.conclave-hosts:7100,conclave-host-2.conclave-hosts:7100"
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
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
          secret:
            secretName: conclave-cluster-token
            defaultMode: 0440
            items:
              - key: token
                path: token
        - name: tls-nodes
          secret:
            secretName: conclave-gateway-node-generated-tls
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
  name: conclave-after-rollback
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: conclave
    app.kubernetes.io/version: "0.5.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: conclave-0.5.0
    app.kubernetes.io/component: scaling
  annotations:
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
        app.kubernetes.io/name: conclave
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/component: scaling
    spec:
      serviceAccountName: default
      automountServiceAccountToken: false
      enableServiceLinks: false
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
        - name: scaling
          image: "conclave:0.5.0"
          imagePullPolicy: IfNotPresent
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
              value: conclave-host
            - name: WANTED
              value: "3"
            - name: INSTALLED
              valueFrom:
                configMapKeyRef: {name: conclave-hosts, key: count, optional: true}
            - name: MUST_ANSWER
              value: "false"
            - name: TIMEOUT
              value: "1h"
            - name: CONCLAVE_GATEWAY_HOSTS
              value: "conclave-host-0.conclave-hosts:7100,conclave-host-1.conclave-hosts:7100,conclave-host-2.conclave-hosts:7100"
            - name: CONCLAVE_CLUSTER_TOKEN_FILE
              value: /etc/conclave/token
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
          secret:
            secretName: conclave-cluster-token
            defaultMode: 0440
            items:
              - key: token
                path: token
        - name: tls-nodes
          secret:
            secretName: conclave-gateway-node-generated-tls
            optional: true
            defaultMode: 0440
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
