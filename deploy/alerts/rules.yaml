# Alerts for Conclave. Load this file with Prometheus's `rule_files`; the Helm chart installs the same rules.
# The rules watch each scrape job whose name starts with "conclave", and treat each job as one cluster.
# docs/alerts.md has the runbooks, and cases.yaml the tests. After a change, copy this file to helm/conclave/alerts.
groups:
  - name: conclave
    rules:
      # Every target that has not been a gateway or a worker is a host. The chart replaces this expression with `hosts.count`.
      - record: job:conclave_hosts:expected
        expr: |-
          count by (job) (up{job=~"conclave.*"} unless on (job, instance) last_over_time(conclave_sessions{job=~"conclave.*"}[1d])
            unless on (job, instance) last_over_time(conclave_jobs_running{job=~"conclave.*"}[1d]))
      - record: job:conclave_shards:count
        expr: |-
          count by (job) (group by (job, shard) (conclave_replica_leading{job=~"conclave.*"}))

      - alert: ConclaveClusterDown
        expr: |-
          job:conclave_hosts:expected{job=~"conclave.*"} unless on (job) conclave_replicas{job=~"conclave.*"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No host of the cluster can be scraped.
          runbook: docs/alerts.md#conclaveclusterdown

      # The number of shards comes from the past, because no host reports a shard whose hosts are all down.
      # A leader of the last minute counts, because scrapes at different moments can miss a leadership that moves.
      - alert: ConclaveShardWithoutLeader
        expr: |-
          max_over_time(job:conclave_shards:count{job=~"conclave.*"}[6h])
          unless on (job) (
            count by (job) (group by (job, shard) (
              conclave_replica_leading{job=~"conclave.*"} == 1
              or max_over_time(conclave_replica_leading{job=~"conclave.*"}[1m]) == 1
            )) >= max_over_time(job:conclave_shards:count{job=~"conclave.*"}[6h])
          )
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Rooms cannot be written to, because most hosts of their shard are away.
          runbook: docs/alerts.md#conclaveshardwithoutleader

      - alert: ConclaveReplicaStopped
        expr: |-
          conclave_replica_stopped{job=~"conclave.*"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A replica broke. Its peers serve; conclave status names the reason.
          runbook: docs/alerts.md#conclavereplicastopped

      # RESOURCE_EXHAUSTED is left out, because it also answers a client that has reached a limit of its room.
      - alert: ConclaveCallsFailing
        expr: |-
          sum by (job, instance) (rate(conclave_call_duration_seconds_count{job=~"conclave.*", code=~"UNAVAILABLE|INTERNAL|UNKNOWN|DATA_LOSS"}[2m]))
          / sum by (job, instance) (rate(conclave_call_duration_seconds_count{job=~"conclave.*"}[2m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: More than 5% of the calls at a gateway fail through no fault of the clients.
          runbook: docs/alerts.md#conclavecallsfailing

      - alert: ConclaveWritesRefused
        expr: |-
          rate(conclave_writes_refused_total{job=~"conclave.*"}[2m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A host refuses writes, because its disk cannot keep up.
          runbook: docs/alerts.md#conclavewritesrefused

      # A host of the last three minutes counts, so that the absences of a rolling restart do not add up.
      - alert: ConclaveHostMissing
        expr: |-
          job:conclave_hosts:expected{job=~"conclave.*"}
          unless on (job) (
            count by (job) (group by (job, instance) (last_over_time(conclave_replicas{job=~"conclave.*"}[3m])))
            >= on (job) job:conclave_hosts:expected{job=~"conclave.*"}
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A host is away or cannot be scraped. The loss of another one may stop rooms.
          runbook: docs/alerts.md#conclavehostmissing

      # Each host reports the whole cluster. The median ignores the old values of a host that is cut off.
      - alert: ConclaveHostLost
        expr: |-
          quantile by (job) (0.5, conclave_hosts{job=~"conclave.*", membership="lost"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A host has been away for so long that the cluster rebuilds its replicas elsewhere, if it has a spare host.
          runbook: docs/alerts.md#conclavehostlost

      - alert: ConclaveMovesStuck
        expr: |-
          quantile by (job) (0.5, conclave_moves_running{job=~"conclave.*"}) > 0
          unless on (job) changes(conclave_moves_ended_total{job=~"conclave.*"}[5m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Replicas are moving between hosts, but no move has ended for half an hour.
          runbook: docs/alerts.md#conclavemovesstuck

      - alert: ConclaveReplicaDoesNotFit
        expr: |-
          max by (job) (max_over_time(conclave_hosts_lacking_space{job=~"conclave.*"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A disk has no space for a replica. `conclave status` names the host.
          runbook: docs/alerts.md#conclavereplicadoesnotfit

      # A replica that is still being copied counts as running. ConclaveMovesStuck fires if the copy does not end.
      - alert: ConclaveShardLacksReplica
        expr: |-
          count by (job) (
            sum by (job, shard) (1 - conclave_replica_stopped{job=~"conclave.*"})
            < max by (job, shard) (conclave_replica_voters{job=~"conclave.*"})
          )
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Shards have had fewer running replicas than voters for half an hour.
          runbook: docs/alerts.md#conclaveshardlacksreplica

      - alert: ConclaveGatewayMissing
        expr: |-
          up{job=~"conclave.*"} == 0 and on (job, instance) last_over_time(conclave_sessions{job=~"conclave.*"}[1d])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A gateway is away or cannot be scraped.
          runbook: docs/alerts.md#conclavegatewaymissing

      - alert: ConclaveProcessRestarting
        expr: |-
          changes(process_start_time_seconds{job=~"conclave.*"}[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: A host or gateway has restarted more than three times in half an hour.
          runbook: docs/alerts.md#conclaveprocessrestarting

      - alert: ConclaveElectionsFrequent
        expr: |-
          max by (job) (changes(conclave_replica_term{job=~"conclave.*"}[10m])) > 4
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Shards elect new leaders again and again, and writes pause each time.
          runbook: docs/alerts.md#conclaveelectionsfrequent

      - alert: ConclaveStoreReplaced
        expr: |-
          changes(conclave_store_number{job=~"conclave.*"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A host lost its store and was rebuilt from the others. If it happens again, replace its disk.
          runbook: docs/alerts.md#conclavestorereplaced

      - alert: ConclaveWritesSlowed
        expr: |-
          conclave_store_pressure{job=~"conclave.*"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Clients send more than the disk of a host takes, so their writes wait.
          runbook: docs/alerts.md#conclavewritesslowed

      - alert: ConclaveDiskHung
        expr: |-
          max_over_time(conclave_log_write_age_seconds{job=~"conclave.*"}[5m]) > 10
        labels: {severity: critical}
        annotations:
          summary: The disk of a host has not finished a write for more than 10 s.
          runbook: docs/alerts.md#conclavediskhung

      - alert: ConclaveDiskSlow
        expr: |-
          rate(conclave_log_sync_duration_seconds_sum{job=~"conclave.*"}[5m])
          / rate(conclave_log_sync_duration_seconds_count{job=~"conclave.*"}[5m]) > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The disk of a host needs more than 100 ms for a sync on average.
          runbook: docs/alerts.md#conclavediskslow

      - alert: ConclaveFileDescriptorsLow
        expr: |-
          process_open_fds{job=~"conclave.*"} / process_max_fds{job=~"conclave.*"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A host or gateway uses more than 80% of the files and connections that it may open.
          runbook: docs/alerts.md#conclavefiledescriptorslow

      - alert: ConclaveDiskFull
        expr: |-
          conclave_disk_free_bytes{job=~"conclave.*"} < conclave_disk_reserve_bytes{job=~"conclave.*"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of a host is nearly full, so its shards refuse new data.
          runbook: docs/alerts.md#conclavediskfull

      # A trend counts only with an hour of history, because a new host fills quickly while it receives its replicas.
      - alert: ConclaveDiskFilling
        expr: |-
          conclave_disk_free_bytes{job=~"conclave.*"} < 2 * conclave_disk_reserve_bytes{job=~"conclave.*"}
          or predict_linear(conclave_disk_free_bytes{job=~"conclave.*"}[6h], 86400) < conclave_disk_reserve_bytes{job=~"conclave.*"}
          and conclave_disk_free_bytes{job=~"conclave.*"} offset 1h
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The disk of a host is close to its reserve, or will reach it within a day.
          runbook: docs/alerts.md#conclavediskfilling

      - alert: ConclaveCertificateExpiring
        expr: |-
          conclave_tls_certificate_expiry_seconds{job=~"conclave.*"} - time()
          < clamp_max(conclave_tls_certificate_lifetime_seconds{job=~"conclave.*"} / 4, 14 * 86400)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A TLS certificate in use is about to expire, or has expired.
          runbook: docs/alerts.md#conclavecertificateexpiring

      - alert: ConclaveHandshakesFailing
        expr: |-
          rate(conclave_tls_handshake_failed_total{job=~"conclave.*", port="node"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: TLS handshakes between nodes keep failing.
          runbook: docs/alerts.md#conclavehandshakesfailing

      - alert: ConclaveClockOffset
        expr: |-
          abs(conclave_clock_offset_seconds{job=~"conclave.*"}) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clock of a host or gateway differs from the hosts' majority by more than a second.
          runbook: docs/alerts.md#conclaveclockoffset

      - alert: ConclavePeerSlow
        expr: |-
          conclave_peer_round_trip_seconds{job=~"conclave.*"} > 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A host waits more than 200 ms for the answers of a peer.
          runbook: docs/alerts.md#conclavepeerslow

      - alert: ConclaveBackupOld
        expr: |-
          time() - max by (job) (conclave_backup_last_success_seconds{job=~"conclave.*"}) > 26 * 3600
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The last good backup is too old, or no backup has succeeded.
          runbook: docs/alerts.md#conclavebackupold

      - alert: ConclaveOutboxStalled
        expr: |-
          count by (job) (conclave_outbox_pending{job=~"conclave.*"} > 0 and resets(conclave_outbox_pending{job=~"conclave.*"}[5m]) == 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Events are waiting, and no worker takes them.
          runbook: docs/alerts.md#conclaveoutboxstalled

      - alert: ConclaveMailRelayFailing
        expr: |-
          sum by (job) (increase(conclave_edge_operation_duration_seconds_count{job=~"conclave.*", operation="relay", outcome="failed"}[5m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A gateway cannot hand mail to the relay.
          runbook: docs/alerts.md#conclavemailrelayfailing
