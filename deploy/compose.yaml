# Runs three hosts, a gateway, a worker and a table server on one machine, for a trial. See README.md in this folder.
name: conclave

x-node: &node
  image: conclave:0.5.0
  # With an init process, a stop signal also terminates a node that is still starting.
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped

x-cluster: &cluster
  CONCLAVE_CLUSTER_TOKEN: ${CONCLAVE_CLUSTER_TOKEN:?is the secret of the nodes; see deploy/README.md}

x-host: &host
  <<: *node
  command: [host]
  # A stopping host needs time to transfer its Raft leaderships.
  stop_grace_period: 60s
  healthcheck:
    # Healthy once the cluster has formed and this host knows that.
    test: [CMD, conclave, status]
    interval: 5s
    timeout: 15s
    start_period: 60s

x-host-environment: &host-environment
  <<: *cluster
  CONCLAVE_CLUSTER_INITIAL_HOSTS: host-1:7100,host-2:7100,host-3:7100
  CONCLAVE_HOST_LISTEN: 0.0.0.0:7100
  # Running without TLS is acceptable because only these containers are on the network.
  CONCLAVE_HOST_INSECURE: "true"

services:
  host-1:
    <<: *host
    environment:
      <<: *host-environment
      CONCLAVE_HOST_ADVERTISE: host-1:7100
    volumes: ["host-1:/data"]
  host-2:
    <<: *host
    environment:
      <<: *host-environment
      CONCLAVE_HOST_ADVERTISE: host-2:7100
    volumes: ["host-2:/data"]
  host-3:
    <<: *host
    environment:
      <<: *host-environment
      CONCLAVE_HOST_ADVERTISE: host-3:7100
    volumes: ["host-3:/data"]

  gateway:
    <<: *node
    command: [gateway]
    environment:
      <<: *cluster
      CONCLAVE_GATEWAY_HOSTS: host-1:7100,host-2:7100,host-3:7100
      CONCLAVE_GATEWAY_LISTEN: 0.0.0.0:7080
      CONCLAVE_GATEWAY_INSECURE: "true"
      CONCLAVE_GATEWAY_PAGE: "true"
    depends_on:
      host-1: { condition: service_healthy }
      host-2: { condition: service_healthy }
      host-3: { condition: service_healthy }
    # Reachable from this machine alone.
    ports: ["127.0.0.1:7080:7080"]
    healthcheck:
      # Healthy when a read through the gateway reaches the hosts.
      test: [CMD-SHELL, 'CONCLAVE_TOKEN="$$(conclave token create --name health --scope rooms.list --expires 1m)" conclave rooms list >/dev/null']
      interval: 5s
      timeout: 15s
      start_period: 30s

  # Any number can run: `docker compose up --scale worker=2`.
  worker:
    <<: *node
    command: [worker]
    environment:
      <<: *cluster
      CONCLAVE_WORKER_HOSTS: host-1:7100,host-2:7100,host-3:7100
    depends_on:
      host-1: { condition: service_healthy }

  # Serves databases, tables and memories. Any number can run.
  tables:
    <<: *node
    command: [tables, --tables-cache=/data]
    environment:
      <<: *cluster
      CONCLAVE_WORKER_HOSTS: host-1:7100,host-2:7100,host-3:7100
    volumes: [/data]
    depends_on:
      host-1: { condition: service_healthy }

volumes:
  host-1:
  host-2:
  host-3:
