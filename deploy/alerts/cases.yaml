# Cases for `promtool test rules cases.yaml`. Every alert needs a case in which it fires and one in which it does not.
# A series has one value for each minute: `1x9` is ten times 1, `0+60x9` rises by 60 a minute, `stale` ends a series.
rule_files: [rules.yaml]
evaluation_interval: 30s
tests:
  - name: all hosts are down, beside a healthy cluster and a job of another program
    interval: 1m
    input_series:
      - {series: 'up{job="conclave", instance="a"}', values: 1x4 0x20}
      - {series: 'conclave_replicas{job="conclave", instance="a"}', values: 1x4 stale}
      - {series: 'conclave_replica_leading{job="conclave", instance="a", shard="0"}', values: 1x4 stale}
      - {series: 'up{job="conclave-other", instance="b"}', values: 1x25}
      - {series: 'conclave_replicas{job="conclave-other", instance="b"}', values: 1x25}
      - {series: 'conclave_replica_leading{job="conclave-other", instance="b", shard="0"}', values: 1x25}
      - {series: 'up{job="database", instance="c"}', values: 0x25}
    alert_rule_test:
      - {alertname: ConclaveClusterDown, eval_time: 6m, exp_alerts: []}
      - {alertname: ConclaveClusterDown, eval_time: 7m, exp_alerts: [{
          exp_labels: {severity: critical, job: conclave},
          exp_annotations: &ConclaveClusterDown {
            summary: "No host of the cluster can be scraped.",
            runbook: "docs/alerts.md#conclaveclusterdown"}}]}
      - {alertname: ConclaveShardWithoutLeader, eval_time: 4m, exp_alerts: []}
      - {alertname: ConclaveShardWithoutLeader, eval_time: 20m, exp_alerts: [{
          exp_labels: {severity: critical, job: conclave},
          exp_annotations: &ConclaveShardWithoutLeader {
            summary: "Rooms cannot be written to, because most hosts of their shard are away.",
            runbook: "docs/alerts.md#conclaveshardwithoutleader"}}]}
      - {alertname: ConclaveHostMissing, eval_time: 20m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave},
          exp_annotations: &ConclaveHostMissing {
            summary: "A host is away or cannot be scraped. The loss of another one may stop rooms.",
            runbook: "docs/alerts.md#conclavehostmissing"}}]}

  - name: one host is down
    interval: 1m
    input_series:
      - {series: 'up{job="conclave", instance="a"}', values: 1x45}
      - {series: 'up{job="conclave", instance="b"}', values: 1x4 0x40}
      - {series: 'conclave_replicas{job="conclave", instance="a"}', values: 1x45}
      - {series: 'conclave_replicas{job="conclave", instance="b"}', values: 1x4 stale}
      - {series: 'conclave_replica_stopped{job="conclave", instance="a", shard="0"}', values: 0x45}
      - {series: 'conclave_replica_stopped{job="conclave", instance="b", shard="0"}', values: 0x4 stale}
      - {series: 'conclave_replica_voters{job="conclave", instance="a", shard="0"}', values: 2x45}
    alert_rule_test:
      - {alertname: ConclaveHostMissing, eval_time: 8m, exp_alerts: []}
      - {alertname: ConclaveHostMissing, eval_time: 10m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave},
          exp_annotations: *ConclaveHostMissing}]}
      - {alertname: ConclaveClusterDown, eval_time: 10m, exp_alerts: []}
      - {alertname: ConclaveGatewayMissing, eval_time: 15m, exp_alerts: []}
      - {alertname: ConclaveShardLacksReplica, eval_time: 34m, exp_alerts: []}
      - {alertname: ConclaveShardLacksReplica, eval_time: 35m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave},
          exp_annotations: &ConclaveShardLacksReplica {
            summary: "Shards have had fewer running replicas than voters for half an hour.",
            runbook: "docs/alerts.md#conclaveshardlacksreplica"}}]}

  - name: a rolling restart keeps one of three hosts away for nine minutes
    interval: 1m
    input_series:
      - {series: 'up{job="conclave", instance="a"}', values: 1 0x2 1x9}
      - {series: 'up{job="conclave", instance="b"}', values: 1x3 0x2 1x6}
      - {series: 'up{job="conclave", instance="c"}', values: 1x6 0x2 1x3}
      - {series: 'conclave_replicas{job="conclave", instance="a"}', values: 1 stale _ _ 1x9}
      - {series: 'conclave_replicas{job="conclave", instance="b"}', values: 1x3 stale _ _ 1x6}
      - {series: 'conclave_replicas{job="conclave", instance="c"}', values: 1x6 stale _ _ 1x3}
      - {series: 'process_start_time_seconds{job="conclave", instance="a"}', values: 1 stale _ _ 200x9}
    alert_rule_test:
      - {alertname: ConclaveHostMissing, eval_time: 6m, exp_alerts: []}
      - {alertname: ConclaveHostMissing, eval_time: 9m, exp_alerts: []}
      - {alertname: ConclaveClusterDown, eval_time: 9m, exp_alerts: []}
      - {alertname: ConclaveProcessRestarting, eval_time: 9m, exp_alerts: []}

  - name: a host is lost and later removed, while a host that is cut off keeps its old values
    interval: 1m
    input_series:
      - {series: 'conclave_hosts{job="conclave", instance="a", membership="lost"}', values: 0x4 1x9 0x10}
      - {series: 'conclave_hosts{job="conclave", instance="b", membership="lost"}', values: 0x4 1x9 0x10}
      - {series: 'conclave_hosts{job="conclave", instance="c", membership="lost"}', values: 0x4 1x20}
      - {series: 'conclave_hosts{job="conclave", instance="a", membership="draining"}', values: 1x25}
    alert_rule_test:
      - {alertname: ConclaveHostLost, eval_time: 5m, exp_alerts: []}
      - {alertname: ConclaveHostLost, eval_time: 6m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave},
          exp_annotations: &ConclaveHostLost {
            summary: "A host has been away for so long that the cluster rebuilds its replicas elsewhere, if it has a spare host.",
            runbook: "docs/alerts.md#conclavehostlost"}}]}
      - {alertname: ConclaveHostLost, eval_time: 16m, exp_alerts: []}

  - name: moves stop ending in one cluster, and end every twenty minutes in another
    interval: 1m
    input_series:
      - {series: 'conclave_moves_running{job="conclave", instance="a"}', values: 2x70}
      - {series: 'conclave_moves_running{job="conclave", instance="b"}', values: 2x70}
      - {series: 'conclave_moves_running{job="conclave", instance="c"}', values: 0x70}
      - {series: 'conclave_moves_ended_total{job="conclave", instance="a"}', values: 0+1x9 9x49 10x10}
      - {series: 'conclave_moves_running{job="conclave-other", instance="d"}', values: 8x70}
      - {series: 'conclave_moves_ended_total{job="conclave-other", instance="d"}', values: 0x19 1x19 2x19 3x10}
    alert_rule_test:
      - {alertname: ConclaveMovesStuck, eval_time: 40m, exp_alerts: []}
      - {alertname: ConclaveMovesStuck, eval_time: 45m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave},
          exp_annotations: &ConclaveMovesStuck {
            summary: "Replicas are moving between hosts, but no move has ended for half an hour.",
            runbook: "docs/alerts.md#conclavemovesstuck"}}]}
      - {alertname: ConclaveMovesStuck, eval_time: 61m, exp_alerts: []}

  - name: a replica does not fit for a minute, and later for long while the metadata group changes its leader
    interval: 1m
    input_series:
      - {series: 'conclave_hosts_lacking_space{job="conclave", instance="a"}', values: 1 0x18 1x5 0x20}
      - {series: 'conclave_hosts_lacking_space{job="conclave", instance="b"}', values: 0x27 1x18}
    alert_rule_test:
      - {alertname: ConclaveReplicaDoesNotFit, eval_time: 12m, exp_alerts: []}
      - {alertname: ConclaveReplicaDoesNotFit, eval_time: 32m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave},
          exp_annotations: {
            summary: "A disk has no space for a replica. `conclave status` names the host.",
            runbook: "docs/alerts.md#conclavereplicadoesnotfit"}}]}

  - name: all moves have ended, but a host that is cut off still reports one
    interval: 1m
    input_series:
      - {series: 'conclave_moves_running{job="conclave", instance="a"}', values: 1x4 0x40}
      - {series: 'conclave_moves_running{job="conclave", instance="b"}', values: 1x4 0x40}
      - {series: 'conclave_moves_running{job="conclave", instance="c"}', values: 1x45}
      - {series: 'conclave_moves_ended_total{job="conclave", instance="a"}', values: 0x4 1x40}
      - {series: 'conclave_moves_ended_total{job="conclave", instance="c"}', values: 0x45}
    alert_rule_test:
      - {alertname: ConclaveMovesStuck, eval_time: 45m, exp_alerts: []}

  - name: a shard moves with its leadership from host a to host b, which held nothing, and host a is removed
    interval: 1m
    input_series:
      - {series: 'up{job="conclave", instance="a"}', values: 1x44 stale}
      - {series: 'up{job="conclave", instance="b"}', values: 1x60}
      - {series: 'conclave_replicas{job="conclave", instance="a"}', values: 1x39 0x4 stale}
      - {series: 'conclave_replicas{job="conclave", instance="b"}', values: 0x4 1x55}
      - {series: 'conclave_replica_leading{job="conclave", instance="a", shard="0"}', values: 1x38 0 stale}
      - {series: 'conclave_replica_leading{job="conclave", instance="b", shard="0"}', values: _x5 0x33 1x21}
      - {series: 'conclave_replica_stopped{job="conclave", instance="a", shard="0"}', values: 0x39 stale}
      - {series: 'conclave_replica_stopped{job="conclave", instance="b", shard="0"}', values: _x5 0x55}
      - {series: 'conclave_replica_voters{job="conclave", instance="a", shard="0"}', values: 1x37 2 1 stale}
      - {series: 'conclave_replica_voters{job="conclave", instance="b", shard="0"}', values: _x5 0 1x31 2 1x21}
      - {series: 'conclave_replica_term{job="conclave", instance="a", shard="0"}', values: 7x38 8 stale}
      - {series: 'conclave_replica_term{job="conclave", instance="b", shard="0"}', values: _x5 0 7x32 8x21}
    alert_rule_test:
      - {alertname: ConclaveHostMissing, eval_time: 4m, exp_alerts: []}
      - {alertname: ConclaveShardLacksReplica, eval_time: 38m, exp_alerts: []}
      - {alertname: ConclaveShardWithoutLeader, eval_time: 41m, exp_alerts: []}
      - {alertname: ConclaveClusterDown, eval_time: 44m, exp_alerts: []}
      - {alertname: ConclaveElectionsFrequent, eval_time: 55m, exp_alerts: []}
      - {alertname: ConclaveHostMissing, eval_time: 55m, exp_alerts: []}
      - {alertname: ConclaveShardWithoutLeader, eval_time: 55m, exp_alerts: []}

  - name: a shard has no leader, while two hosts claim to lead another shard
    interval: 1m
    input_series:
      - {series: 'conclave_replica_leading{job="conclave", instance="a", shard="0"}', values: 1x2 0x7}
      - {series: 'conclave_replica_leading{job="conclave", instance="a", shard="1"}', values: 1x10}
      - {series: 'conclave_replica_leading{job="conclave", instance="b", shard="1"}', values: 1x10}
    alert_rule_test:
      - {alertname: ConclaveShardWithoutLeader, eval_time: 2m, exp_alerts: []}
      - {alertname: ConclaveShardWithoutLeader, eval_time: 5m, exp_alerts: [{
          exp_labels: {severity: critical, job: conclave},
          exp_annotations: *ConclaveShardWithoutLeader}]}

  - name: all hosts of one shard are gone, and the other shard is served
    interval: 1m
    input_series:
      - {series: 'conclave_replica_leading{job="conclave", instance="a", shard="0"}', values: 1x2 stale}
      - {series: 'conclave_replica_leading{job="conclave", instance="b", shard="1"}', values: 1x30}
    alert_rule_test:
      - {alertname: ConclaveShardWithoutLeader, eval_time: 30m, exp_alerts: [{
          exp_labels: {severity: critical, job: conclave},
          exp_annotations: *ConclaveShardWithoutLeader}]}

  - name: scrapes miss the leader of one shard after the other, because leaderships move
    interval: 1m
    input_series:
      - {series: 'conclave_replica_leading{job="conclave", instance="a", shard="0"}', values: 1 1 0 0 0 0}
      - {series: 'conclave_replica_leading{job="conclave", instance="b", shard="0"}', values: 0 0 0 1 1 1}
      - {series: 'conclave_replica_leading{job="conclave", instance="a", shard="1"}', values: 1 1 1 0 0 0}
      - {series: 'conclave_replica_leading{job="conclave", instance="b", shard="1"}', values: 0 0 0 0 1 1}
    alert_rule_test:
      - {alertname: ConclaveShardWithoutLeader, eval_time: 2m30s, exp_alerts: []}
      - {alertname: ConclaveShardWithoutLeader, eval_time: 3m, exp_alerts: []}
      - {alertname: ConclaveShardWithoutLeader, eval_time: 4m, exp_alerts: []}

  - name: a replica stops
    interval: 1m
    input_series:
      - {series: 'conclave_replica_stopped{job="conclave", instance="a", shard="0"}', values: 0x4 1x40}
      - {series: 'conclave_replica_voters{job="conclave", instance="a", shard="0"}', values: 1x45}
    alert_rule_test:
      - {alertname: ConclaveReplicaStopped, eval_time: 5m, exp_alerts: []}
      - {alertname: ConclaveReplicaStopped, eval_time: 6m, exp_alerts: [{
          exp_labels: {severity: critical, job: conclave, instance: a, shard: "0"},
          exp_annotations: &ConclaveReplicaStopped {
            summary: "A replica broke. Its peers serve; conclave status names the reason.",
            runbook: "docs/alerts.md#conclavereplicastopped"}}]}
      - {alertname: ConclaveShardLacksReplica, eval_time: 35m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave},
          exp_annotations: *ConclaveShardLacksReplica}]}

  - name: a gateway is down
    interval: 1m
    input_series:
      - {series: 'up{job="conclave", instance="a"}', values: 1x15}
      - {series: 'conclave_replicas{job="conclave", instance="a"}', values: 1x15}
      - {series: 'up{job="conclave", instance="g"}', values: 1x4 0x10}
      - {series: 'conclave_sessions{job="conclave", instance="g"}', values: 0x4 stale}
    alert_rule_test:
      - {alertname: ConclaveGatewayMissing, eval_time: 9m, exp_alerts: []}
      - {alertname: ConclaveGatewayMissing, eval_time: 10m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: g},
          exp_annotations: &ConclaveGatewayMissing {
            summary: "A gateway is away or cannot be scraped.",
            runbook: "docs/alerts.md#conclavegatewaymissing"}}]}
      - {alertname: ConclaveHostMissing, eval_time: 15m, exp_alerts: []}

  - name: calls fail at one gateway; another has a short burst of failures, and clients that reach limits
    interval: 1m
    input_series:
      - {series: 'conclave_call_duration_seconds_count{job="conclave", instance="g", code="OK"}', values: 0+600x15}
      - {series: 'conclave_call_duration_seconds_count{job="conclave", instance="g", code="UNAVAILABLE"}', values: 0+60x15}
      - {series: 'conclave_call_duration_seconds_count{job="conclave", instance="h", code="OK"}', values: 0+600x15}
      - {series: 'conclave_call_duration_seconds_count{job="conclave", instance="h", code="UNAVAILABLE"}', values: 0x3 5000x11}
      - {series: 'conclave_call_duration_seconds_count{job="conclave", instance="h", code="RESOURCE_EXHAUSTED"}', values: 0+600x15}
    alert_rule_test:
      - {alertname: ConclaveCallsFailing, eval_time: 5m, exp_alerts: []}
      - {alertname: ConclaveCallsFailing, eval_time: 9m, exp_alerts: [{
          exp_labels: {severity: critical, job: conclave, instance: g},
          exp_annotations: &ConclaveCallsFailing {
            summary: "More than 5% of the calls at a gateway fail through no fault of the clients.",
            runbook: "docs/alerts.md#conclavecallsfailing"}}]}

  - name: one host stays overloaded, and another recovers
    interval: 1m
    input_series:
      - {series: 'conclave_writes_refused_total{job="conclave", instance="a"}', values: 0+60x20}
      - {series: 'conclave_store_pressure{job="conclave", instance="a"}', values: 100x20}
      - {series: 'conclave_writes_refused_total{job="conclave", instance="b"}', values: 0x3 500x16}
      - {series: 'conclave_store_pressure{job="conclave", instance="b"}', values: 100x4 0x15}
    alert_rule_test:
      - {alertname: ConclaveWritesRefused, eval_time: 5m, exp_alerts: []}
      - {alertname: ConclaveWritesRefused, eval_time: 9m, exp_alerts: [{
          exp_labels: {severity: critical, job: conclave, instance: a},
          exp_annotations: &ConclaveWritesRefused {
            summary: "A host refuses writes, because its disk cannot keep up.",
            runbook: "docs/alerts.md#conclavewritesrefused"}}]}
      - {alertname: ConclaveWritesSlowed, eval_time: 14m, exp_alerts: []}
      - {alertname: ConclaveWritesSlowed, eval_time: 15m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: a},
          exp_annotations: &ConclaveWritesSlowed {
            summary: "Clients send more than the disk of a host takes, so their writes wait.",
            runbook: "docs/alerts.md#conclavewritesslowed"}}]}

  - name: a process restarts every two minutes
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="conclave", instance="a"}', values: 1 1 2 2 3 3 4 4 5x40}
    alert_rule_test:
      - {alertname: ConclaveProcessRestarting, eval_time: 7m, exp_alerts: []}
      - {alertname: ConclaveProcessRestarting, eval_time: 8m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: a},
          exp_annotations: &ConclaveProcessRestarting {
            summary: "A host or gateway has restarted more than three times in half an hour.",
            runbook: "docs/alerts.md#conclaveprocessrestarting"}}]}
      - {alertname: ConclaveProcessRestarting, eval_time: 40m, exp_alerts: []}

  - name: elections go on in one cluster, and end with a rolling restart in another
    interval: 1m
    input_series:
      - {series: 'conclave_replica_term{job="conclave", instance="a", shard="0"}', values: 1+1x30}
      - {series: 'conclave_replica_term{job="conclave-other", instance="b", shard="0"}', values: 1+1x6 7x23}
    alert_rule_test:
      - {alertname: ConclaveElectionsFrequent, eval_time: 19m, exp_alerts: []}
      - {alertname: ConclaveElectionsFrequent, eval_time: 21m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave},
          exp_annotations: &ConclaveElectionsFrequent {
            summary: "Shards elect new leaders again and again, and writes pause each time.",
            runbook: "docs/alerts.md#conclaveelectionsfrequent"}}]}

  - name: a host gets a new store
    interval: 1m
    input_series:
      - {series: 'conclave_store_number{job="conclave", instance="a"}', values: 1x4 stale _ 9x70}
    alert_rule_test:
      - {alertname: ConclaveStoreReplaced, eval_time: 4m, exp_alerts: []}
      - {alertname: ConclaveStoreReplaced, eval_time: 7m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: a},
          exp_annotations: &ConclaveStoreReplaced {
            summary: "A host lost its store and was rebuilt from the others. If it happens again, replace its disk.",
            runbook: "docs/alerts.md#conclavestorereplaced"}}]}
      - {alertname: ConclaveStoreReplaced, eval_time: 70m, exp_alerts: []}

  - name: one disk hangs until its host exits, and one stalls briefly
    interval: 1m
    input_series:
      - {series: 'conclave_log_write_age_seconds{job="conclave", instance="a"}', values: 0 0 45 stale}
      - {series: 'conclave_log_write_age_seconds{job="conclave", instance="b"}', values: 0 4 0x10}
    alert_rule_test:
      - {alertname: ConclaveDiskHung, eval_time: 1m, exp_alerts: []}
      - {alertname: ConclaveDiskHung, eval_time: 5m, exp_alerts: [{
          exp_labels: {severity: critical, job: conclave, instance: a},
          exp_annotations: {
            summary: "The disk of a host has not finished a write for more than 10 s.",
            runbook: "docs/alerts.md#conclavediskhung"}}]}
      - {alertname: ConclaveDiskHung, eval_time: 8m, exp_alerts: []}

  - name: one disk is slow, one is fast and one is idle
    interval: 1m
    input_series:
      - {series: 'conclave_log_sync_duration_seconds_sum{job="conclave", instance="a"}', values: 0+30x20}
      - {series: 'conclave_log_sync_duration_seconds_count{job="conclave", instance="a"}', values: 0+100x20}
      - {series: 'conclave_log_sync_duration_seconds_sum{job="conclave", instance="b"}', values: 0+30x20}
      - {series: 'conclave_log_sync_duration_seconds_count{job="conclave", instance="b"}', values: 0+9000x20}
      - {series: 'conclave_log_sync_duration_seconds_sum{job="conclave", instance="c"}', values: 1x20}
      - {series: 'conclave_log_sync_duration_seconds_count{job="conclave", instance="c"}', values: 1x20}
    alert_rule_test:
      - {alertname: ConclaveDiskSlow, eval_time: 15m, exp_alerts: []}
      - {alertname: ConclaveDiskSlow, eval_time: 17m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: a},
          exp_annotations: &ConclaveDiskSlow {
            summary: "The disk of a host needs more than 100 ms for a sync on average.",
            runbook: "docs/alerts.md#conclavediskslow"}}]}

  - name: a gateway has many connections
    interval: 1m
    input_series:
      - {series: 'process_open_fds{job="conclave", instance="g"}', values: 700x10 900x15}
      - {series: 'process_max_fds{job="conclave", instance="g"}', values: 1000x26}
    alert_rule_test:
      - {alertname: ConclaveFileDescriptorsLow, eval_time: 20m, exp_alerts: []}
      - {alertname: ConclaveFileDescriptorsLow, eval_time: 21m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: g},
          exp_annotations: &ConclaveFileDescriptorsLow {
            summary: "A host or gateway uses more than 80% of the files and connections that it may open.",
            runbook: "docs/alerts.md#conclavefiledescriptorslow"}}]}

  - name: one disk falls below its reserve, and one has no reserve
    interval: 1m
    input_series:
      - {series: 'conclave_disk_free_bytes{job="conclave", instance="a"}', values: 150x4 90x25}
      - {series: 'conclave_disk_reserve_bytes{job="conclave", instance="a"}', values: 100x30}
      - {series: 'conclave_disk_free_bytes{job="conclave", instance="b"}', values: 50x30}
      - {series: 'conclave_disk_reserve_bytes{job="conclave", instance="b"}', values: 0x30}
    alert_rule_test:
      - {alertname: ConclaveDiskFull, eval_time: 5m, exp_alerts: []}
      - {alertname: ConclaveDiskFull, eval_time: 7m, exp_alerts: [{
          exp_labels: {severity: critical, job: conclave, instance: a},
          exp_annotations: &ConclaveDiskFull {
            summary: "The disk of a host is nearly full, so its shards refuse new data.",
            runbook: "docs/alerts.md#conclavediskfull"}}]}

  - name: one disk is close to its reserve
    interval: 1m
    input_series:
      - {series: 'conclave_disk_free_bytes{job="conclave", instance="a"}', values: 150x30}
      - {series: 'conclave_disk_reserve_bytes{job="conclave", instance="a"}', values: 100x30}
      - {series: 'conclave_disk_free_bytes{job="conclave", instance="b"}', values: 50x30}
      - {series: 'conclave_disk_reserve_bytes{job="conclave", instance="b"}', values: 0x30}
    alert_rule_test:
      - {alertname: ConclaveDiskFilling, eval_time: 14m, exp_alerts: []}
      - {alertname: ConclaveDiskFilling, eval_time: 16m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: a},
          exp_annotations: &ConclaveDiskFilling {
            summary: "The disk of a host is close to its reserve, or will reach it within a day.",
            runbook: "docs/alerts.md#conclavediskfilling"}}]}

  - name: one disk fills within a day, and one within a week
    interval: 1m
    input_series:
      - {series: 'conclave_disk_free_bytes{job="conclave", instance="a"}', values: 10000-10x80}
      - {series: 'conclave_disk_reserve_bytes{job="conclave", instance="a"}', values: 100x80}
      - {series: 'conclave_disk_free_bytes{job="conclave", instance="b"}', values: 10000-1x80}
      - {series: 'conclave_disk_reserve_bytes{job="conclave", instance="b"}', values: 100x80}
    alert_rule_test:
      - {alertname: ConclaveDiskFilling, eval_time: 70m, exp_alerts: []}
      - {alertname: ConclaveDiskFilling, eval_time: 77m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: a},
          exp_annotations: *ConclaveDiskFilling}]}

  - name: a certificate of 90 days enters its last 14, and one of 24 hours has 8 left
    interval: 1m
    input_series:
      - {series: 'conclave_tls_certificate_expiry_seconds{job="conclave", instance="a"}', values: 1210200x30}
      - {series: 'conclave_tls_certificate_lifetime_seconds{job="conclave", instance="a"}', values: 7776000x30}
      - {series: 'conclave_tls_certificate_expiry_seconds{job="conclave", instance="b"}', values: 28800x30}
      - {series: 'conclave_tls_certificate_lifetime_seconds{job="conclave", instance="b"}', values: 86400x30}
    alert_rule_test:
      - {alertname: ConclaveCertificateExpiring, eval_time: 14m, exp_alerts: []}
      - {alertname: ConclaveCertificateExpiring, eval_time: 17m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: a},
          exp_annotations: &ConclaveCertificateExpiring {
            summary: "A TLS certificate in use is about to expire, or has expired.",
            runbook: "docs/alerts.md#conclavecertificateexpiring"}}]}

  - name: handshakes keep failing between nodes and with clients, and fail once on another host
    interval: 1m
    input_series:
      - {series: 'conclave_tls_handshake_failed_total{job="conclave", instance="a", port="node"}', values: 0+5x30}
      - {series: 'conclave_tls_handshake_failed_total{job="conclave", instance="a", port="client"}', values: 0+5x30}
      - {series: 'conclave_tls_handshake_failed_total{job="conclave", instance="b", port="node"}', values: 0x9 1x20}
    alert_rule_test:
      - {alertname: ConclaveHandshakesFailing, eval_time: 10m, exp_alerts: []}
      - {alertname: ConclaveHandshakesFailing, eval_time: 12m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: a, port: node},
          exp_annotations: &ConclaveHandshakesFailing {
            summary: "TLS handshakes between nodes keep failing.",
            runbook: "docs/alerts.md#conclavehandshakesfailing"}}]}

  - name: one clock falls behind, and one is slightly ahead
    interval: 1m
    input_series:
      - {series: 'conclave_clock_offset_seconds{job="conclave", instance="a"}', values: 0x4 -90x25}
      - {series: 'conclave_clock_offset_seconds{job="conclave", instance="b"}', values: 0.2x30}
    alert_rule_test:
      - {alertname: ConclaveClockOffset, eval_time: 9m, exp_alerts: []}
      - {alertname: ConclaveClockOffset, eval_time: 11m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: a},
          exp_annotations: &ConclaveClockOffset {
            summary: "The clock of a host or gateway differs from the hosts' majority by more than a second.",
            runbook: "docs/alerts.md#conclaveclockoffset"}}]}

  - name: one host's peer becomes slow, and another's is in the next region
    interval: 1m
    input_series:
      - {series: 'conclave_peer_round_trip_seconds{job="conclave", instance="a"}', values: 0x4 0.7x25}
      - {series: 'conclave_peer_round_trip_seconds{job="conclave", instance="b"}', values: 0.08x30}
    alert_rule_test:
      - {alertname: ConclavePeerSlow, eval_time: 9m, exp_alerts: []}
      - {alertname: ConclavePeerSlow, eval_time: 11m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave, instance: a},
          exp_annotations: {
            summary: "A host waits more than 200 ms for the answers of a peer.",
            runbook: "docs/alerts.md#conclavepeerslow"}}]}

  - name: one cluster's backup becomes 26 hours old, and in another only a lagging host reports an old one
    interval: 1m
    input_series:
      - {series: 'conclave_backup_last_success_seconds{job="conclave", instance="a"}', values: -93300x40}
      - {series: 'conclave_backup_last_success_seconds{job="conclave-saved", instance="a"}', values: -93300x40}
      - {series: 'conclave_backup_last_success_seconds{job="conclave-saved", instance="b"}', values: -60x40}
    alert_rule_test:
      - {alertname: ConclaveBackupOld, eval_time: 34m, exp_alerts: []}
      - {alertname: ConclaveBackupOld, eval_time: 37m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave},
          exp_annotations: {
            summary: "The last good backup is too old, or no backup has succeeded.",
            runbook: "docs/alerts.md#conclavebackupold"}}]}

  - name: one cluster's outbox only grows, and another's is busy
    interval: 1m
    input_series:
      - {series: 'conclave_outbox_pending{job="conclave", instance="a", shard="0"}', values: 1+2x15}
      - {series: 'conclave_outbox_pending{job="conclave-busy", instance="a", shard="0"}', values: 5 9 2 7 8 3 6 1 9 4 5 2 8}
    alert_rule_test:
      - {alertname: ConclaveOutboxStalled, eval_time: 9m, exp_alerts: []}
      - {alertname: ConclaveOutboxStalled, eval_time: 11m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave},
          exp_annotations: {
            summary: "Events are waiting, and no worker takes them.",
            runbook: "docs/alerts.md#conclaveoutboxstalled"}}]}

  - name: the relay refuses single mails, and later the login
    interval: 1m
    input_series:
      - {series: 'conclave_edge_operation_duration_seconds_count{job="conclave", operation="relay", outcome="refused"}', values: 1+1x15}
      - {series: 'conclave_edge_operation_duration_seconds_count{job="conclave", operation="relay", outcome="failed"}', values: 1x9 2+1x5}
    alert_rule_test:
      - {alertname: ConclaveMailRelayFailing, eval_time: 9m, exp_alerts: []}
      - {alertname: ConclaveMailRelayFailing, eval_time: 13m, exp_alerts: [{
          exp_labels: {severity: warning, job: conclave},
          exp_annotations: {
            summary: "A gateway cannot hand mail to the relay.",
            runbook: "docs/alerts.md#conclavemailrelayfailing"}}]}
