# Unit tests of the alerts on metrics that arrive by OTLP: promtool test rules facteur.rules.otlp.test.yaml
#
# There is no `up`, and the series of a dead process stop without a staleness marker. Four samples make a minute.
# Some receivers add `otel_scope_name`, which differs between the metrics of a process.
rule_files:
  - facteur.rules.yaml
evaluation_interval: 15s
# Recording rules are evaluated before the alerts that use them.
group_eval_order: [facteur-availability, facteur-clients, facteur-replication, facteur-disks, facteur-processes]

tests:
  - name: NoLeader ignores the leadership that dead nodes last reported, and that of another cluster
    interval: 15s
    input_series:
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s1", otel_scope_name="other"}
        values: 15x20
      - series: facteur_groups_without_leader{job="a", instance="s1"}
        values: 0x4 4x15
      - series: facteur_peer_silence_seconds{job="a", instance="s1", peer="node-2"}
        values: 0x4 15+15x15
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s2", otel_scope_name="other"}
        values: 15x4
      - series: facteur_groups_without_leader{job="a", instance="s2"}
        values: 0x4
      - series: facteur_groups{job="a", instance="s2", role="leader"}
        values: 4x4
      - series: facteur_telemetry_export_interval_seconds{job="b", instance="s2"}
        values: 15x20
      - series: facteur_groups_without_leader{job="b", instance="s2"}
        values: 0x20
      - series: facteur_groups{job="b", instance="s2", role="leader"}
        values: 4x20
    promql_expr_test:
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 2m30s
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 2m45s
        exp_samples:
          - labels: '{alertname="NoLeader", job="a"}'
            value: 1

  - name: NoLeader ignores the last sample of a node that has stopped or is starting again
    interval: 15s
    input_series:
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s1", otel_scope_name="other"}
        values: 15x24
      - series: facteur_groups_without_leader{job="a", instance="s1"}
        values: 0x24
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s2", otel_scope_name="other"}
        values: 15x4
      - series: facteur_groups_without_leader{job="a", instance="s2"}
        values: 0x3 4
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s3"}
        values: 15x24
      - series: facteur_groups_without_leader{job="a", instance="s3"}
        values: 0x3 4
    promql_expr_test:
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 2m
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 5m

  - name: NoProxy and NoStorage fire although another cluster has the same instances, and resolve
    interval: 15s
    input_series:
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="p1", otel_scope_name="other"}
        values: 15x4 _x19 15x4
      - series: facteur_imap_commands_waiting{job="a", instance="p1"}
        values: 0x4 _x19 0x4
      - series: facteur_feature_level{job="a", instance="p1", kind="cluster"}
        values: 8x4 _x19 8x4
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s1", otel_scope_name="other"}
        values: 15x4
      - series: facteur_groups_without_leader{job="a", instance="s1"}
        values: 0x4
      - series: facteur_telemetry_export_interval_seconds{job="b", instance="p1"}
        values: 15x28
      - series: facteur_imap_commands_waiting{job="b", instance="p1"}
        values: 0x28
      - series: facteur_feature_level{job="b", instance="p1", kind="cluster"}
        values: 8x28
      - series: facteur_telemetry_export_interval_seconds{job="b", instance="s1"}
        values: 15x28
      - series: facteur_groups_without_leader{job="b", instance="s1"}
        values: 0x28
    promql_expr_test:
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 3m30s
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 3m45s
        exp_samples:
          - labels: '{alertname="NoProxy", job="a"}'
            value: 1
          - labels: '{alertname="NoStorage", job="a"}'
            value: 1
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 6m
        exp_samples:
          - labels: '{alertname="NoStorage", job="a"}'
            value: 1

  - name: NoProxy fires if a restarted proxy reaches no storage node
    interval: 15s
    input_series:
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="p1", otel_scope_name="other"}
        values: 15x16
      - series: facteur_imap_commands_waiting{job="a", instance="p1"}
        values: 0x16
      - series: facteur_feature_level{job="a", instance="p1", kind="cluster"}
        values: 8x4
    promql_expr_test:
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 3m45s
        exp_samples:
          - labels: '{alertname="NoProxy", job="a"}'
            value: 1

  - name: ProcessesMissing fires for each role, and resolves with a replacement under another name
    interval: 15s
    input_series:
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="p1", otel_scope_name="other"}
        values: 15x100
      - series: facteur_imap_commands_waiting{job="a", instance="p1"}
        values: 0x100
      - series: facteur_feature_level{job="a", instance="p1", kind="cluster"}
        values: 8x100
      - series: facteur_process_start_seconds{job="a", instance="p1"}
        values: 0x100
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="p2", otel_scope_name="other"}
        values: 15x24
      - series: facteur_imap_commands_waiting{job="a", instance="p2"}
        values: 0x24
      - series: facteur_feature_level{job="a", instance="p2", kind="cluster"}
        values: 8x24
      - series: facteur_process_start_seconds{job="a", instance="p2"}
        values: 0x24
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="p3", otel_scope_name="other"}
        values: _x92 15x8
      - series: facteur_imap_commands_waiting{job="a", instance="p3"}
        values: _x92 0x8
      - series: facteur_feature_level{job="a", instance="p3", kind="cluster"}
        values: _x92 8x8
      - series: facteur_process_start_seconds{job="a", instance="p3"}
        values: _x92 1380x8
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s1", otel_scope_name="other"}
        values: 15x100
      - series: facteur_groups_without_leader{job="a", instance="s1"}
        values: 0x100
      - series: facteur_process_start_seconds{job="a", instance="s1"}
        values: 0x100
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s2", otel_scope_name="other"}
        values: 15x24
      - series: facteur_groups_without_leader{job="a", instance="s2"}
        values: 0x24
      - series: facteur_process_start_seconds{job="a", instance="s2"}
        values: 0x24
    promql_expr_test:
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 21m30s
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 21m45s
        exp_samples:
          - labels: '{alertname="ProcessesMissing", job="a", role="proxy"}'
            value: 1
          - labels: '{alertname="ProcessesMissing", job="a", role="storage"}'
            value: 1
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 23m
        exp_samples:
          - labels: '{alertname="ProcessesMissing", job="a", role="storage"}'
            value: 1

  - name: A pod that overlaps with its replacement is not missed
    interval: 15s
    input_series:
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="old"}
        values: 15x32
      - series: facteur_imap_commands_waiting{job="a", instance="old"}
        values: 0x32
      - series: facteur_feature_level{job="a", instance="old", kind="cluster"}
        values: 8x32
      - series: facteur_process_start_seconds{job="a", instance="old"}
        values: 0x32
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="new"}
        values: _x24 15x80
      - series: facteur_imap_commands_waiting{job="a", instance="new"}
        values: _x24 0x80
      - series: facteur_feature_level{job="a", instance="new", kind="cluster"}
        values: _x24 8x80
      - series: facteur_process_start_seconds{job="a", instance="new"}
        values: _x24 360x80
    promql_expr_test:
      - expr: count by (alertname, job, role) (ALERTS{alertstate="firing", alertname!="TargetAbsent"})
        eval_time: 26m
      - expr: sum by (job, role) (job:facteur_processes:wanted)
        eval_time: 26m
        exp_samples:
          - labels: '{job="a", role="proxy"}'
            value: 1

  - name: A lost export, a longer interval or slow scraping makes no process silent
    interval: 15s
    input_series:
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="lossy"}
        values: 15 _ 15 15
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="slow"}
        values: 60
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="scraped"}
        values: 15
      - series: up{job="a", instance="scraped"}
        values: 1
    promql_expr_test:
      - expr: instance:facteur_process:silent
        eval_time: 30s
      - expr: instance:facteur_process:silent
        eval_time: 1m15s

  - name: A scraped cluster forgets a removed target, although it also exports by OTLP
    interval: 15s
    input_series:
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s1", otel_scope_name="other"}
        values: 15x28
      - series: facteur_groups_without_leader{job="a", instance="s1"}
        values: 0x28
      - series: facteur_process_start_seconds{job="a", instance="s1"}
        values: 0x28
      - series: up{job="a", instance="s1"}
        values: 1x28
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s2", otel_scope_name="other"}
        values: 15x24 stale
      - series: facteur_groups_without_leader{job="a", instance="s2"}
        values: 0x24 stale
      - series: facteur_process_start_seconds{job="a", instance="s2"}
        values: 0x24 stale
      - series: up{job="a", instance="s2"}
        values: 1x24 stale
    promql_expr_test:
      - expr: sum by (job, role) (job:facteur_processes:wanted)
        eval_time: 7m
        exp_samples:
          - labels: '{job="a", role="storage"}'
            value: 1

  - name: Alerts on gauges end with the process that reported them
    interval: 15s
    input_series:
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s1", otel_scope_name="other"}
        values: 15x4
      - series: facteur_outgoing_age_seconds{job="a", instance="s1"}
        values: 4000x4
      - series: facteur_identity_source_up{job="a", instance="s1", source="ldap"}
        values: 0x4
      - series: facteur_groups_quorum_at_risk{job="a", instance="s1"}
        values: 1x4
      - series: facteur_outgoing_stalled_seconds{job="a", instance="s1"}
        values: 1000x4
      - series: facteur_groups_diverged{job="a", instance="s1"}
        values: 1x4
      - series: facteur_replication_lag{job="a", instance="s1", peer="node-2"}
        values: 2000x4
      - series: facteur_disk_bytes{job="a", instance="s1", kind="free"}
        values: 1x4
      - series: facteur_disk_bytes{job="a", instance="s1", kind="reserve"}
        values: 2x4
      - series: facteur_disk_at_reserve{job="a", instance="s1"}
        values: 1x4
      - series: facteur_backup_age_seconds{job="a", instance="s1"}
        values: 9000x4
      - series: facteur_backup_interval_seconds{job="a", instance="s1"}
        values: 60x4
      - series: facteur_backup_healthy{job="a", instance="s1"}
        values: 0x4
      - series: facteur_process_anonymous_bytes{job="a", instance="s1"}
        values: 9x4
      - series: facteur_memory_budget_bytes{job="a", instance="s1", otel_scope_name="other"}
        values: 10x4
      - series: facteur_certificate_expiry_seconds{job="a", instance="s1", use="mail"}
        values: 9000x4
      - series: facteur_certificate_overdue_seconds{job="a", instance="s1", use="mail"}
        values: -2583000x4
    promql_expr_test:
      - expr: count(ALERTS{job="a"})
        eval_time: 1m
        exp_samples:
          - value: 12
      - expr: ALERTS{job="a"}
        eval_time: 1m45s

  - name: BackgroundJobFailing ignores the last sample of a node that has stopped
    interval: 15s
    input_series:
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s1", otel_scope_name="other"}
        values: 15x12
      - series: facteur_job_failing_seconds{job="a", instance="s1", name="sweep"}
        values: 600x12
      - series: facteur_telemetry_export_interval_seconds{job="a", instance="s2", otel_scope_name="other"}
        values: 15x4
      - series: facteur_job_failing_seconds{job="a", instance="s2", name="sweep"}
        values: 600x4
    promql_expr_test:
      - expr: count by (instance, name) (ALERTS{alertname="BackgroundJobFailing", alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - labels: '{instance="s1", name="sweep"}'
            value: 1
          - labels: '{instance="s2", name="sweep"}'
            value: 1
      - expr: count by (instance, name) (ALERTS{alertname="BackgroundJobFailing", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - labels: '{instance="s1", name="sweep"}'
            value: 1
