# For `promtool test rules`. A broker is well for 10 minutes, has every fault for 30, and is well again. Each alert fires and ends.
rule_files: [../../packages/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="loglane",instance="a"}', values: 1x10 0x30 1x20}
      - {series: 'loglane_offline_partitions{job="loglane",instance="a"}', values: 0x10 2x30 0x20}
      - {series: 'loglane_under_min_isr_partitions{job="loglane",instance="a"}', values: 0x10 2x30 0x20}
      - {series: 'loglane_under_replicated_partitions{job="loglane",instance="a"}', values: 0x10 2x30 0x20}
      - {series: 'loglane_ready{job="loglane",instance="a"}', values: 1x10 0x30 1x20}
      - {series: 'loglane_metadata_age_seconds{job="loglane",instance="a"}', values: 0x10 60x30 0x20}
      - {series: 'loglane_log_dir_full{job="loglane",instance="a",dir="/d"}', values: 0x10 1x30 0x20}
      - {series: 'loglane_log_dir_disk_free_bytes{job="loglane",instance="a",dir="/d"}', values: 50x10 5x30 50x20}
      - {series: 'loglane_engine_damaged_ranges{job="loglane",instance="a"}', values: 0x10 1x30 0x20}
      - {series: 'loglane_paused_topics{job="loglane",instance="a"}', values: 0x10 2x30 0x20}
      - {series: 'loglane_unserved_setting{job="loglane",instance="a",setting="s"}', values: 0x10 1x30 0x20}
      - {series: 'loglane_stale_certificates{job="loglane",instance="a",listener="SSL"}', values: 0x10 1x30 0x20}
      - {series: 'loglane_log_dir_disk_size_bytes{job="loglane",instance="a",dir="/d"}', values: 100x62}
      - {series: 'loglane_isr_shrinks_total{job="loglane",instance="a"}', values: 0x10 0+1x30 30x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - {expr: ALERTS, eval_time: 60m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 39m
        exp_samples:
          - {labels: '{alertname="LoglaneBrokerDown"}', value: 1}
          - {labels: '{alertname="LoglaneOfflinePartitions"}', value: 1}
          - {labels: '{alertname="LoglaneUnderMinIsr"}', value: 1}
          - {labels: '{alertname="LoglaneUnderReplicated"}', value: 1}
          - {labels: '{alertname="LoglaneNotReady"}', value: 1}
          - {labels: '{alertname="LoglaneMetadataStale"}', value: 1}
          - {labels: '{alertname="LoglaneIsrFlapping"}', value: 1}
          - {labels: '{alertname="LoglaneDiskFull"}', value: 1}
          - {labels: '{alertname="LoglaneDiskAlmostFull"}', value: 1}
          - {labels: '{alertname="LoglaneDamageFound"}', value: 1}
          - {labels: '{alertname="LoglaneCleanupPaused"}', value: 1}
          - {labels: '{alertname="LoglaneSettingNotServed"}', value: 1}
          - {labels: '{alertname="LoglaneStaleCertificates"}', value: 1}
