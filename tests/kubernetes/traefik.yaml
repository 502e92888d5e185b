# Traefik as an ingress controller. Its image has no entry point.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: traefik}
spec: {controller: traefik.io/ingress-controller}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: traefik}
rules:
  - {apiGroups: [""], resources: [configmaps, namespaces, nodes, pods, secrets, services], verbs: [get, list, watch]}
  - {apiGroups: [discovery.k8s.io, networking.k8s.io, traefik.io], resources: ["*"], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: traefik}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: traefik}
subjects: [{kind: ServiceAccount, name: traefik, namespace: traefik}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik, namespace: traefik}
---
apiVersion: v1
kind: Service
metadata: {name: traefik, namespace: traefik}
spec:
  selector: {app: traefik}
  ports: [{port: 443, targetPort: 8443}]
---
apiVersion: v1
kind: Pod
metadata: {name: traefik, namespace: traefik, labels: {app: traefik}}
spec:
  serviceAccountName: traefik
  terminationGracePeriodSeconds: 1
  containers:
    - name: traefik
      image: localhost/traefik:trial
      command:
        - traefik
        - --global.checkNewVersion=false
        - --global.sendAnonymousUsage=false
        - --providers.kubernetesIngress
        - --providers.kubernetesCRD
        - --entryPoints.websecure.address=:8443
        - --entryPoints.websecure.http.tls
        - FLAG_OF_THE_MANUAL
      readinessProbe: {tcpSocket: {port: 8443}, periodSeconds: 2}
