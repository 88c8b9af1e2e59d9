# Alerts for Prometheus: name this file under `rule_files`. They expect the job name "quorate".
# Rules about a whole cluster tell clusters apart by the target labels `cluster`, `namespace` and `service`.
groups:
  - name: quorate
    rules:
      - alert: QuorateNodeDown
        expr: up{job="quorate"} == 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} does not answer Prometheus."}
      - alert: QuorateNoQuorum
        expr: quorate_slots_without_quorum > 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} slots cannot be written through {{ $labels.instance }}."}
      - alert: QuorateSlotsLackCopies
        expr: max by (job, cluster, namespace, service) (quorate_slots_under_replicated) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} slots lack copies; quorate-server --status names the nodes."}
      - alert: QuoratePeerUnwell
        expr: quorate_peer_healthy == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot copy changes to {{ $labels.address }}."}
      - alert: QuorateNotReady
        expr: quorate_ready == 0
        for: 30m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} does not serve all of its data; INFO progress says why."}
      - alert: QuorateDiskRefusesWrites
        expr: redis_aof_last_write_status == 0 or redis_aof_last_bgrewrite_status == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The disk of {{ $labels.instance }} is full or fails."}
      - alert: QuorateWritesRefused
        expr: quorate_max_disk_reached == 1 or quorate_maxmemory_reached == 1 or quorate_paused_seconds > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has reached max-disk or maxmemory, or its writes are paused."}
      - alert: QuorateDiskLow
        expr: quorate_disk_free_bytes < 10 * 2^30 and quorate_disk_free_bytes / quorate_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free."}
      - alert: QuorateDiskNearlyFull
        expr: quorate_disk_free_bytes < 2^30 and quorate_disk_free_bytes / quorate_disk_size_bytes < 0.02
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free, and will soon refuse writes."}
      # The resident memory is anonymous memory only. It excludes the page cache, which the kernel can reclaim.
      - alert: QuorateMemoryNearContainerLimit
        expr: redis_memory_used_rss_bytes / quorate_container_memory_limit_bytes > 0.9
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its container's memory limit, at which the kernel kills it."}
      - alert: QuorateMaxmemoryDoesNotFit
        expr: quorate_container_memory_needed_bytes > quorate_container_memory_limit_bytes
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The maxmemory of {{ $labels.instance }} needs a container with a memory limit of at least {{ $value | humanize1024 }}B."}
      - alert: QuorateCertificateExpiresSoon
        expr: (quorate_tls_certificate_expiry_timestamp_seconds > 0) - time() > 0 <= 14 * 86400
        labels: {severity: warning}
        annotations: {summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."}
      - alert: QuorateCertificateExpired
        expr: time() - (quorate_tls_certificate_expiry_timestamp_seconds > 0) >= 0
        labels: {severity: critical}
        annotations: {summary: "The certificate of {{ $labels.instance }} expired {{ $value | humanizeDuration }} ago."}
      # Nodes store the time on disk. The rule looks back for a day for those that have none.
      - alert: QuorateBackupStale
        expr: time() - (max by (job, cluster, namespace, service) (max_over_time(quorate_backup_last_timestamp_seconds[1d])) > 0) > 600
        labels: {severity: warning}
        annotations: {summary: "The last restore point of the backup is {{ $value | humanizeDuration }} old."}
      - alert: QuorateSourceLinkDown
        expr: redis_master_link_up == 0 and quorate_members or quorate_master_shards_up < quorate_master_shards
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} does not receive the changes of a master that the cluster follows."}
      - alert: QuorateSourceLags
        expr: quorate_master_lag_bytes > 16 * 2^20
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is {{ $value | humanize1024 }}B behind the master that the cluster follows."}
      - alert: QuorateDamagedRows
        expr: increase(quorate_damaged_rows_total[10m]) > 0
        labels: {severity: critical}
        annotations: {summary: "The disk of {{ $labels.instance }} has lost or changed data."}
      - alert: QuorateDataLeftOut
        expr: quorate_left_out_commands + quorate_left_out_keys > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} lacks {{ $value }} commands or keys of the server that it replicated or loaded."}
      - alert: QuorateUncertainWrites
        expr: rate(quorate_quorum_writes_uncertain_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Writes at {{ $labels.instance }} keep getting too few copies."}
      - alert: QuorateSlowWrites
        expr: rate(quorate_quorum_write_wait_seconds_total[5m]) / rate(quorate_quorum_write_waits_total[5m]) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Writes at {{ $labels.instance }} wait {{ $value | humanizeDuration }} for their copies."}
      - alert: QuoratePeerLags
        expr: quorate_peer_lag_seconds > 5 and quorate_peer_healthy == 1
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.address }} is {{ $value | humanizeDuration }} behind {{ $labels.instance }}."}
      - alert: QuorateRegionLinkDown
        expr: quorate_region_link_up == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has no link to region {{ $labels.link }}. DYN.REGIONS says why."}
      - alert: QuorateRegionLags
        expr: quorate_region_lag_seconds > 10 and quorate_region_link_up == 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Region {{ $labels.link }} is {{ $value | humanizeDuration }} behind {{ $labels.instance }}."}
      - alert: QuorateClockIsWrong
        expr: quorate_clock_wrong == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The clock of {{ $labels.instance }} differs from those of the other nodes, so it coordinates nothing."}
      - alert: QuorateRegionClockSkew
        expr: abs(quorate_region_clock_skew_seconds) > 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The clocks of {{ $labels.instance }} and region {{ $labels.link }} differ by {{ $value | humanizeDuration }}."}
      - alert: QuorateTooManyClients
        expr: redis_connected_clients / redis_config_maxclients > 0.9 and quorate_members
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has nearly reached maxclients."}
