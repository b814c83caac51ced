# Alert rules for Prometheus. docs/OPERATIONS.md#alerts says what to do for each. The name of the scrape job begins with "loglane".
groups:
  - name: loglane
    rules:
      - alert: LoglaneBrokerDown
        expr: up{job=~"loglane.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: 'Prometheus cannot scrape {{ $labels.instance }}.'}
      - alert: LoglaneOfflinePartitions
        expr: max without (instance) (loglane_offline_partitions) > 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: '{{ $value }} partitions have no leader.'}
      - alert: LoglaneUnderMinIsr
        expr: loglane_under_min_isr_partitions > 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: '{{ $value }} partitions of {{ $labels.instance }} refuse acks=all.'}
      - alert: LoglaneUnderReplicated
        expr: loglane_under_replicated_partitions > 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: '{{ $value }} partitions of {{ $labels.instance }} are under-replicated.'}
      - alert: LoglaneNotReady
        expr: loglane_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: '{{ $labels.instance }} is fenced or out of sync.'}
      - alert: LoglaneMetadataStale
        expr: loglane_metadata_age_seconds > 30
        for: 30s
        labels: {severity: critical}
        annotations: {summary: 'No controller answers {{ $labels.instance }}.'}
      - alert: LoglaneIsrFlapping
        expr: increase(loglane_isr_shrinks_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: 'Followers of {{ $labels.instance }} leave the ISR again and again.'}
      - alert: LoglaneDiskFull
        expr: loglane_log_dir_full == 1
        for: 30s
        labels: {severity: critical}
        annotations: {summary: '{{ $labels.dir }} of {{ $labels.instance }} is full.'}
      - alert: LoglaneDiskAlmostFull
        expr: loglane_log_dir_disk_free_bytes / loglane_log_dir_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: '{{ $labels.dir }} of {{ $labels.instance }} has less than 10 % free.'}
      - alert: LoglaneDamageFound
        expr: loglane_engine_damaged_ranges > 0 or increase(loglane_healed_replicas_total[1h]) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: '{{ $labels.instance }} has damaged records, or has copied a replica again.'}
      - alert: LoglaneCleanupPaused
        expr: loglane_paused_topics > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: '{{ $value }} topics of {{ $labels.instance }} delete and compact nothing.'}
      - alert: LoglaneSettingNotServed
        expr: loglane_unserved_setting == 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: 'The dynamic setting {{ $labels.setting }} does not hold on {{ $labels.instance }}.'}
      - alert: LoglaneStaleCertificates
        expr: loglane_stale_certificates == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: 'The stores of {{ $labels.listener }} on {{ $labels.instance }} cannot be used.'}
