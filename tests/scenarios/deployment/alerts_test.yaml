# Unit tests of the alert rules, for `promtool test rules`. In each one, the job is healthy at first, or another server stays so.
rule_files: [../../../conf/helm/tessera/monitoring/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: TesseraRequestsFail
    interval: 1m
    input_series:
      - {series: 'redis_client_failures_total{job="tessera",instance="a"}', values: 0+300x10}
      - {series: 'redis_client_failures_total{job="tessera",instance="b"}', values: 0+30x10}
      - {series: 'redis_client_requests_total{job="tessera",instance="a"}', values: 0+6000x10}
      - {series: 'redis_client_requests_total{job="tessera",instance="b"}', values: 0+6000x10}
    alert_rule_test:
      - {alertname: TesseraRequestsFail, eval_time: 0m}
      - alertname: TesseraRequestsFail
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "a fails 5% of its requests. tessera-cluster status names the error."}
  - name: TesseraManyRequestsFail
    interval: 1m
    input_series:
      - {series: 'redis_client_failures_total{job="tessera",instance="a"}', values: 0+4800x10}
      - {series: 'redis_client_failures_total{job="tessera",instance="b"}', values: 0+300x10}
      - {series: 'redis_client_requests_total{job="tessera",instance="a"}', values: 0+6000x10}
      - {series: 'redis_client_requests_total{job="tessera",instance="b"}', values: 0+6000x10}
    alert_rule_test:
      - {alertname: TesseraManyRequestsFail, eval_time: 0m}
      - alertname: TesseraManyRequestsFail
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: critical}
            exp_annotations: {summary: "a fails 80% of its requests. tessera-cluster status names the error."}
  - name: TesseraRequestsWait
    interval: 1m
    input_series:
      - {series: 'redis_client_stuck_ratio{job="tessera",instance="a",cause="the disk"}', values: 0.9x10}
      - {series: 'redis_client_stuck_ratio{job="tessera",instance="b",cause="the disk"}', values: 0.1x10}
      - {series: 'redis_client_wait_seconds_total{job="tessera",instance="c",cause="the disk"}', values: 0+300x10}
      - {series: 'redis_client_wait_seconds_total{job="tessera",instance="d",cause="the disk"}', values: 0+30x10}
      - {series: 'redis_client_requests_total{job="tessera",instance="c"}', values: 0+6000x10}
      - {series: 'redis_client_requests_total{job="tessera",instance="d"}', values: 0+6000x10}
    alert_rule_test:
      - {alertname: TesseraRequestsWait, eval_time: 0m}
      - alertname: TesseraRequestsWait
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning, cause: the disk}
            exp_annotations: {summary: "Requests on a wait for the disk."}
          - exp_labels: {job: tessera, instance: c, severity: warning, cause: the disk}
            exp_annotations: {summary: "Requests on c wait for the disk."}
  - name: TesseraMainThreadBusy
    interval: 1m
    input_series:
      - {series: 'redis_cpu_user_main_thread_seconds_total{job="tessera",instance="a"}', values: 0+40x10}
      - {series: 'redis_cpu_user_main_thread_seconds_total{job="tessera",instance="b"}', values: 0+20x10}
      - {series: 'redis_cpu_sys_main_thread_seconds_total{job="tessera",instance="a"}', values: 0+15x10}
      - {series: 'redis_cpu_sys_main_thread_seconds_total{job="tessera",instance="b"}', values: 0+15x10}
    alert_rule_test:
      - {alertname: TesseraMainThreadBusy, eval_time: 0m}
      - alertname: TesseraMainThreadBusy
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "The main thread of a is hardly ever idle. See tessera-cluster top."}
  - name: TesseraHostStarved
    interval: 1m
    input_series:
      - {series: 'redis_cpu_wait_main_thread_seconds_total{job="tessera",instance="a"}', values: 0+40x10}
      - {series: 'redis_cpu_wait_main_thread_seconds_total{job="tessera",instance="b"}', values: 0+5x10}
    alert_rule_test:
      - {alertname: TesseraHostStarved, eval_time: 0m}
      - alertname: TesseraHostStarved
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "a waits for a processor. Check its CPU limit and its host."}
  - name: TesseraConnectionsAlmostFull
    interval: 1m
    input_series:
      - {series: 'redis_connected_clients{job="tessera",instance="a"}', values: 490x10}
      - {series: 'redis_connected_clients{job="tessera",instance="b"}', values: 400x10}
      - {series: 'redis_max_clients{job="tessera",instance="a"}', values: 500x10}
      - {series: 'redis_max_clients{job="tessera",instance="b"}', values: 500x10}
    alert_rule_test:
      - {alertname: TesseraConnectionsAlmostFull, eval_time: 0m}
      - alertname: TesseraConnectionsAlmostFull
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "a uses 98% of maxclients."}
  - name: TesseraDiskAlmostFull
    interval: 1m
    input_series:
      - {series: 'redis_disk_free_bytes{job="tessera",instance="a"}', values: 5x10}
      - {series: 'redis_disk_free_bytes{job="tessera",instance="b"}', values: 0x10}
      - {series: 'redis_disk_size_bytes{job="tessera",instance="a"}', values: 100x10}
      - {series: 'redis_disk_size_bytes{job="tessera",instance="b"}', values: 0x10}
    alert_rule_test:
      - {alertname: TesseraDiskAlmostFull, eval_time: 0m}
      - alertname: TesseraDiskAlmostFull
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "The volume of a has 5% free."}
  - name: TesseraEventRepeats
    interval: 1m
    input_series:
      - {series: 'redis_repeated_events{job="tessera",instance="a",kind="crash"}', values: 1 4x9}
      - {series: 'redis_repeated_events{job="tessera",instance="b",kind="crash"}', values: 1x10}
    alert_rule_test:
      - {alertname: TesseraEventRepeats, eval_time: 0m}
      - alertname: TesseraEventRepeats
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning, kind: crash}
            exp_annotations: {summary: "a has had 4 events of the kind crash within 15 minutes."}
  - name: TesseraNodeFlaps
    interval: 1m
    input_series:
      - {series: 'redis_repeated_events{job="tessera",instance="a",kind="node_failure"}', values: 1 2}
      - {series: 'redis_repeated_events{job="tessera",instance="b",kind="node_failure"}', values: 1 2}
    alert_rule_test:
      - {alertname: TesseraNodeFlaps, eval_time: 0m}
      - alertname: TesseraNodeFlaps
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: tessera, severity: warning}
            exp_annotations: {summary: "A node keeps failing and returning. tessera-cluster status names it."}
  - name: TesseraDown
    interval: 1m
    input_series:
      - {series: 'up{job="tessera",instance="a"}', values: 1 0 1 0 0 0}
      - {series: 'up{job="tessera",instance="b"}', values: 1x5}
    alert_rule_test:
      - {alertname: TesseraDown, eval_time: 1m}
      - {alertname: TesseraDown, eval_time: 4m}
      - alertname: TesseraDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "a does not respond."}
  - name: TesseraAbsent
    interval: 1m
    input_series:
      - {series: 'redis_up{job="tessera",instance="a"}', values: 1 stale}
      - {series: 'redis_up{job="tessera",instance="b"}', values: 1 1 1 1 stale}
    alert_rule_test:
      - {alertname: TesseraAbsent, eval_time: 3m}
      - {alertname: TesseraAbsent, eval_time: 5m}
      - alertname: TesseraAbsent
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: tessera, severity: critical}
            exp_annotations: {summary: "No server responds."}
  - name: TesseraGroupHasNoPrimary
    interval: 1m
    input_series:
      - {series: 'redis_failover_group_serves_writes{job="tessera",instance="a"}', values: 1 0 0 0 0}
      - {series: 'redis_failover_group_serves_writes{job="tessera",instance="b"}', values: 0 1 1 0 0}
    alert_rule_test:
      - {alertname: TesseraGroupHasNoPrimary, eval_time: 2m}
      - {alertname: TesseraGroupHasNoPrimary, eval_time: 3m}
      - alertname: TesseraGroupHasNoPrimary
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: tessera, severity: critical}
            exp_annotations: {summary: "The failover group accepts no writes. /readyz of each member gives the reason."}
  - name: TesseraGroupMemberMissing
    interval: 1m
    input_series:
      - {series: 'redis_failover_group_voters{job="tessera",instance="a"}', values: 3x25}
      - {series: 'redis_failover_group_reachable_voters{job="tessera",instance="a"}', values: 3x11 2x13}
    alert_rule_test:
      - {alertname: TesseraGroupMemberMissing, eval_time: 11m}
      - {alertname: TesseraGroupMemberMissing, eval_time: 21m}
      - alertname: TesseraGroupMemberMissing
        eval_time: 22m
        exp_alerts:
          - exp_labels: {job: tessera, severity: warning}
            exp_annotations: {summary: "1 of the failover group's members cannot be reached."}
  - name: TesseraClusterDown
    interval: 1m
    input_series:
      - {series: 'redis_cluster_state{job="tessera",instance="a"}', values: 1 1 1 0 0}
      - {series: 'redis_cluster_state{job="tessera",instance="b"}', values: 0x4}
    alert_rule_test:
      - {alertname: TesseraClusterDown, eval_time: 2m}
      - {alertname: TesseraClusterDown, eval_time: 3m}
      - alertname: TesseraClusterDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: tessera, severity: critical}
            exp_annotations: {summary: "The cluster does not serve all slots."}
  - name: TesseraClusterNotInShape
    interval: 1m
    input_series:
      - {series: 'redis_cluster_plan_done{job="tessera",instance="a"}', values: 1x34 0x35}
    alert_rule_test:
      - {alertname: TesseraClusterNotInShape, eval_time: 34m}
      - {alertname: TesseraClusterNotInShape, eval_time: 64m}
      - alertname: TesseraClusterNotInShape
        eval_time: 65m
        exp_alerts:
          - exp_labels: {job: tessera, severity: warning}
            exp_annotations: {summary: "The cluster lacks nodes or is still moving slots. CLUSTER PLAN says what it waits for."}
  - name: TesseraReplicaNotSynchronised
    interval: 1m
    input_series:
      - {series: 'redis_master_link_up{job="tessera",instance="a",master_host="old"}', values: 0x4 stale}
      - {series: 'redis_master_link_up{job="tessera",instance="a",master_host="new"}', values: _x5 0x6}
      - {series: 'redis_master_link_up{job="tessera",instance="b"}', values: 1x11}
    alert_rule_test:
      - {alertname: TesseraReplicaNotSynchronised, eval_time: 9m}
      - alertname: TesseraReplicaNotSynchronised
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "a is not synchronised with its primary."}
  - name: TesseraTooFewSynchronousReplicas
    interval: 1m
    input_series:
      - {series: 'redis_sync_accepts_writes{job="tessera",instance="a"}', values: 1 0 1 0 0 0}
      - {series: 'redis_sync_accepts_writes{job="tessera",instance="b"}', values: 1x5}
    alert_rule_test:
      - {alertname: TesseraTooFewSynchronousReplicas, eval_time: 1m}
      - {alertname: TesseraTooFewSynchronousReplicas, eval_time: 4m}
      - alertname: TesseraTooFewSynchronousReplicas
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: critical}
            exp_annotations: {summary: "a refuses writes, because too few replicas are in sync."}
  - name: TesseraNodesHaveOtherUsers
    interval: 1m
    input_series:
      - {series: 'redis_nodes_with_other_users{job="tessera",instance="a"}', values: 1 1 0 1x10}
      - {series: 'redis_nodes_with_other_users{job="tessera",instance="b"}', values: 2 2 0 2x10}
    alert_rule_test:
      - {alertname: TesseraNodesHaveOtherUsers, eval_time: 12m}
      - alertname: TesseraNodesHaveOtherUsers
        eval_time: 13m
        exp_alerts:
          - exp_labels: {job: tessera, severity: warning}
            exp_annotations: {summary: The nodes do not all have the same users.}
  - name: TesseraNodesHaveOtherFunctions
    interval: 1m
    input_series:
      - {series: 'redis_nodes_with_other_functions{job="tessera",instance="a"}', values: 1 1 0 1x10}
      - {series: 'redis_nodes_with_other_functions{job="tessera",instance="b"}', values: 2 2 0 2x10}
    alert_rule_test:
      - {alertname: TesseraNodesHaveOtherFunctions, eval_time: 12m}
      - alertname: TesseraNodesHaveOtherFunctions
        eval_time: 13m
        exp_alerts:
          - exp_labels: {job: tessera, severity: warning}
            exp_annotations: {summary: The nodes do not all have the same functions.}
  - name: TesseraNodesHaveOtherOptions
    interval: 1m
    input_series:
      - {series: 'redis_nodes_with_other_options{job="tessera",instance="a"}', values: 1 1 0 1x10}
      - {series: 'redis_nodes_with_other_options{job="tessera",instance="b"}', values: 2 2 0 2x10}
    alert_rule_test:
      - {alertname: TesseraNodesHaveOtherOptions, eval_time: 12m}
      - alertname: TesseraNodesHaveOtherOptions
        eval_time: 13m
        exp_alerts:
          - exp_labels: {job: tessera, severity: warning}
            exp_annotations: {summary: The nodes do not all have the same options.}
  - name: TesseraCannotSave
    interval: 1m
    input_series:
      - {series: 'redis_aof_last_write_status{job="tessera",instance="a"}', values: 1 1 1 0 0}
      - {series: 'redis_aof_last_bgrewrite_status{job="tessera",instance="a"}', values: 1x4}
      - {series: 'redis_rdb_last_bgsave_status{job="tessera",instance="a"}', values: 1x4}
    alert_rule_test:
      - {alertname: TesseraCannotSave, eval_time: 2m}
      - {alertname: TesseraCannotSave, eval_time: 3m}
      - alertname: TesseraCannotSave
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: critical}
            exp_annotations: {summary: "a cannot write its files. Its disk may be full."}
  - name: TesseraMemoryAlmostFull
    interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{job="tessera",instance="a"}', values: 85x5 95x6}
      - {series: 'redis_memory_max_bytes{job="tessera",instance="a"}', values: 100x12}
      - {series: 'redis_instance_info{job="tessera",instance="a",maxmemory_policy="noeviction"}', values: 1x12}
      - {series: 'redis_memory_used_bytes{job="tessera",instance="cache"}', values: 99x12}
      - {series: 'redis_memory_max_bytes{job="tessera",instance="cache"}', values: 100x12}
      - {series: 'redis_instance_info{job="tessera",instance="cache",maxmemory_policy="allkeys-lru"}', values: 1x12}
      - {series: 'redis_memory_used_bytes{job="tessera",instance="unlimited"}', values: 99x12}
      - {series: 'redis_memory_max_bytes{job="tessera",instance="unlimited"}', values: 0x12}
      - {series: 'redis_instance_info{job="tessera",instance="unlimited",maxmemory_policy="noeviction"}', values: 1x12}
      - {series: 'redis_memory_used_bytes{job="tessera",instance="tiered"}', values: 99x12}
      - {series: 'redis_memory_max_bytes{job="tessera",instance="tiered"}', values: 100x12}
      - {series: 'redis_tiering_value_bytes{job="tessera",instance="tiered"}', values: 50x12}
      - {series: 'redis_tiering_capacity_bytes{job="tessera",instance="tiered"}', values: 100x12}
      - {series: 'redis_instance_info{job="tessera",instance="tiered",maxmemory_policy="noeviction"}', values: 1x12}
    alert_rule_test:
      - {alertname: TesseraMemoryAlmostFull, eval_time: 5m}
      - {alertname: TesseraMemoryAlmostFull, eval_time: 10m}
      - alertname: TesseraMemoryAlmostFull
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "a uses 95% of maxmemory, and will refuse writes at 100%."}
  - name: TesseraTieringDiskAlmostFull
    interval: 1m
    input_series:
      - {series: 'redis_tiering_value_bytes{job="tessera",instance="a"}', values: 85x5 95x6}
      - {series: 'redis_tiering_capacity_bytes{job="tessera",instance="a"}', values: 100x12}
      - {series: 'redis_instance_info{job="tessera",instance="a",maxmemory_policy="noeviction"}', values: 1x12}
      - {series: 'redis_tiering_value_bytes{job="tessera",instance="cache"}', values: 99x12}
      - {series: 'redis_tiering_capacity_bytes{job="tessera",instance="cache"}', values: 100x12}
      - {series: 'redis_instance_info{job="tessera",instance="cache",maxmemory_policy="allkeys-adaptive"}', values: 1x12}
    alert_rule_test:
      - {alertname: TesseraTieringDiskAlmostFull, eval_time: 10m}
      - alertname: TesseraTieringDiskAlmostFull
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "a has filled 95% of its disk capacity for values. Raise tiering-max-size, or add shards."}
  - name: TesseraKeysAlmostFillMemory
    interval: 1m
    input_series:
      - {series: 'redis_data_bytes{job="tessera",instance="a"}', values: 85x5 95x6}
      - {series: 'redis_data_capacity_bytes{job="tessera",instance="a"}', values: 100x12}
      - {series: 'redis_tiering_value_bytes{job="tessera",instance="a"}', values: 50x12}
      - {series: 'redis_tiering_capacity_bytes{job="tessera",instance="a"}', values: 1000x12}
      - {series: 'redis_instance_info{job="tessera",instance="a",maxmemory_policy="noeviction"}', values: 1x12}
      - {series: 'redis_data_bytes{job="tessera",instance="cache"}', values: 85x5 95x6}
      - {series: 'redis_data_capacity_bytes{job="tessera",instance="cache"}', values: 100x12}
      - {series: 'redis_tiering_value_bytes{job="tessera",instance="cache"}', values: 50x12}
      - {series: 'redis_tiering_capacity_bytes{job="tessera",instance="cache"}', values: 1000x12}
      - {series: 'redis_instance_info{job="tessera",instance="cache",maxmemory_policy="allkeys-lru"}', values: 1x12}
    alert_rule_test:
      - {alertname: TesseraKeysAlmostFillMemory, eval_time: 10m}
      - alertname: TesseraKeysAlmostFillMemory
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "a is at 95% of its capacity, although its disk has space. Raise maxmemory, or add shards."}
  - name: TesseraReplicaTooSmall
    interval: 1m
    input_series:
      - {series: 'redis_data_bytes{job="tessera",instance="a"}', values: 105x5 200x6}
      - {series: 'redis_data_capacity_bytes{job="tessera",instance="a"}', values: 100x12}
      - {series: 'redis_instance_info{job="tessera",instance="a",role="slave"}', values: 1x12}
      - {series: 'redis_data_bytes{job="tessera",instance="unlimited"}', values: 105x5 200x6}
      - {series: 'redis_data_capacity_bytes{job="tessera",instance="unlimited"}', values: 0x12}
      - {series: 'redis_instance_info{job="tessera",instance="unlimited",role="slave"}', values: 1x12}
    alert_rule_test:
      - {alertname: TesseraReplicaTooSmall, eval_time: 10m}
      - alertname: TesseraReplicaTooSmall
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "a holds 200% of its capacity. As a primary it would evict keys or refuse writes."}
  - name: TesseraTieringDiskFails
    interval: 1m
    input_series:
      - {series: 'redis_tiering_disk_ok{job="tessera",instance="a"}', values: 1 1 0 0}
    alert_rule_test:
      - {alertname: TesseraTieringDiskFails, eval_time: 2m}
      - alertname: TesseraTieringDiskFails
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: critical}
            exp_annotations: {summary: "a cannot use the disk of tiering-dir. Fail over, and check the disk."}
  - name: TesseraTieringDamagedRecords
    interval: 1m
    input_series:
      - {series: 'redis_tiering_damaged_records{job="tessera",instance="a"}', values: 0 0 2}
    alert_rule_test:
      - {alertname: TesseraTieringDamagedRecords, eval_time: 1m}
      - alertname: TesseraTieringDamagedRecords
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: critical}
            exp_annotations: {summary: "a has damaged values on its disk. Fail over or restart it, or overwrite or delete the keys in its log."}
  - name: TesseraRefusesConnections
    interval: 1m
    input_series:
      - {series: 'redis_rejected_connections_total{job="tessera",instance="a"}', values: 4 4 4 9x8}
    alert_rule_test:
      - {alertname: TesseraRefusesConnections, eval_time: 2m}
      - {alertname: TesseraRefusesConnections, eval_time: 10m}
      - alertname: TesseraRefusesConnections
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "a has refused connections. Check maxclients."}
  - name: TesseraCertificateExpiresSoon
    interval: 1m
    input_series:
      - {series: 'redis_tls_server_cert_expires_in_seconds{job="tessera",instance="a"}', values: 700000 600000}
      - {series: 'redis_tls_server_cert_expires_in_seconds{job="tessera",instance="plain"}', values: 0 0}
    alert_rule_test:
      - {alertname: TesseraCertificateExpiresSoon, eval_time: 0m}
      - alertname: TesseraCertificateExpiresSoon
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: warning}
            exp_annotations: {summary: "The certificate of a expires within a week."}
  - name: TesseraCertificateExpired
    interval: 1m
    input_series:
      - {series: 'redis_tls_server_cert_expires_in_seconds{job="tessera",instance="a"}', values: 30 0}
      - {series: 'redis_tls_server_cert_expires_in_seconds{job="tessera",instance="restarted"}', values: _ 0}
      - {series: 'redis_tls_ca_cert_expires_in_seconds{job="tessera",instance="restarted"}', values: _ 900000}
      - {series: 'redis_tls_server_cert_expires_in_seconds{job="tessera",instance="plain"}', values: 0 0}
      - {series: 'redis_tls_ca_cert_expires_in_seconds{job="tessera",instance="plain"}', values: 0 0}
    alert_rule_test:
      - {alertname: TesseraCertificateExpired, eval_time: 0m}
      - alertname: TesseraCertificateExpired
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: tessera, instance: a, severity: critical}
            exp_annotations: {summary: "The certificate of a has expired."}
          - exp_labels: {job: tessera, instance: restarted, severity: critical}
            exp_annotations: {summary: "The certificate of restarted has expired."}
  - name: TesseraFollowerDown
    interval: 1m
    input_series:
      - {series: 'up{job="tessera-followers",instance="a"}', values: 1 0 0 0}
    alert_rule_test:
      - {alertname: TesseraFollowerDown, eval_time: 2m}
      - alertname: TesseraFollowerDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: tessera-followers, instance: a, severity: warning}
            exp_annotations: {summary: "The copy or backup on a does not respond."}
  - name: TesseraCopyBehind
    interval: 1m
    input_series:
      - {series: 'tessera_copy_lag_seconds{job="tessera-followers",instance="a"}', values: 0 70 70 70}
      - {series: 'tessera_copy_complete{job="tessera-followers",instance="a"}', values: 1 1 1 1}
      - {series: 'tessera_copy_lag_seconds{job="tessera-followers",instance="new"}', values: 70 130 190 250}
      - {series: 'tessera_copy_complete{job="tessera-followers",instance="new"}', values: 0 0 0 0}
    alert_rule_test:
      - {alertname: TesseraCopyBehind, eval_time: 2m}
      - alertname: TesseraCopyBehind
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: tessera-followers, instance: a, severity: warning}
            exp_annotations: {summary: "The copy on a is behind its source."}
  - name: TesseraBackupBehind
    interval: 1m
    input_series:
      - {series: 'tessera_backup_lag_seconds{job="tessera-followers",instance="a"}', values: 0 70 70 70}
      - {series: 'tessera_backup_complete{job="tessera-followers",instance="a"}', values: 1 1 1 1}
      - {series: 'tessera_backup_lag_seconds{job="tessera-followers",instance="new"}', values: 70 130 190 250}
      - {series: 'tessera_backup_complete{job="tessera-followers",instance="new"}', values: 0 0 0 0}
    alert_rule_test:
      - {alertname: TesseraBackupBehind, eval_time: 2m}
      - alertname: TesseraBackupBehind
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: tessera-followers, instance: a, severity: warning}
            exp_annotations: {summary: "The backup on a is behind its source."}
  - name: TesseraBackupNotUploaded
    interval: 1m
    input_series:
      - {series: 'tessera_backup_upload_lag_seconds{job="tessera-followers",instance="a"}', values: 590+60x6}
      - {series: 'tessera_backup_complete{job="tessera-followers",instance="a"}', values: 1+0x6}
    alert_rule_test:
      - {alertname: TesseraBackupNotUploaded, eval_time: 5m}
      - alertname: TesseraBackupNotUploaded
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: tessera-followers, instance: a, severity: warning}
            exp_annotations: {summary: "The backup on a does not reach its object store."}
  - name: TesseraBackupHasGap
    interval: 1m
    input_series:
      - {series: 'tessera_backup_last_gap_timestamp_seconds{job="tessera-followers",instance="a"}', values: 0 30+0x70}
    alert_rule_test:
      - {alertname: TesseraBackupHasGap, eval_time: 65m}
      - alertname: TesseraBackupHasGap
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: tessera-followers, instance: a, severity: warning}
            exp_annotations: {summary: "The backup on a has a new gap. See tessera-cluster history."}
  - name: TesseraBackupSnapshotMissing
    interval: 1m
    input_series:
      - {series: 'tessera_backup_snapshot_overdue_seconds{job="tessera-followers",instance="a"}', values: 3590 3650}
    alert_rule_test:
      - {alertname: TesseraBackupSnapshotMissing, eval_time: 0m}
      - alertname: TesseraBackupSnapshotMissing
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: tessera-followers, instance: a, severity: warning}
            exp_annotations: {summary: "The snapshot of the backup on a is more than an hour late."}
  - name: TesseraScheduledBackupMissing
    interval: 1m
    input_series:
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="tessera-backup",namespace="good"}', values: 10+0x400}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="tessera-backup",namespace="good"}', values: 20+0x400}
      - {series: 'kube_cronjob_next_schedule_time{cronjob="tessera-backup",namespace="good"}', values: 86400+0x400}
      - {series: 'kube_cronjob_status_last_schedule_time{cronjob="tessera-backup",namespace="failed"}', values: 10+0x400}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="tessera-backup",namespace="failed"}', values: 5+0x400}
      - {series: 'kube_cronjob_next_schedule_time{cronjob="tessera-backup",namespace="skipped"}', values: 10+0x400}
    alert_rule_test:
      - {alertname: TesseraScheduledBackupMissing, eval_time: 5h}
      - alertname: TesseraScheduledBackupMissing
        eval_time: 370m
        exp_alerts:
          - exp_labels: {cronjob: tessera-backup, namespace: failed, severity: warning}
            exp_annotations: {summary: "The scheduled backup tessera-backup has not succeeded."}
          - exp_labels: {cronjob: tessera-backup, namespace: skipped, severity: warning}
            exp_annotations: {summary: "The scheduled backup tessera-backup has not succeeded."}
