apiVersion: v2
name: conclave
description: A self-hosted cluster of rooms with live documents, queues, messages and presence
type: application
version: 0.5.0
appVersion: "0.5.0"
# The wait before a gateway stops is done by the kubelet, which can since 1.30.
kubeVersion: ">=1.30.0-0"
keywords: [collaboration, crdt, yjs, queue, messaging, presence, raft]
