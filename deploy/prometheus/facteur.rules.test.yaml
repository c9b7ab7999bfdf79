# Unit tests of the alerts: promtool test rules facteur.rules.test.yaml
#
# For each alert: a fault makes it fire, but not early; it resolves with the fault; and similar harmless conditions do
# not trigger it. `a+bxn` is a series that starts at a and grows by b for n further samples.
rule_files:
  - facteur.rules.yaml
evaluation_interval: 1m
# Recording rules are evaluated before the alerts that use them.
group_eval_order: [facteur-logins, facteur-commands, facteur-paths, facteur-budgets]

tests:
  - name: NoProxy fires when the last proxy is down, and resolves with the first
    interval: 1m
    input_series:
      - series: facteur_imap_commands_waiting{job="facteur", instance="p1"}
        values: 0x4 stale _x24 0x10
      - series: facteur_feature_level{job="facteur", instance="p1", kind="cluster"}
        values: 0x4 stale _x24 0x10
      - series: up{job="facteur", instance="p1"}
        values: 1x4 0x24 1x10
      - series: facteur_imap_commands_waiting{job="facteur", instance="p2"}
        values: 0x9 stale _x30
      - series: facteur_feature_level{job="facteur", instance="p2", kind="cluster"}
        values: 0x9 stale _x30
      - series: up{job="facteur", instance="p2"}
        values: 1x9 0x30
      - series: facteur_groups_without_leader{job="facteur", instance="s1"}
        values: 0x40
    promql_expr_test:
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 11m
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: ALERTS{alertname="NoProxy", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 31m

  - name: NoProxy fires while the proxies have not reached a storage node
    interval: 1m
    input_series:
      - series: facteur_imap_commands_waiting{job="facteur", instance="p1"}
        values: 0x20
      - series: facteur_feature_level{job="facteur", instance="p1", kind="cluster"}
        values: _x10 8x10
    promql_expr_test:
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - labels: ALERTS{alertname="NoProxy", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 11m

  - name: NoStorage fires although another cluster has storage, and resolves
    interval: 1m
    input_series:
      - series: facteur_groups_without_leader{job="facteur", instance="s1"}
        values: 0x9 stale _x9 0x10
      - series: up{job="facteur", instance="s1"}
        values: 1x9 0x9 1x10
      - series: facteur_imap_commands_waiting{job="facteur", instance="p1"}
        values: 0x30
      - series: facteur_feature_level{job="facteur", instance="p1", kind="cluster"}
        values: 0x30
      - series: facteur_groups_without_leader{job="other", instance="s9"}
        values: 0x30
    promql_expr_test:
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 11m
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: ALERTS{alertname="NoStorage", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 21m

  - name: NoProxy and NoStorage fire when service discovery drops every target
    interval: 1m
    input_series:
      - series: facteur_imap_commands_waiting{job="facteur", instance="p1"}
        values: 0x9 stale
      - series: facteur_feature_level{job="facteur", instance="p1", kind="cluster"}
        values: 0x9 stale
      - series: up{job="facteur", instance="p1"}
        values: 1x9 stale
      - series: facteur_groups_without_leader{job="facteur", instance="s1"}
        values: 0x9 stale
      - series: up{job="facteur", instance="s1"}
        values: 1x9 stale
    promql_expr_test:
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 2h
        exp_samples:
          - labels: ALERTS{alertname="NoProxy", alertstate="firing", severity="critical", job="facteur"}
            value: 1
          - labels: ALERTS{alertname="NoStorage", alertstate="firing", severity="critical", job="facteur"}
            value: 1

  - name: ProcessesMissing ignores a restart, names the role, and resolves when the target is removed
    interval: 1m
    input_series:
      - series: facteur_groups_without_leader{job="facteur", instance="s1"}
        values: 0x60
      - series: facteur_groups_without_leader{job="facteur", instance="s2"}
        values: 0x4 stale _x4 0x9 stale
      - series: up{job="facteur", instance="s2"}
        values: 1x4 0x4 1x9 0x29 stale
      - series: facteur_imap_commands_waiting{job="facteur", instance="p1"}
        values: 0x60
      - series: facteur_feature_level{job="facteur", instance="p1", kind="cluster"}
        values: 0x60
      - series: facteur_imap_commands_waiting{job="facteur", instance="p2"}
        values: 0x19 stale _x19 0x20
      - series: facteur_feature_level{job="facteur", instance="p2", kind="cluster"}
        values: 0x19 stale _x19 0x20
      - series: up{job="facteur", instance="p2"}
        values: 1x19 0x19 1x20
    promql_expr_test:
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 34m
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 35m
        exp_samples:
          - labels: ALERTS{alertname="ProcessesMissing", alertstate="firing", severity="critical", job="facteur", role="proxy"}
            value: 1
          - labels: ALERTS{alertname="ProcessesMissing", alertstate="firing", severity="critical", job="facteur", role="storage"}
            value: 1
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 45m
        exp_samples:
          - labels: ALERTS{alertname="ProcessesMissing", alertstate="firing", severity="critical", job="facteur", role="storage"}
            value: 1
      - expr: ALERTS{alertname=~"NoProxy|NoStorage|ProcessesMissing", alertstate="firing"}
        eval_time: 51m

  - name: LoginErrorBurn fires at a 10% error rate, and resolves
    interval: 1m
    input_series:
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="ok"}
        values: 0+100x300
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="unavailable"}
        values: 0x60 10+10x59 600x180
    promql_expr_test:
      - expr: ALERTS{alertname="LoginErrorBurn", alertstate="firing", severity="critical"}
        eval_time: 1h
      - expr: ALERTS{alertname="LoginErrorBurn", alertstate="firing", severity="critical"}
        eval_time: 1h30m
        exp_samples:
          - labels: ALERTS{alertname="LoginErrorBurn", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="LoginErrorBurn", severity="critical"}
        eval_time: 2h50m

  - name: LoginErrorBurn ignores wrong passwords and isolated errors at low traffic
    interval: 1m
    input_series:
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="ok"}
        values: 0+1x120
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="credentials"}
        values: 0+500x120
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="unavailable"}
        values: 0x90 1+1x4 5x30
    promql_expr_test:
      - expr: ALERTS{alertname="LoginErrorBurn"}
        eval_time: 1h40m

  - name: CommandLatencyBurn fires at 20% slow commands, and resolves
    interval: 1m
    input_series:
      - series: facteur_imap_command_duration_seconds_count{job="facteur", instance="p1", command="select"}
        values: 0+100x300
      - series: facteur_imap_command_duration_seconds_bucket{job="facteur", instance="p1", command="select", le="1"}
        values: 0+100x60 6080+80x59 10900+100x180
    promql_expr_test:
      - expr: ALERTS{alertname="CommandLatencyBurn", alertstate="firing", severity="critical"}
        eval_time: 1h
      - expr: ALERTS{alertname="CommandLatencyBurn", alertstate="firing", severity="critical"}
        eval_time: 1h58m
        exp_samples:
          - labels: ALERTS{alertname="CommandLatencyBurn", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="CommandLatencyBurn", severity="critical"}
        eval_time: 2h50m

  - name: CommandLatencyBurn ignores FETCH and the first commands after a cold start
    interval: 1m
    input_series:
      - series: facteur_imap_command_duration_seconds_count{job="facteur", instance="p1", command="uid fetch"}
        values: 0+100x120
      - series: facteur_imap_command_duration_seconds_bucket{job="facteur", instance="p1", command="uid fetch", le="1"}
        values: 0+10x120
      - series: facteur_imap_command_duration_seconds_count{job="facteur", instance="p1", command="select"}
        values: 0 3 6 6x118
      - series: facteur_imap_command_duration_seconds_bucket{job="facteur", instance="p1", command="select", le="1"}
        values: 0 1 2 2x118
    promql_expr_test:
      - expr: ALERTS{alertname="CommandLatencyBurn"}
        eval_time: 10m
      - expr: ALERTS{alertname="CommandLatencyBurn"}
        eval_time: 1h50m

  # Prometheus 3 formats bucket bounds with a decimal point.
  - name: AuthGuessing fires at 60 failures per minute, and resolves
    interval: 1m
    input_series:
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="ok"}
        values: 0+100x90
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="credentials"}
        values: 0x10 20+20x29 600x60
      - series: facteur_logins_total{job="facteur", instance="p2", protocol="imap", outcome="throttled"}
        values: 0x10 40+40x29 1200x60
    promql_expr_test:
      - expr: ALERTS{alertname="AuthGuessing", alertstate="firing"}
        eval_time: 15m
      - expr: ALERTS{alertname="AuthGuessing", alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - labels: ALERTS{alertname="AuthGuessing", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="AuthGuessing"}
        eval_time: 50m

  - name: AuthGuessing fires even without successful logins
    interval: 1m
    input_series:
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="credentials"}
        values: 0+60x30
    promql_expr_test:
      - expr: ALERTS{alertname="AuthGuessing", alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: ALERTS{alertname="AuthGuessing", alertstate="firing", severity="warning", job="facteur"}
            value: 1

  - name: AuthGuessing ignores the normal failure rate of a large site
    interval: 1m
    input_series:
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="ok"}
        values: 0+6000x60
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="credentials"}
        values: 0+100x60
    promql_expr_test:
      - expr: ALERTS{alertname="AuthGuessing"}
        eval_time: 30m

  - name: DeliveryDeferred fires when most mail is deferred, and resolves
    interval: 1m
    input_series:
      - series: facteur_lmtp_recipients_total{job="facteur", instance="p1", outcome="delivered"}
        values: 0+20x20 400x40 420+20x60
      - series: facteur_lmtp_recipients_total{job="facteur", instance="p1", outcome="deferred"}
        values: 0x20 20+20x39 800x60
    promql_expr_test:
      - expr: ALERTS{alertname="DeliveryDeferred", alertstate="firing"}
        eval_time: 30m
      - expr: ALERTS{alertname="DeliveryDeferred", alertstate="firing"}
        eval_time: 55m
        exp_samples:
          - labels: ALERTS{alertname="DeliveryDeferred", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="DeliveryDeferred"}
        eval_time: 90m

  - name: DeliveryDeferred ignores an over-quota account at high and low traffic
    interval: 1m
    input_series:
      - series: facteur_lmtp_recipients_total{job="day", instance="p1", outcome="delivered"}
        values: 0+20x60
      - series: facteur_lmtp_recipients_total{job="day", instance="p1", outcome="deferred"}
        values: 0+5x60
      - series: facteur_lmtp_recipients_total{job="night", instance="p1", outcome="delivered"}
        values: 9x60
      - series: facteur_lmtp_recipients_total{job="night", instance="p1", outcome="deferred"}
        values: 0+1x60
    promql_expr_test:
      - expr: ALERTS{alertname="DeliveryDeferred"}
        eval_time: 1h

  - name: HomeServerAway fires when a backend is down for minutes, but not on isolated failures
    interval: 1m
    input_series:
      - series: facteur_forwarded_total{job="facteur", instance="p1", protocol="imap", outcome="taken"}
        values: 0+60x60
      - series: facteur_forwarded_total{job="facteur", instance="p1", protocol="imap", outcome="unanswered"}
        values: 0x20 60+60x19 1200x20
      - series: facteur_forwarded_total{job="other", instance="p1", protocol="imap", outcome="taken"}
        values: 0+60x60
      - series: facteur_forwarded_total{job="other", instance="p1", protocol="imap", outcome="unanswered"}
        values: 0+1x60
    promql_expr_test:
      - expr: ALERTS{alertname="HomeServerAway", alertstate="firing"}
        eval_time: 22m
      - expr: ALERTS{alertname="HomeServerAway", alertstate="firing"}
        eval_time: 35m
        exp_samples:
          - labels: ALERTS{alertname="HomeServerAway", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="HomeServerAway"}
        eval_time: 55m

  - name: ScriptMailWaits fires when the oldest message is an hour old, and resolves
    interval: 1m
    input_series:
      - series: facteur_outgoing_age_seconds{job="facteur", instance="s1"}
        values: 0x10 60+60x99 0x20
      - series: facteur_outgoing_age_seconds{job="facteur", instance="s2"}
        values: 300x130
    promql_expr_test:
      - expr: ALERTS{alertname="ScriptMailWaits"}
        eval_time: 1h
      - expr: ALERTS{alertname="ScriptMailWaits", alertstate="firing"}
        eval_time: 90m
        exp_samples:
          - labels: ALERTS{alertname="ScriptMailWaits", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="ScriptMailWaits"}
        eval_time: 2h

  - name: OutgoingMailStalled pages once after 15 minutes, but not for a short outage or for mail that only waits
    interval: 1m
    input_series:
      - series: facteur_outgoing_stalled_seconds{job="facteur", instance="s1"}
        values: 0+60x20 0x5
      - series: facteur_outgoing_stalled_seconds{job="facteur", instance="s2"}
        values: 0 0+60x19 0x5
      - series: facteur_outgoing_stalled_seconds{job="short", instance="s1"}
        values: 0+60x12 0+60x12
      - series: facteur_outgoing_stalled_seconds{job="limited", instance="s1"}
        values: 0x25
      - series: facteur_outgoing_age_seconds{job="limited", instance="s1"}
        values: 1000+60x25
    promql_expr_test:
      - expr: ALERTS{alertname="OutgoingMailStalled"}
        eval_time: 14m
      - expr: ALERTS{alertname="OutgoingMailStalled"}
        eval_time: 16m
        exp_samples:
          - labels: ALERTS{alertname="OutgoingMailStalled", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="OutgoingMailStalled"}
        eval_time: 21m

  - name: OutgoingMailHeld pages once for a cluster, until the hold ends
    interval: 1m
    input_series:
      - series: facteur_outgoing_held{job="facteur", instance="s1"}
        values: 0x4 1x14 0x10
      - series: facteur_outgoing_held{job="facteur", instance="s2"}
        values: 0x30
    promql_expr_test:
      - expr: ALERTS{alertname="OutgoingMailHeld", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: ALERTS{alertname="OutgoingMailHeld", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="OutgoingMailHeld"}
        eval_time: 25m

  - name: ScriptMailReturned fires when many bounces fail, and resolves an hour later
    interval: 1m
    input_series:
      - series: facteur_outgoing_returned_total{job="facteur", instance="s1"}
        values: 0+1x60 60x90
      - series: facteur_outgoing_returned_total{job="quiet", instance="s1"}
        values: 0x60 3x90
    promql_expr_test:
      - expr: ALERTS{alertname="ScriptMailReturned", alertstate="firing"}
        eval_time: 1h
        exp_samples:
          - labels: ALERTS{alertname="ScriptMailReturned", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="ScriptMailReturned"}
        eval_time: 2h15m

  - name: WebhookBacklog fires on a lasting backlog, also across a failover, but not on a short outage
    interval: 1m
    input_series:
      - series: facteur_webhook_age_seconds{job="facteur", instance="s1"}
        values: 0+60x10 0x40
      - series: facteur_webhook_age_seconds{job="facteur", instance="s2"}
        values: 0x10 660+60x19 0x20
      - series: facteur_webhook_age_seconds{job="short", instance="s1"}
        values: 0x5 60+60x11 0x33
    promql_expr_test:
      - expr: ALERTS{alertname="WebhookBacklog", alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertname="WebhookBacklog", alertstate="firing"}
        eval_time: 17m
        exp_samples:
          - labels: ALERTS{alertname="WebhookBacklog", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="WebhookBacklog"}
        eval_time: 35m

  - name: WebhookEventsDropped fires on one drop, but not on a restart, and resolves an hour later
    interval: 1m
    input_series:
      - series: facteur_webhook_dropped_total{job="facteur", instance="s1"}
        values: 0x10 1x80
      - series: facteur_webhook_dropped_total{job="restarted", instance="s1"}
        values: 7x10 0x80
    promql_expr_test:
      - expr: ALERTS{alertname="WebhookEventsDropped"}
        eval_time: 10m
      - expr: ALERTS{alertname="WebhookEventsDropped", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: ALERTS{alertname="WebhookEventsDropped", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="WebhookEventsDropped"}
        eval_time: 80m

  - name: ScriptsFail fires when many scripts fail, but not when a few do
    interval: 1m
    input_series:
      - series: facteur_script_failures_total{job="facteur", instance="s1"}
        values: 0+2x90
      - series: facteur_lmtp_recipients_total{job="facteur", instance="p1", outcome="delivered"}
        values: 0+10x90
      - series: facteur_script_failures_total{job="usual", instance="s1"}
        values: 0+2x90
      - series: facteur_lmtp_recipients_total{job="usual", instance="p1", outcome="delivered"}
        values: 0+100x90
    promql_expr_test:
      - expr: ALERTS{alertname="ScriptsFail"}
        eval_time: 90m
        exp_samples:
          - labels: ALERTS{alertname="ScriptsFail", alertstate="firing", severity="warning", job="facteur"}
            value: 1

  - name: UserSourceAway identifies the node and source, and resolves
    interval: 1m
    input_series:
      - series: facteur_identity_source_up{job="facteur", instance="s1", source="ldap"}
        values: 1x10 0x20 1x10
      - series: facteur_identity_source_up{job="facteur", instance="s1", source="sql"}
        values: 1x10 0x2 1x30
    promql_expr_test:
      - expr: ALERTS{alertname="UserSourceAway", alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertname="UserSourceAway", alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - labels: ALERTS{alertname="UserSourceAway", alertstate="firing", severity="critical", job="facteur", instance="s1", source="ldap"}
            value: 1
      - expr: ALERTS{alertname="UserSourceAway"}
        eval_time: 35m

  - name: ClientsRefused identifies the process and limit, and resolves
    interval: 1m
    input_series:
      - series: facteur_connections_refused_total{job="facteur", instance="p1", protocol="imaps", limit="connections"}
        values: 0x10 60+60x19 1200x20
      - series: facteur_connections_refused_total{job="facteur", instance="p2", protocol="imaps", limit="preauth-connections"}
        values: 0+60x50
    promql_expr_test:
      - expr: ALERTS{alertname="ClientsRefused", alertstate="firing"}
        eval_time: 12m
      - expr: ALERTS{alertname="ClientsRefused", alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - labels: ALERTS{alertname="ClientsRefused", alertstate="firing", severity="critical", job="facteur", instance="p1", limit="connections"}
            value: 1
      - expr: ALERTS{alertname="ClientsRefused"}
        eval_time: 45m

  - name: UsersWaiting identifies the process and resource of shedding, timeouts or long waits, and resolves
    interval: 1m
    input_series:
      - series: facteur_waits_total{job="facteur", instance="s1", resource="password-hashing", outcome="shed"}
        values: 0x10 6+6x19 120x20
      - series: facteur_waits_total{job="facteur", instance="s2", resource="disk", outcome="long"}
        values: 0x10 20+20x19 400x20
      - series: facteur_waits_total{job="facteur", instance="p1", resource="content", outcome="timeout"}
        values: 0x10 6+6x19 120x20
      - series: facteur_waits_total{job="facteur", instance="p2", resource="storage", outcome="long"}
        values: 0x10 20+20x19 400x20
      - series: facteur_waits_total{job="facteur", instance="p2", resource="storage", outcome="timeout"}
        values: 0x10 6+6x19 120x20
      - series: facteur_waits_total{job="facteur", instance="p3", resource="storage", outcome="long"}
        values: 0x10 20+20x19 400x20
      - series: facteur_waits_total{job="facteur", instance="p3", resource="cpu", outcome="shed"}
        values: 0x50
    promql_expr_test:
      - expr: ALERTS{alertname="UsersWaiting", alertstate="firing"}
        eval_time: 16m
      - expr: ALERTS{alertname="UsersWaiting", alertstate="firing"}
        eval_time: 19m
        exp_samples:
          - labels: ALERTS{alertname="UsersWaiting", alertstate="firing", severity="critical", job="facteur", instance="s1", resource="password-hashing"}
            value: 1
          - labels: ALERTS{alertname="UsersWaiting", alertstate="firing", severity="critical", job="facteur", instance="s2", resource="disk"}
            value: 1
          - labels: ALERTS{alertname="UsersWaiting", alertstate="firing", severity="critical", job="facteur", instance="p1", resource="content"}
            value: 1
          - labels: ALERTS{alertname="UsersWaiting", alertstate="firing", severity="critical", job="facteur", instance="p2", resource="storage"}
            value: 1
          - labels: ALERTS{alertname="UsersWaiting", alertstate="firing", severity="critical", job="facteur", instance="p3", resource="storage"}
            value: 1
      - expr: ALERTS{alertname="UsersWaiting"}
        eval_time: 33m

  - name: UsersWaiting ignores failovers, three minutes of reconnections, one slow command and isolated timeouts
    interval: 1m
    input_series:
      - series: facteur_waits_total{job="facteur", instance="p1", resource="storage", outcome="long"}
        values: 0x10 5000x4 10000x25
      - series: facteur_waits_total{job="facteur", instance="p1", resource="storage", outcome="timeout"}
        values: 0x10 800x4 1600x25
      - series: facteur_waits_total{job="facteur", instance="p2", resource="cpu", outcome="shed"}
        values: 0x10 9000+9000x2 27000x27
      - series: facteur_connections_refused_total{job="facteur", instance="p2", protocol="imaps", limit="cpu"}
        values: 0x10 9000+9000x2 27000x27
      - series: facteur_waits_total{job="facteur", instance="p3", resource="content", outcome="long"}
        values: 0+12x40
      - series: facteur_waits_total{job="facteur", instance="p3", resource="storage", outcome="timeout"}
        values: 0+2x40
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname=~"UsersWaiting|ClientsRefused", alertstate="firing"}[40m])
        eval_time: 40m

  - name: A process that rejects connections pages once, and silences no other process or cluster
    interval: 1m
    input_series:
      - series: facteur_waits_total{job="facteur", instance="p1", resource="memory", outcome="shed"}
        values: 0x10 60+60x19 1200x20
      - series: facteur_connections_refused_total{job="facteur", instance="p1", protocol="imaps", limit="memory"}
        values: _x11 60+60x19 1200x20
      - series: facteur_waits_total{job="facteur", instance="p2", resource="storage", outcome="long"}
        values: 0x10 60+60x19 1200x20
      - series: facteur_connections_refused_total{job="facteur", instance="p2", protocol="imaps", limit="storage-requests"}
        values: 0x10 60+60x19 1200x20
      - series: facteur_waits_total{job="facteur", instance="p3", resource="cpu", outcome="shed"}
        values: 0x10 60+60x19 1200x20
      - series: facteur_connections_refused_total{job="facteur", instance="p3", protocol="imaps", limit="cpu"}
        values: 0x10 60+60x19 1200x20
      - series: facteur_waits_total{job="other", instance="p1", resource="storage", outcome="timeout"}
        values: 0x10 60+60x19 1200x20
    promql_expr_test:
      - expr: group by (alertname, job, instance) (count_over_time(ALERTS{alertname=~"UsersWaiting|ClientsRefused", alertstate="firing"}[50m]))
        eval_time: 50m
        exp_samples:
          - labels: '{alertname="ClientsRefused", job="facteur", instance="p1"}'
            value: 1
          - labels: '{alertname="ClientsRefused", job="facteur", instance="p2"}'
            value: 1
          - labels: '{alertname="UsersWaiting", job="facteur", instance="p3"}'
            value: 1
          - labels: '{alertname="UsersWaiting", job="other", instance="p1"}'
            value: 1

  - name: Rejections too brief for ClientsRefused do not hide sustained waits
    interval: 1m
    input_series:
      - series: facteur_waits_total{job="facteur", instance="p1", resource="storage", outcome="timeout"}
        values: 0+60x30
      - series: facteur_connections_refused_total{job="facteur", instance="p1", protocol="imaps", limit="storage-requests"}
        values: 0x3 60x6 120x6 180x6 240x6
    promql_expr_test:
      - expr: ALERTS{alertname=~"UsersWaiting|ClientsRefused", alertstate="firing"}
        eval_time: 22m
        exp_samples:
          - labels: ALERTS{alertname="UsersWaiting", alertstate="firing", severity="critical", job="facteur", instance="p1", resource="storage"}
            value: 1

  - name: AccountLimitReached names the limit, ignores a restart, and resolves after an hour
    interval: 1m
    input_series:
      - series: facteur_account_limit_reached_total{job="facteur", instance="s1", limit="script_cpu"}
        values: 0x10 1x70
      - series: facteur_account_limit_reached_total{job="facteur", instance="s2", limit="messages"}
        values: 5x5 0x75
    promql_expr_test:
      - expr: ALERTS{alertname="AccountLimitReached"}
        eval_time: 10m
      - expr: ALERTS{alertname="AccountLimitReached", alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - labels: ALERTS{alertname="AccountLimitReached", alertstate="firing", severity="warning", job="facteur", limit="script_cpu"}
            value: 1
      - expr: ALERTS{alertname="AccountLimitReached"}
        eval_time: 1h15m

  - name: TextIndexFails fires at the third failure, and resolves hours later
    interval: 1m
    input_series:
      - series: facteur_text_index_failures_total{job="facteur", instance="s1"}
        values: 0x30 1x60 2x60 3x600
      - series: facteur_text_index_failures_total{job="facteur", instance="s2"}
        values: 0x30 1x720
    promql_expr_test:
      - expr: ALERTS{alertname="TextIndexFails"}
        eval_time: 2h
      - expr: ALERTS{alertname="TextIndexFails", alertstate="firing"}
        eval_time: 3h
        exp_samples:
          - labels: ALERTS{alertname="TextIndexFails", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="TextIndexFails"}
        eval_time: 12h

  - name: BackupTooOld fires after twice the interval plus an hour
    interval: 1m
    input_series:
      - series: facteur_backup_interval_seconds{job="facteur", instance="s1", saved="changes"}
        values: 60x240
      - series: facteur_backup_age_seconds{job="facteur", instance="s1", saved="changes"}
        values: 30x60 90+60x120 30x60
      - series: facteur_backup_interval_seconds{job="facteur", instance="s1", saved="accounts"}
        values: 86400x240
      - series: facteur_backup_age_seconds{job="facteur", instance="s1", saved="accounts"}
        values: 80000+60x240
    promql_expr_test:
      - expr: ALERTS{alertname="BackupTooOld"}
        eval_time: 2h
      - expr: ALERTS{alertname="BackupTooOld", alertstate="firing"}
        eval_time: 2h30m
        exp_samples:
          - labels: >-
              ALERTS{alertname="BackupTooOld", alertstate="firing", severity="warning", job="facteur", instance="s1", saved="changes"}
            value: 1
      - expr: ALERTS{alertname="BackupTooOld"}
        eval_time: 3h30m

  - name: BackupFailing fires after ten minutes, but not on a short outage
    interval: 1m
    input_series:
      - series: facteur_backup_healthy{job="facteur", instance="s1"}
        values: 1x10 0x5 1x10 0x20 1x10
    promql_expr_test:
      - expr: ALERTS{alertname="BackupFailing", alertstate="firing"}
        eval_time: 16m
      - expr: ALERTS{alertname="BackupFailing", alertstate="firing"}
        eval_time: 45m
        exp_samples:
          - labels: >-
              ALERTS{alertname="BackupFailing", alertstate="firing", severity="critical", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="BackupFailing"}
        eval_time: 55m

  - name: CatchUpPending fires once for a cluster after an hour, also if a node restarts
    interval: 1m
    input_series:
      - series: facteur_backup_catch_up_pending{job="facteur", instance="s1"}
        values: 0x4 1x69 0x10
      - series: facteur_backup_catch_up_pending{job="facteur", instance="s2"}
        values: 0x4 1x29 stale _x9 1x29 0x10
      - series: facteur_backup_catch_up_pending{job="prompt", instance="s3"}
        values: 0x4 1x49 0x30
    promql_expr_test:
      - expr: ALERTS{alertname="CatchUpPending", alertstate="firing"}
        eval_time: 64m
      - expr: ALERTS{alertname="CatchUpPending", alertstate="firing"}
        eval_time: 66m
        exp_samples:
          - labels: ALERTS{alertname="CatchUpPending", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="CatchUpPending"}
        eval_time: 76m

  - name: BackgroundJobFailing fires for each node and job after ten minutes, and resolves with a success
    interval: 1m
    input_series:
      - series: facteur_job_failing_seconds{job="facteur", instance="s1", name="sweep"}
        values: 0+60x14 0x5
      - series: facteur_job_failing_seconds{job="facteur", instance="s1", name="splits"}
        values: 0+60x20
      - series: facteur_job_failing_seconds{job="facteur", instance="s1", name="leaders"}
        values: 0+60x9 0+60x9 0
      - series: facteur_job_failing_seconds{job="facteur", instance="s2", name="sweep"}
        values: 0+60x14 0x5
      - series: facteur_job_failing_seconds{job="facteur", instance="s2", name="splits"}
        values: 0x20
    promql_expr_test:
      - expr: count by (instance, name) (ALERTS{alertname="BackgroundJobFailing", alertstate="firing"})
        eval_time: 9m
      - expr: count by (instance, name) (ALERTS{alertname="BackgroundJobFailing", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - labels: '{instance="s1", name="sweep"}'
            value: 1
          - labels: '{instance="s1", name="splits"}'
            value: 1
          - labels: '{instance="s2", name="sweep"}'
            value: 1
      - expr: count by (instance, name) (ALERTS{alertname="BackgroundJobFailing", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - labels: '{instance="s1", name="splits"}'
            value: 1

  - name: BackgroundJobFailing leaves a node's backup jobs to BackupFailing, until ten minutes after the repair
    interval: 1m
    input_series:
      - series: facteur_backup_healthy{job="facteur", instance="s1"}
        values: 0x14 1x15
      - series: facteur_job_failing_seconds{job="facteur", instance="s1", name="backup_log"}
        values: 0+60x16 0x13
      - series: facteur_job_failing_seconds{job="facteur", instance="s1", name="catch_up"}
        values: 0+60x30
      - series: facteur_job_failing_seconds{job="facteur", instance="s1", name="offload_runs"}
        values: 0+60x30
      - series: facteur_backup_healthy{job="facteur", instance="s2"}
        values: 1x30
      - series: facteur_backup_healthy{job="other", instance="s2"}
        values: 0x30
      - series: facteur_job_failing_seconds{job="facteur", instance="s2", name="backup_comparison"}
        values: 0+60x30
    promql_expr_test:
      - expr: count by (instance, name) (ALERTS{alertname="BackgroundJobFailing", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{instance="s1", name="offload_runs"}'
            value: 1
          - labels: '{instance="s2", name="backup_comparison"}'
            value: 1
      - expr: count by (instance, name) (ALERTS{alertname="BackgroundJobFailing", alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - labels: '{instance="s1", name="offload_runs"}'
            value: 1
          - labels: '{instance="s2", name="backup_comparison"}'
            value: 1
      - expr: count by (instance, name) (ALERTS{alertname="BackgroundJobFailing", alertstate="firing"})
        eval_time: 26m
        exp_samples:
          - labels: '{instance="s1", name="catch_up"}'
            value: 1
          - labels: '{instance="s1", name="offload_runs"}'
            value: 1
          - labels: '{instance="s2", name="backup_comparison"}'
            value: 1

  - name: BackgroundJobFailing leaves a pending catch-up to CatchUpPending
    interval: 1m
    input_series:
      - series: facteur_backup_catch_up_pending{job="facteur", instance="s1"}
        values: 1x30
      - series: facteur_job_failing_seconds{job="facteur", instance="s1", name="catch_up"}
        values: 0+60x30
      - series: facteur_job_failing_seconds{job="facteur", instance="s1", name="backup_comparison"}
        values: 0+60x30
      - series: facteur_backup_catch_up_pending{job="other", instance="s2"}
        values: 0x30
      - series: facteur_job_failing_seconds{job="other", instance="s2", name="catch_up"}
        values: 0+60x30
    promql_expr_test:
      - expr: count by (instance, name) (ALERTS{alertname="BackgroundJobFailing", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{instance="s1", name="backup_comparison"}'
            value: 1
          - labels: '{instance="s2", name="catch_up"}'
            value: 1

  - name: BackgroundJobFailing leaves a node's offload jobs to OffloadFailing
    interval: 1m
    input_series:
      - series: facteur_offload_healthy{job="facteur", instance="s1"}
        values: 0x14 1x15
      - series: facteur_job_failing_seconds{job="facteur", instance="s1", name="offload_runs"}
        values: 0+60x19 0x10
      - series: facteur_job_failing_seconds{job="facteur", instance="s1", name="sweep"}
        values: 0+60x30
      - series: facteur_offload_healthy{job="facteur", instance="s2"}
        values: 1x30
      - series: facteur_job_failing_seconds{job="facteur", instance="s2", name="offload_cache_trim"}
        values: 0+60x30
    promql_expr_test:
      - expr: count by (instance, name) (ALERTS{alertname="BackgroundJobFailing", alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - labels: '{instance="s1", name="sweep"}'
            value: 1
          - labels: '{instance="s2", name="offload_cache_trim"}'
            value: 1
      - expr: count by (instance, name) (ALERTS{alertname="BackgroundJobFailing", alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - labels: '{instance="s1", name="sweep"}'
            value: 1
          - labels: '{instance="s2", name="offload_cache_trim"}'
            value: 1

  - name: RestartBlocked fires after half an hour, but not during an edit
    interval: 1m
    input_series:
      - series: facteur_restart_blocked{job="facteur", instance="s1"}
        values: 0x4 1x39 0x10
      - series: facteur_restart_blocked{job="facteur", instance="s2"}
        values: 0x4 1x19 0x30
    promql_expr_test:
      - expr: ALERTS{alertname="RestartBlocked", alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: >-
              ALERTS{alertname="RestartBlocked", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="RestartBlocked"}
        eval_time: 50m

  - name: OffloadFailing fires after two hours, but not if the first retry succeeds
    interval: 1m
    input_series:
      - series: facteur_offload_healthy{job="facteur", instance="s1"}
        values: 1x4 0x129 1x10
      - series: facteur_offload_healthy{job="facteur", instance="s2"}
        values: 1x4 0x69 1x70
    promql_expr_test:
      - expr: ALERTS{alertname="OffloadFailing", alertstate="firing"}
        eval_time: 2h
      - expr: ALERTS{alertname="OffloadFailing", alertstate="firing"}
        eval_time: 2h10m
        exp_samples:
          - labels: >-
              ALERTS{alertname="OffloadFailing", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="OffloadFailing"}
        eval_time: 2h20m

  - name: OffloadedMailUnreadable fires on lasting failures, but not on a short outage, rare failures or an idle node
    interval: 1m
    input_series:
      - series: facteur_offload_reads_total{job="facteur", instance="s1", outcome="failed"}
        values: 0+1x30 30x20
      - series: facteur_offload_reads_total{job="facteur", instance="s1", outcome="ok"}
        values: 0x50
      - series: facteur_offload_reads_total{job="facteur", instance="short", outcome="failed"}
        values: 0+100x6 600x44
      - series: facteur_offload_reads_total{job="facteur", instance="short", outcome="ok"}
        values: 0x50
      - series: facteur_offload_reads_total{job="facteur", instance="busy", outcome="failed"}
        values: 0+1x50
      - series: facteur_offload_reads_total{job="facteur", instance="busy", outcome="ok"}
        values: 0+100x50
      - series: facteur_offload_reads_total{job="facteur", instance="idle", outcome="failed"}
        values: 0x50
      - series: facteur_offload_reads_total{job="facteur", instance="idle", outcome="ok"}
        values: 0x50
    promql_expr_test:
      - expr: ALERTS{alertname="OffloadedMailUnreadable", alertstate="firing"}
        eval_time: 15m
      - expr: ALERTS{alertname="OffloadedMailUnreadable", alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - labels: >-
              ALERTS{alertname="OffloadedMailUnreadable", alertstate="firing", severity="critical", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="OffloadedMailUnreadable"}
        eval_time: 45m

  - name: MemoryNearBudget fires on lasting growth, but not on a peak, and resolves
    interval: 1m
    input_series:
      - series: facteur_memory_budget_bytes{job="facteur", instance="s1"}
        values: 1000x39 2000x20
      - series: facteur_process_anonymous_bytes{job="facteur", instance="s1"}
        values: 800+5x30 950x30
      - series: facteur_memory_budget_bytes{job="facteur", instance="s2"}
        values: 1000x60
      - series: facteur_process_anonymous_bytes{job="facteur", instance="s2"}
        values: 600x20 990x7 600x32
    promql_expr_test:
      - expr: ALERTS{alertname="MemoryNearBudget"}
        eval_time: 10m
      - expr: ALERTS{alertname="MemoryNearBudget", alertstate="firing"}
        eval_time: 28m
        exp_samples:
          - labels: ALERTS{alertname="MemoryNearBudget", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="MemoryNearBudget"}
        eval_time: 42m

  - name: TelemetryExportFailing fires on lasting failures, but not on a collector restart, and resolves
    interval: 1m
    input_series:
      - series: facteur_telemetry_export_failures_total{job="facteur", instance="s1"}
        values: 0+1x20 20x10
      - series: facteur_telemetry_export_failures_total{job="facteur", instance="s2"}
        values: 0x12 10 20 30x15
    promql_expr_test:
      - expr: ALERTS{alertname="TelemetryExportFailing", alertstate="firing"}
        eval_time: 18m
        exp_samples:
          - labels: ALERTS{alertname="TelemetryExportFailing", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="TelemetryExportFailing"}
        eval_time: 27m

  - name: AuditLinesLost fires on one lost line, and resolves after an hour
    interval: 1m
    input_series:
      - series: facteur_audit_lost_lines_total{job="facteur", instance="s1"}
        values: 0x2 1x65
      - series: facteur_audit_lost_lines_total{job="facteur", instance="s2"}
        values: 0x68
    promql_expr_test:
      - expr: ALERTS{alertname="AuditLinesLost"}
        eval_time: 4m
        exp_samples:
          - labels: ALERTS{alertname="AuditLinesLost", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="AuditLinesLost"}
        eval_time: 65m

  - name: ApiRequestsFail fires on lasting server errors, but not on a failover or client errors, and resolves
    interval: 1m
    input_series:
      - series: facteur_api_requests_total{job="facteur", instance="s1", result="failed"}
        values: 0+1x20 20x12
      - series: facteur_api_requests_total{job="facteur", instance="s1", result="denied"}
        values: 0+100x32
      - series: facteur_api_requests_total{job="facteur", instance="s2", result="failed"}
        values: 0 50x31
      - series: facteur_api_requests_total{job="facteur", instance="s3", result="failed"}
        values: 0+1x32
      - series: facteur_api_requests_total{job="facteur", instance="s3", result="ok"}
        values: 0+20x32
      - series: facteur_api_requests_total{job="facteur", instance="s3", result="invalid"}
        values: 0+100x32
    promql_expr_test:
      - expr: ALERTS{alertname="ApiRequestsFail", alertstate="firing"}
        eval_time: 18m
        exp_samples:
          - labels: ALERTS{alertname="ApiRequestsFail", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="ApiRequestsFail"}
        eval_time: 32m

  - name: JmapCallsFail fires on lasting server errors, but not on a failover or refused calls, and resolves
    interval: 1m
    input_series:
      - series: facteur_jmap_calls_total{job="facteur", instance="p1", method="Email/get", result="unavailable"}
        values: 0+1x20 20x12
      - series: facteur_jmap_calls_total{job="facteur", instance="p1", method="Email/set", result="refused"}
        values: 0+100x32
      - series: facteur_jmap_calls_total{job="facteur", instance="p2", method="download", result="internal"}
        values: 0+1x20 20x12
      - series: facteur_jmap_calls_total{job="facteur", instance="p2", method="Email/get", result="ok"}
        values: 0+5x32
      - series: facteur_jmap_calls_total{job="facteur", instance="p3", method="Email/get", result="unavailable"}
        values: 0 50x31
      - series: facteur_jmap_calls_total{job="facteur", instance="p4", method="Email/get", result="unavailable"}
        values: 0+1x32
      - series: facteur_jmap_calls_total{job="facteur", instance="p4", method="Email/query", result="ok"}
        values: 0+20x32
      - series: facteur_jmap_calls_total{job="facteur", instance="p4", method="Email/set", result="refused"}
        values: 0+100x32
    promql_expr_test:
      - expr: ALERTS{alertname="JmapCallsFail", alertstate="firing"}
        eval_time: 18m
        exp_samples:
          - labels: ALERTS{alertname="JmapCallsFail", alertstate="firing", severity="warning", job="facteur", instance="p1"}
            value: 1
          - labels: ALERTS{alertname="JmapCallsFail", alertstate="firing", severity="warning", job="facteur", instance="p2"}
            value: 1
      - expr: ALERTS{alertname="JmapCallsFail"}
        eval_time: 32m

  - name: ProcessRestarts fires at the third start in 30 minutes, but not on an upgrade
    interval: 1m
    input_series:
      - series: facteur_process_start_seconds{job="facteur", instance="s1"}
        values: 100x10 800x3 1000x3 1200x60
      - series: facteur_process_start_seconds{job="facteur", instance="s2"}
        values: 100x10 _x2 800x80
    promql_expr_test:
      - expr: ALERTS{alertname="ProcessRestarts"}
        eval_time: 15m
      - expr: ALERTS{alertname="ProcessRestarts", alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - labels: ALERTS{alertname="ProcessRestarts", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="ProcessRestarts"}
        eval_time: 60m

  - name: NoLeader fires when two of three nodes are down, and resolves
    interval: 1m
    input_series:
      - series: facteur_groups{job="facteur", instance="s1", role="leader"}
        values: 6x10 0x10 6x20
      - series: facteur_groups{job="facteur", instance="s2", role="leader"}
        values: 5x10 _x10 5x20
      - series: facteur_groups_without_leader{job="facteur", instance="s1"}
        values: 0x10 16x10 0x20
      - series: facteur_peer_silence_seconds{job="facteur", instance="s1", peer="node-2"}
        values: 0x10 60+60x9 0x20
      - series: facteur_peer_silence_seconds{job="facteur", instance="s1", peer="node-3"}
        values: 0x10 60+60x9 0x20
    promql_expr_test:
      - expr: ALERTS{alertname="NoLeader", alertstate="firing"}
        eval_time: 10m
      - expr: ALERTS{alertname="NoLeader", alertstate="firing"}
        eval_time: 18m
        exp_samples:
          - labels: ALERTS{alertname="NoLeader", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="NoLeader"}
        eval_time: 30m

  - name: NoLeader fires when one of many groups has lost two voters
    interval: 1m
    input_series:
      - series: facteur_groups{job="facteur", instance="s1", role="leader"}
        values: 6x20
      - series: facteur_groups_without_leader{job="facteur", instance="s1"}
        values: 1x20
      - series: facteur_peer_silence_seconds{job="facteur", instance="s1", peer="node-2"}
        values: 0x20
      - series: facteur_peer_silence_seconds{job="facteur", instance="s1", peer="node-3"}
        values: 60+60x20
      - series: facteur_peer_silence_seconds{job="facteur", instance="s1", peer="node-4"}
        values: 60+60x20
    promql_expr_test:
      - expr: ALERTS{alertname="NoLeader", alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - labels: ALERTS{alertname="NoLeader", alertstate="firing", severity="critical", job="facteur"}
            value: 1

  - name: NoLeader ignores a partitioned node while other nodes lead its groups
    interval: 1m
    input_series:
      - series: facteur_groups{job="facteur", instance="s1", role="leader"}
        values: 0x30
      - series: facteur_groups{job="facteur", instance="s2", role="leader"}
        values: 16x30
      - series: facteur_groups_without_leader{job="facteur", instance="s1"}
        values: 16x30
      - series: facteur_groups_without_leader{job="facteur", instance="s2"}
        values: 0x30
      - series: facteur_peer_silence_seconds{job="facteur", instance="s1", peer="node-2"}
        values: 60+60x30
      - series: facteur_peer_silence_seconds{job="facteur", instance="s1", peer="node-3"}
        values: 60+60x30
      - series: facteur_peer_silence_seconds{job="facteur", instance="s2", peer="node-1"}
        values: 60+60x30
      - series: facteur_peer_silence_seconds{job="facteur", instance="s2", peer="node-3"}
        values: 0x30
    promql_expr_test:
      - expr: ALERTS{alertname="NoLeader"}
        eval_time: 30m

  - name: LinkBroken names both ends after two minutes, ignores a short cut and a dead node, and resolves
    interval: 1m
    input_series:
      - series: facteur_link_broken{job="facteur", instance="p1", pod="proxy-1", peer="node-1"}
        values: 0x4 1 1 0x8
      - series: facteur_link_broken{job="facteur", instance="p1", pod="proxy-1", peer="node-2"}
        values: 0x4 1x4 0x5
      - series: facteur_link_broken{job="facteur", instance="p1", pod="proxy-1", peer="node-3"}
        values: 0x4 stale
    alert_rule_test:
      - alertname: LinkBroken
        eval_time: 6m
      - alertname: LinkBroken
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: facteur, instance: p1, pod: proxy-1, peer: node-2}
            exp_annotations:
              summary: p1 cannot reach node-2
              description: >-
                p1 proxy-1 reaches node-2 of facteur only through another storage node. Requests of users are relayed,
                but replication is not.
              runbook_url: docs/runbooks/LinkBroken.md
      - alertname: LinkBroken
        eval_time: 10m

  - name: SiteBehind fires once in each site while the link is down, but not on a restart, and resolves
    interval: 1m
    input_series:
      - series: facteur_site_recovery_point_age_seconds{job="paris", instance="s1"}
        values: 1x4 61 121 1x3 61+60x9 1x10
      - series: facteur_site_recovery_point_age_seconds{job="paris", instance="s2"}
        values: 1x10 61+60x9 1x10
      - series: facteur_site_recovery_point_age_seconds{job="lyon", instance="s11"}
        values: 1x4 stale _ 1x3 61+60x9 1x10
      - series: facteur_site_recovery_point_age_seconds{job="slow", instance="s1"}
        values: 59x31
    promql_expr_test:
      - expr: ALERTS{alertname="SiteBehind", alertstate="firing"}
        eval_time: 6m
      - expr: ALERTS{alertname="SiteBehind", alertstate="firing"}
        eval_time: 12m
      - expr: ALERTS{alertname="SiteBehind", alertstate="firing"}
        eval_time: 13m
        exp_samples:
          - labels: ALERTS{alertname="SiteBehind", alertstate="firing", severity="critical", job="paris"}
            value: 1
          - labels: ALERTS{alertname="SiteBehind", alertstate="firing", severity="critical", job="lyon"}
            value: 1
      - expr: ALERTS{alertname="SiteBehind"}
        eval_time: 21m

  - name: SiteUnfilled fires when a fill takes over an hour, but not on a switchover, and resolves
    interval: 1m
    input_series:
      - series: facteur_site_groups_unfilled{job="facteur", instance="s1"}
        values: 0x4 2 0x3 3x69 0x5
      - series: facteur_site_groups_unfilled{job="facteur", instance="s2"}
        values: 0x4 2 0x3 3x69 0x5
    alert_rule_test:
      - alertname: SiteUnfilled
        eval_time: 69m
      - alertname: SiteUnfilled
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, job: facteur}
            exp_annotations:
              summary: At least 3 Raft groups have no filled standby
              description: >-
                For an hour, the standby site of facteur has lacked a complete copy of some groups. A loss of the
                primary site would lose all their mail that is not in the backup.
              runbook_url: docs/runbooks/SiteUnfilled.md
      - alertname: SiteUnfilled
        eval_time: 80m

  - name: QuorumAtRisk fires when a node stays down, but not on a restart, and resolves
    interval: 1m
    input_series:
      - series: facteur_groups_quorum_at_risk{job="facteur", instance="s1"}
        values: 0x10 8x5 0x10 8x20 0x20
      - series: facteur_groups_quorum_at_risk{job="facteur", instance="s2"}
        values: 0x10 8x5 0x10 8x20 0x20
    promql_expr_test:
      - expr: ALERTS{alertname="QuorumAtRisk", alertstate="firing"}
        eval_time: 16m
      - expr: ALERTS{alertname="QuorumAtRisk", alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="QuorumAtRisk", alertstate="firing", severity="critical", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="QuorumAtRisk"}
        eval_time: 55m

  - name: UnderReplicated fires when voters stay missing, and resolves
    interval: 1m
    input_series:
      - series: facteur_groups_missing_voters{job="facteur", instance="s1"}
        values: 0x10 4x50 0x30
      - series: facteur_blobs_missing{job="facteur", instance="s1"}
        values: 0x90
    promql_expr_test:
      - expr: ALERTS{alertname="UnderReplicated", alertstate="firing"}
        eval_time: 30m
      - expr: ALERTS{alertname="UnderReplicated", alertstate="firing"}
        eval_time: 50m
        exp_samples:
          - labels: ALERTS{alertname="UnderReplicated", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="UnderReplicated"}
        eval_time: 80m

  - name: UnderReplicated fires when bodies stay missing, but not during a fast catch-up
    interval: 1m
    input_series:
      - series: facteur_blobs_missing{job="quick", instance="s1"}
        values: 9000-500x18 0x60
      - series: facteur_blobs_missing{job="stuck", instance="s1"}
        values: 3x80
    promql_expr_test:
      - expr: ALERTS{alertname="UnderReplicated", alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="UnderReplicated", alertstate="firing", severity="warning", job="stuck"}
            value: 1

  - name: UnderReplicated ignores a move that advances, but not a repair
    interval: 1m
    input_series:
      - series: facteur_blobs_missing{job="moving", instance="s4"}
        values: 9000-100x40
      - series: facteur_layout_changes{job="moving", instance="s1"}
        values: 1x40
      - series: facteur_blobs_missing{job="stuck", instance="s4"}
        values: 9000x40
      - series: facteur_layout_changes{job="stuck", instance="s1"}
        values: 1x40
      - series: facteur_blobs_missing{job="repair", instance="s4"}
        values: 9000-100x40
      - series: facteur_layout_changes{job="repair", instance="s1"}
        values: 1x40
      - series: facteur_groups_quorum_at_risk{job="repair", instance="s2"}
        values: 1x40
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="UnderReplicated", alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - labels: '{job="stuck"}'
            value: 1
          - labels: '{job="repair"}'
            value: 1

  - name: VotersShareZone fires whichever node leads group 0, and resolves after the repair
    interval: 1m
    input_series:
      - series: facteur_groups_zone_violations{job="facteur", instance="s1"}
        values: 0x9 6x19 0x60
      - series: facteur_groups_zone_violations{job="facteur", instance="s2"}
        values: 0x29 6x29 0x30
    promql_expr_test:
      - expr: ALERTS{alertname="VotersShareZone", alertstate="firing"}
        eval_time: 30m
      - expr: ALERTS{alertname="VotersShareZone", alertstate="firing"}
        eval_time: 45m
        exp_samples:
          - labels: ALERTS{alertname="VotersShareZone", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="VotersShareZone"}
        eval_time: 70m

  - name: SplitStalled fires whichever node leads group 0, and resolves with the next batch
    interval: 1m
    input_series:
      - series: facteur_split_stall_seconds{job="facteur", instance="s1"}
        values: 21000+60x14 0x25
      - series: facteur_split_stall_seconds{job="facteur", instance="s2"}
        values: 0x14 21900+60x14 0+60x10
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="SplitStalled", alertstate="firing"})
        eval_time: 15m
      - expr: count by (job) (ALERTS{alertname="SplitStalled", alertstate="firing"})
        eval_time: 23m
        exp_samples:
          - labels: '{job="facteur"}'
            value: 1
      - expr: count by (job) (ALERTS{alertname="SplitStalled", alertstate="firing"})
        eval_time: 35m

  - name: ReplicaDiverged fires at once, and resolves when the node has been replaced
    interval: 1m
    input_series:
      - series: facteur_groups_diverged{job="facteur", instance="s1"}
        values: 0x9 2x19 0x30
    promql_expr_test:
      - expr: ALERTS{alertname="ReplicaDiverged"}
        eval_time: 9m
      - expr: ALERTS{alertname="ReplicaDiverged", alertstate="firing"}
        eval_time: 11m
        exp_samples:
          - labels: ALERTS{alertname="ReplicaDiverged", alertstate="firing", severity="critical", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="ReplicaDiverged"}
        eval_time: 40m

  - name: ElectionStorm fires on continuous leader changes, and resolves
    interval: 1m
    input_series:
      - series: facteur_leader_changes_total{job="facteur", instance="s1"}
        values: 5x10 7+2x29 65x30
      - series: facteur_leader_changes_total{job="facteur", instance="s2"}
        values: 5x10 6+1x29 35x30
    promql_expr_test:
      - expr: ALERTS{alertname="ElectionStorm", alertstate="firing"}
        eval_time: 20m
      - expr: ALERTS{alertname="ElectionStorm", alertstate="firing"}
        eval_time: 35m
        exp_samples:
          - labels: ALERTS{alertname="ElectionStorm", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="ElectionStorm"}
        eval_time: 60m

  - name: ElectionStorm ignores the restart of a node with 64 groups
    interval: 1m
    input_series:
      - series: facteur_leader_changes_total{job="facteur", instance="s1"}
        values: 5x10 69x10 133x60
    promql_expr_test:
      - expr: ALERTS{alertname="ElectionStorm", alertstate="firing"}
        eval_time: 15m
      - expr: ALERTS{alertname="ElectionStorm", alertstate="firing"}
        eval_time: 25m
      - expr: ALERTS{alertname="ElectionStorm", alertstate="firing"}
        eval_time: 30m

  - name: ElectionStorm allows for the transfers of moves
    interval: 1m
    input_series:
      - series: facteur_leader_changes_total{job="moving", instance="s1"}
        values: 0+3x25
      - series: facteur_layout_changes{job="moving", instance="s1"}
        values: 3x25
      - series: facteur_leader_changes_total{job="storm", instance="s1"}
        values: 0+9x25
      - series: facteur_layout_changes{job="storm", instance="s1"}
        values: 3x25
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="ElectionStorm", alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - labels: '{job="storm"}'
            value: 1

  - name: FollowerLag identifies the lagging peer, and resolves
    interval: 1m
    input_series:
      - series: facteur_replication_lag{job="facteur", instance="s1", peer="node-3"}
        values: 0x10 2000+500x29 0x20
      - series: facteur_replication_lag{job="facteur", instance="s2", peer="node-3"}
        values: 0x60
      - series: facteur_replication_lag{job="facteur", instance="s1", peer="node-2"}
        values: 40x5 1500x3 40x52
    promql_expr_test:
      - expr: ALERTS{alertname="FollowerLag", alertstate="firing"}
        eval_time: 15m
      - expr: ALERTS{alertname="FollowerLag", alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - labels: ALERTS{alertname="FollowerLag", alertstate="firing", severity="warning", job="facteur", peer="node-3"}
            value: 1
      - expr: ALERTS{alertname="FollowerLag"}
        eval_time: 50m

  - name: DiskFillsIn4h fires hours before the reserve is reached, and resolves
    interval: 1m
    input_series:
      - series: facteur_disk_bytes{job="facteur", instance="s1", kind="free"}
        values: 100e9x60 99.8e9-0.2e9x119 100e9x120
      - series: facteur_disk_bytes{job="facteur", instance="s1", kind="reserve"}
        values: 50e9x300
      - series: facteur_disk_bytes{job="facteur", instance="s2", kind="free"}
        values: 500e9-0.2e9x300
      - series: facteur_disk_bytes{job="facteur", instance="s2", kind="reserve"}
        values: 50e9x300
    promql_expr_test:
      - expr: ALERTS{alertname="DiskFillsIn4h", alertstate="firing"}
        eval_time: 1h15m
      - expr: ALERTS{alertname="DiskFillsIn4h", alertstate="firing"}
        eval_time: 2h30m
        exp_samples:
          - labels: ALERTS{alertname="DiskFillsIn4h", alertstate="firing", severity="critical", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="DiskFillsIn4h"}
        eval_time: 4h30m

  - name: DiskFillsIn4h ignores moves until the disk is nearly full
    interval: 1m
    input_series:
      - series: facteur_disk_bytes{job="moving", instance="s4", kind="free"}
        values: 650-10x55 100x14
      - series: facteur_disk_bytes{job="moving", instance="s4", kind="reserve"}
        values: 50x70
      - series: facteur_disk_capacity_bytes{job="moving", instance="s4"}
        values: 1000x70
      - series: facteur_layout_changes{job="moving", instance="s1"}
        values: 1x70
      - series: facteur_disk_bytes{job="resting", instance="s4", kind="free"}
        values: 650-10x55 100x14
      - series: facteur_disk_bytes{job="resting", instance="s4", kind="reserve"}
        values: 50x70
      - series: facteur_disk_capacity_bytes{job="resting", instance="s4"}
        values: 1000x70
      - series: facteur_layout_changes{job="resting", instance="s1"}
        values: 0x70
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="DiskFillsIn4h", alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - labels: '{job="resting"}'
            value: 1
      - expr: count by (job) (ALERTS{alertname="DiskFillsIn4h", alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - labels: '{job="moving"}'
            value: 1
          - labels: '{job="resting"}'
            value: 1

  - name: DiskFillsIn4h keeps firing while a disk is full
    interval: 1m
    input_series:
      - series: facteur_disk_bytes{job="facteur", instance="s1", kind="free"}
        values: 1e9x300
      - series: facteur_disk_bytes{job="facteur", instance="s1", kind="reserve"}
        values: 50e9x300
    promql_expr_test:
      - expr: ALERTS{alertname="DiskFillsIn4h", alertstate="firing"}
        eval_time: 1h30m
        exp_samples:
          - labels: ALERTS{alertname="DiskFillsIn4h", alertstate="firing", severity="critical", job="facteur", instance="s1"}
            value: 1

  - name: DiskAtReserve identifies the full node, and resolves
    interval: 1m
    input_series:
      - series: facteur_disk_at_reserve{job="facteur", instance="s1"}
        values: 0x10 1x30 0x20
      - series: facteur_disk_at_reserve{job="facteur", instance="s2"}
        values: 0x60
    promql_expr_test:
      - expr: ALERTS{alertname="DiskAtReserve", alertstate="firing"}
        eval_time: 12m
      - expr: ALERTS{alertname="DiskAtReserve", alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - labels: ALERTS{alertname="DiskAtReserve", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="DiskAtReserve"}
        eval_time: 50m

  - name: DiskHung identifies the node at once, and resolves five minutes after the hang
    interval: 1m
    input_series:
      - series: facteur_disk_stall_seconds{job="facteur", instance="s1"}
        values: 0x9 12 72 0x20
      - series: facteur_disk_stall_seconds{job="facteur", instance="s2"}
        values: 0x30
    promql_expr_test:
      - expr: ALERTS{alertname="DiskHung"}
        eval_time: 9m
      - expr: ALERTS{alertname="DiskHung"}
        eval_time: 10m
        exp_samples:
          - labels: ALERTS{alertname="DiskHung", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="DiskHung"}
        eval_time: 17m

  - name: FsyncSlow identifies the slow disk, ignores a single slow write, and resolves
    interval: 1m
    input_series:
      - series: facteur_wal_sync_duration_seconds_bucket{job="facteur", instance="s1", le="0.25"}
        values: 0+1000x10 10000+900x30 37100+1000x30
      - series: facteur_wal_sync_duration_seconds_bucket{job="facteur", instance="s1", le="0.5"}
        values: 0+1000x70
      - series: facteur_wal_sync_duration_seconds_bucket{job="facteur", instance="s1", le="+Inf"}
        values: 0+1000x70
      - series: facteur_wal_sync_duration_seconds_bucket{job="facteur", instance="s2", le="0.25"}
        values: 0+1000x20 19995+1000x50
      - series: facteur_wal_sync_duration_seconds_bucket{job="facteur", instance="s2", le="+Inf"}
        values: 0+1000x70
    promql_expr_test:
      - expr: ALERTS{alertname="FsyncSlow", alertstate="firing"}
        eval_time: 15m
      - expr: ALERTS{alertname="FsyncSlow", alertstate="firing"}
        eval_time: 35m
        exp_samples:
          - labels: ALERTS{alertname="FsyncSlow", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="FsyncSlow"}
        eval_time: 60m

  - name: ScrubCorruption fires immediately on a corrupt body, and resolves hours later
    interval: 1m
    input_series:
      - series: facteur_blobs_damaged_total{job="facteur", instance="s1"}
        values: 0x30 1x600
      - series: facteur_blobs_damaged_total{job="facteur", instance="s2"}
        values: 0x630
    promql_expr_test:
      - expr: ALERTS{alertname="ScrubCorruption"}
        eval_time: 30m
      - expr: ALERTS{alertname="ScrubCorruption", alertstate="firing"}
        eval_time: 32m
        exp_samples:
          - labels: ALERTS{alertname="ScrubCorruption", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="ScrubCorruption"}
        eval_time: 6h50m

  - name: ScrubCorruption fires on a corrupt snapshot
    interval: 1m
    input_series:
      - series: facteur_blobs_damaged_total{job="facteur", instance="s1"}
        values: 0x40
      - series: facteur_snapshots_damaged_total{job="facteur", instance="s1"}
        values: 0x30 1x10
    promql_expr_test:
      - expr: ALERTS{alertname="ScrubCorruption"}
        eval_time: 30m
      - expr: ALERTS{alertname="ScrubCorruption", alertstate="firing"}
        eval_time: 32m
        exp_samples:
          - labels: ALERTS{alertname="ScrubCorruption", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1

  # Test time starts at the Unix epoch, so 1,209,600 is the end of day 14.
  - name: CertificateExpires fires 14 days before expiry, and resolves on renewal
    interval: 1m
    input_series:
      - series: facteur_certificate_expiry_seconds{job="facteur", instance="p1", use="mail"}
        values: 1211400x90 8000000x60
      - series: facteur_certificate_overdue_seconds{job="facteur", instance="p1", use="mail"}
        values: -1380600x90 5408000x60
      - series: facteur_certificate_expiry_seconds{job="facteur", instance="p1", use="proxy"}
        values: 8000000x150
      - series: facteur_certificate_overdue_seconds{job="facteur", instance="p1", use="proxy"}
        values: 5408000x150
    promql_expr_test:
      - expr: ALERTS{alertname="CertificateExpires", severity="critical"}
        eval_time: 30m
      - expr: ALERTS{alertname="CertificateExpires", alertstate="firing"}
        eval_time: 1h
        exp_samples:
          - labels: ALERTS{alertname="CertificateExpires", alertstate="firing", severity="critical", job="facteur", instance="p1", use="mail"}
            value: 1
      - expr: ALERTS{alertname="CertificateExpires"}
        eval_time: 2h

  - name: CertificateExpires scales with the lifetime
    interval: 5m
    input_series:
      - series: facteur_certificate_expiry_seconds{job="27-of-64-days", instance="p1", use="mail"}
        values: 2332800x14
      - series: facteur_certificate_overdue_seconds{job="27-of-64-days", instance="p1", use="mail"}
        values: 950400x14
      - series: facteur_certificate_expiry_seconds{job="21-of-64-days", instance="p1", use="mail"}
        values: 1814400x14
      - series: facteur_certificate_overdue_seconds{job="21-of-64-days", instance="p1", use="mail"}
        values: 432000x14
      - series: facteur_certificate_expiry_seconds{job="15-of-64-days", instance="p1", use="mail"}
        values: 1296000x14
      - series: facteur_certificate_overdue_seconds{job="15-of-64-days", instance="p1", use="mail"}
        values: -86400x14
      - series: facteur_certificate_expiry_seconds{job="8-of-64-days", instance="p1", use="mail"}
        values: 691200x14
      - series: facteur_certificate_overdue_seconds{job="8-of-64-days", instance="p1", use="mail"}
        values: -691200x14
      - series: facteur_certificate_expiry_seconds{job="7-of-64-days", instance="p1", use="mail"}
        values: 604800x14
      - series: facteur_certificate_overdue_seconds{job="7-of-64-days", instance="p1", use="mail"}
        values: -777600x14
      - series: facteur_certificate_expiry_seconds{job="48-of-144-hours", instance="p1", use="mail"}
        values: 172800x14
      - series: facteur_certificate_overdue_seconds{job="48-of-144-hours", instance="p1", use="mail"}
        values: 43200x14
      - series: facteur_certificate_expiry_seconds{job="30-of-144-hours", instance="p1", use="mail"}
        values: 108000x14
      - series: facteur_certificate_overdue_seconds{job="30-of-144-hours", instance="p1", use="mail"}
        values: -21600x14
      - series: facteur_certificate_expiry_seconds{job="12-of-144-hours", instance="p1", use="mail"}
        values: 43200x14
      - series: facteur_certificate_overdue_seconds{job="12-of-144-hours", instance="p1", use="mail"}
        values: -86400x14
      - series: facteur_certificate_expiry_seconds{job="31-of-365-days", instance="p1", use="mail"}
        values: 2678400x14
      - series: facteur_certificate_overdue_seconds{job="31-of-365-days", instance="p1", use="mail"}
        values: 86400x14
      - series: facteur_certificate_expiry_seconds{job="29-of-365-days", instance="p1", use="mail"}
        values: 2505600x14
      - series: facteur_certificate_overdue_seconds{job="29-of-365-days", instance="p1", use="mail"}
        values: -86400x14
      - series: facteur_certificate_expiry_seconds{job="13-of-365-days", instance="p1", use="mail"}
        values: 1123200x14
      - series: facteur_certificate_overdue_seconds{job="13-of-365-days", instance="p1", use="mail"}
        values: -1468800x14
      - series: facteur_certificate_expiry_seconds{job="expired", instance="p1", use="mail"}
        values: -86400x14
      - series: facteur_certificate_overdue_seconds{job="expired", instance="p1", use="mail"}
        values: -1468800x14
    promql_expr_test:
      - expr: count by (job, severity, alertstate) (ALERTS{alertname="CertificateExpires"})
        eval_time: 65m
        exp_samples:
          - {labels: '{job="15-of-64-days", severity="warning", alertstate="firing"}', value: 1}
          - {labels: '{job="8-of-64-days", severity="warning", alertstate="firing"}', value: 1}
          - {labels: '{job="7-of-64-days", severity="critical", alertstate="firing"}', value: 1}
          - {labels: '{job="30-of-144-hours", severity="warning", alertstate="firing"}', value: 1}
          - {labels: '{job="12-of-144-hours", severity="critical", alertstate="firing"}', value: 1}
          - {labels: '{job="29-of-365-days", severity="warning", alertstate="firing"}', value: 1}
          - {labels: '{job="13-of-365-days", severity="critical", alertstate="firing"}', value: 1}
          - {labels: '{job="expired", severity="critical", alertstate="firing"}', value: 1}

  - name: VersionSkew fires on an incomplete upgrade, and resolves after the last process
    interval: 1m
    input_series:
      - series: facteur_build_info{job="facteur", instance="s1", version="0.1.0"}
        values: 1x30 _x300
      - series: facteur_build_info{job="facteur", instance="s1", version="0.1.0+5d1e07ab"}
        values: _x30 1x300
      - series: facteur_build_info{job="facteur", instance="s2", version="0.1.0"}
        values: 1x200 _x130
      - series: facteur_build_info{job="facteur", instance="s2", version="0.1.0+5d1e07ab"}
        values: _x200 1x130
    promql_expr_test:
      - expr: ALERTS{alertname="VersionSkew", alertstate="firing"}
        eval_time: 2h
      - expr: ALERTS{alertname="VersionSkew", alertstate="firing"}
        eval_time: 3h
        exp_samples:
          - labels: ALERTS{alertname="VersionSkew", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="VersionSkew"}
        eval_time: 4h

  - name: TargetAbsent identifies the unreachable process, ignores other jobs, and resolves
    interval: 1m
    input_series:
      - series: up{job="facteur", instance="s1"}
        values: 1x10 0x20 1x20
      - series: up{job="facteur", instance="s2"}
        values: 1x50
      - series: up{job="printers", instance="s9"}
        values: 0x50
      - series: facteur_build_info{job="facteur", instance="s1", version="0.1.0"}
        values: 1x10 _x20 1x20
      - series: facteur_build_info{job="facteur", instance="s2", version="0.1.0"}
        values: 1x50
    promql_expr_test:
      - expr: ALERTS{alertname="TargetAbsent", alertstate="firing"}
        eval_time: 14m
      - expr: ALERTS{alertname="TargetAbsent", alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - labels: ALERTS{alertname="TargetAbsent", alertstate="firing", severity="warning", job="facteur", instance="s1"}
            value: 1
      - expr: ALERTS{alertname="TargetAbsent"}
        eval_time: 40m

  - name: TargetAbsent fires when no Facteur target is left
    interval: 1m
    input_series:
      - series: facteur_build_info{job="facteur", instance="s1", version="0.1.0"}
        values: 1x10 _x60
    promql_expr_test:
      - expr: ALERTS{alertname="TargetAbsent", alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - labels: ALERTS{alertname="TargetAbsent", alertstate="firing", severity="warning"}
            value: 1
