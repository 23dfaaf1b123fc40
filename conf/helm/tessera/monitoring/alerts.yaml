# Prometheus alert rules for Tessera. They assume one deployment in a job named tessera; the chart puts in the release's own
# job and namespace. Their unit tests are in tests/scenarios/deployment/alerts_test.yaml.
groups:
  - name: tessera
    rules:
      # Errors.
      - alert: TesseraRequestsFail
        expr: >-
          rate(redis_client_failures_total{job="tessera"}[2m]) / rate(redis_client_requests_total{job="tessera"}[2m]) > 0.01
          and rate(redis_client_failures_total{job="tessera"}[2m]) > 0.15
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails {{ $value | humanizePercentage }} of its requests. tessera-cluster status names the error."
      - alert: TesseraManyRequestsFail
        expr: >-
          rate(redis_client_failures_total{job="tessera"}[2m]) / rate(redis_client_requests_total{job="tessera"}[2m]) > 0.25
          and rate(redis_client_failures_total{job="tessera"}[2m]) > 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} fails {{ $value | humanizePercentage }} of its requests. tessera-cluster status names the error."
      # Waits.
      - alert: TesseraRequestsWait
        expr: >-
          redis_client_stuck_ratio{job="tessera"} > 0.2
          or rate(redis_client_wait_seconds_total{job="tessera"}[2m])
          > ignoring (cause) group_left 0.02 * (rate(redis_client_requests_total{job="tessera"}[2m]) > 1)
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Requests on {{ $labels.instance }} wait for {{ $labels.cause }}."
      # Saturation. The rules for memory, tiering and certificates are further below.
      - alert: TesseraMainThreadBusy
        expr: >-
          rate(redis_cpu_user_main_thread_seconds_total{job="tessera"}[2m]) + rate(redis_cpu_sys_main_thread_seconds_total{job="tessera"}[2m]) > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The main thread of {{ $labels.instance }} is hardly ever idle. See tessera-cluster top."
      - alert: TesseraHostStarved
        expr: rate(redis_cpu_wait_main_thread_seconds_total{job="tessera"}[2m]) > 0.4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} waits for a processor. Check its CPU limit and its host."
      - alert: TesseraConnectionsAlmostFull
        expr: redis_connected_clients{job="tessera"} / redis_max_clients{job="tessera"} > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxclients."
      - alert: TesseraDiskAlmostFull
        expr: redis_disk_free_bytes{job="tessera"} / (redis_disk_size_bytes{job="tessera"} > 0) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The volume of {{ $labels.instance }} has {{ $value | humanizePercentage }} free."
      # Repetition.
      - alert: TesseraEventRepeats
        expr: >-
          redis_repeated_events{job="tessera",kind="crash"} >= 2
          or redis_repeated_events{job="tessera",kind=~"role_change|full_sync"} >= 3
          or redis_repeated_events{job="tessera",kind="restart"} >= 4
          or redis_repeated_events{job="tessera",kind="partial_sync"} >= 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has had {{ $value }} events of the kind {{ $labels.kind }} within 15 minutes."
      - alert: TesseraNodeFlaps
        expr: max by (namespace, job) (redis_repeated_events{job="tessera",kind="node_failure"}) >= 2
        labels: {severity: warning}
        annotations:
          summary: A node keeps failing and returning. tessera-cluster status names it.
      # The state of the nodes.
      - alert: TesseraDown
        expr: up{job="tessera"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not respond."
      - alert: TesseraAbsent
        expr: absent(redis_up{job="tessera"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No server responds.
      - alert: TesseraGroupHasNoPrimary
        expr: max by (namespace, job) (redis_failover_group_serves_writes{job="tessera"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The failover group accepts no writes. /readyz of each member gives the reason.
      - alert: TesseraGroupMemberMissing
        expr: max by (namespace, job) (redis_failover_group_voters{job="tessera"} - redis_failover_group_reachable_voters{job="tessera"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} of the failover group's members cannot be reached."
      - alert: TesseraClusterDown
        expr: max by (namespace, job) (redis_cluster_state{job="tessera"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster does not serve all slots.
      - alert: TesseraClusterNotInShape
        expr: min by (namespace, job) (redis_cluster_plan_done{job="tessera"}) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The cluster lacks nodes or is still moving slots. CLUSTER PLAN says what it waits for.
      - alert: TesseraReplicaNotSynchronised
        expr: max without (master_host, master_port) (redis_master_link_up{job="tessera"}) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not synchronised with its primary."
      - alert: TesseraTooFewSynchronousReplicas
        expr: redis_sync_accepts_writes{job="tessera"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes, because too few replicas are in sync."
      - alert: TesseraNodesHaveOtherUsers
        expr: max by (namespace, job) (redis_nodes_with_other_users{job="tessera"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The nodes do not all have the same users.
      - alert: TesseraNodesHaveOtherFunctions
        expr: max by (namespace, job) (redis_nodes_with_other_functions{job="tessera"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The nodes do not all have the same functions.
      - alert: TesseraNodesHaveOtherOptions
        expr: max by (namespace, job) (redis_nodes_with_other_options{job="tessera"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The nodes do not all have the same options.
      - alert: TesseraCannotSave
        expr: redis_aof_last_write_status{job="tessera"} * redis_aof_last_bgrewrite_status{job="tessera"} * redis_rdb_last_bgsave_status{job="tessera"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its files. Its disk may be full."
      # A cache is meant to be full. So is the memory of a node that can still move values to its disk.
      - alert: TesseraMemoryAlmostFull
        expr: >-
          redis_memory_used_bytes{job="tessera"} / (redis_memory_max_bytes{job="tessera"} > 0) > 0.9
          and on (namespace, job, instance) redis_instance_info{job="tessera",maxmemory_policy="noeviction"}
          unless on (namespace, job, instance) redis_tiering_value_bytes{job="tessera"} / redis_tiering_capacity_bytes{job="tessera"} <= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxmemory, and will refuse writes at 100%."
      - alert: TesseraTieringDiskAlmostFull
        expr: >-
          redis_tiering_value_bytes{job="tessera"} / redis_tiering_capacity_bytes{job="tessera"} > 0.9
          and on (namespace, job, instance) redis_instance_info{job="tessera",maxmemory_policy="noeviction"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has filled {{ $value | humanizePercentage }} of its disk capacity for values. Raise tiering-max-size, or add shards."
      - alert: TesseraKeysAlmostFillMemory
        expr: >-
          redis_data_bytes{job="tessera"} / (redis_data_capacity_bytes{job="tessera"} > 0) > 0.9
          and on (namespace, job, instance) redis_instance_info{job="tessera",maxmemory_policy="noeviction"}
          and on (namespace, job, instance) redis_tiering_value_bytes{job="tessera"} / redis_tiering_capacity_bytes{job="tessera"} <= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of its capacity, although its disk has space. Raise maxmemory, or add shards."
      - alert: TesseraReplicaTooSmall
        expr: >-
          redis_data_bytes{job="tessera"} / (redis_data_capacity_bytes{job="tessera"} > 0) > 1.1
          and on (namespace, job, instance) redis_instance_info{job="tessera",role="slave"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value | humanizePercentage }} of its capacity. As a primary it would evict keys or refuse writes."
      - alert: TesseraTieringDiskFails
        expr: redis_tiering_disk_ok{job="tessera"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use the disk of tiering-dir. Fail over, and check the disk."
      - alert: TesseraTieringDamagedRecords
        expr: redis_tiering_damaged_records{job="tessera"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged values on its disk. Fail over or restart it, or overwrite or delete the keys in its log."
      - alert: TesseraRefusesConnections
        expr: increase(redis_rejected_connections_total{job="tessera"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has refused connections. Check maxclients."
      - alert: TesseraCertificateExpiresSoon
        expr: 0 < redis_tls_server_cert_expires_in_seconds{job="tessera"} < 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within a week."
      # The metric is also 0 without TLS. A server with TLS has had a valid certificate, or has a valid authority.
      - alert: TesseraCertificateExpired
        expr: >-
          redis_tls_server_cert_expires_in_seconds{job="tessera"} == 0
          and (max_over_time(redis_tls_server_cert_expires_in_seconds{job="tessera"}[7d]) > 0
          or redis_tls_ca_cert_expires_in_seconds{job="tessera"} > 0)
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.instance }} has expired."
  # For `tessera-cluster copy --follow` and `backup --follow`, in a job named tessera-followers.
  - name: tessera-followers
    rules:
      - alert: TesseraFollowerDown
        expr: up{job="tessera-followers"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The copy or backup on {{ $labels.instance }} does not respond."
      # The first snapshot gets an hour.
      - alert: TesseraCopyBehind
        expr: tessera_copy_lag_seconds{job="tessera-followers"} > 3600 - 3540 * tessera_copy_complete{job="tessera-followers"}
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The copy on {{ $labels.instance }} is behind its source."
      - alert: TesseraBackupBehind
        expr: tessera_backup_lag_seconds{job="tessera-followers"} > 60 and tessera_backup_complete{job="tessera-followers"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The backup on {{ $labels.instance }} is behind its source."
      - alert: TesseraBackupNotUploaded
        expr: tessera_backup_upload_lag_seconds{job="tessera-followers"} > 600 and tessera_backup_complete{job="tessera-followers"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup on {{ $labels.instance }} does not reach its object store."
      # A process that has restarted counts its gap before it is scraped for the first time.
      - alert: TesseraBackupHasGap
        expr: time() - (tessera_backup_last_gap_timestamp_seconds{job="tessera-followers"} > 0) < 3600
        labels: {severity: warning}
        annotations:
          summary: "The backup on {{ $labels.instance }} has a new gap. See tessera-cluster history."
      - alert: TesseraBackupSnapshotMissing
        expr: tessera_backup_snapshot_overdue_seconds{job="tessera-followers"} > 3600
        labels: {severity: warning}
        annotations:
          summary: "The snapshot of the backup on {{ $labels.instance }} is more than an hour late."
      # These series are from kube-state-metrics. Failed runs and runs that have not started both count.
      - alert: TesseraScheduledBackupMissing
        expr: >-
          (kube_cronjob_status_last_schedule_time{cronjob="tessera-backup"}
          unless kube_cronjob_status_last_successful_time{cronjob="tessera-backup"} >= kube_cronjob_status_last_schedule_time{cronjob="tessera-backup"})
          or kube_cronjob_next_schedule_time{cronjob="tessera-backup"} < time()
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "The scheduled backup {{ $labels.cronjob }} has not succeeded."
