# Unit tests of the alerts that take days to fire: promtool test rules facteur.rules.days.test.yaml
#
# They are separate from facteur.rules.test.yaml because they evaluate the rules only every 15 minutes.
rule_files:
  - facteur.rules.yaml
evaluation_interval: 15m
# Recording rules are evaluated before the alerts that use them.
group_eval_order: [facteur-logins, facteur-commands, facteur-paths, facteur-budgets]

tests:
  - name: LoginErrorBurn warns after days at a 0.2% error rate
    interval: 2m
    input_series:
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="ok"}
        values: 0+998x2600
      - series: facteur_logins_total{job="facteur", instance="p1", protocol="imaps", outcome="unavailable"}
        values: 0+2x2200 4400x400
    promql_expr_test:
      - expr: ALERTS{alertname="LoginErrorBurn", alertstate="firing"}
        eval_time: 3d
        exp_samples:
          - labels: ALERTS{alertname="LoginErrorBurn", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="LoginErrorBurn"}
        eval_time: 3d14h

  - name: CommandLatencyBurn warns after days at 2% slow commands, also with Prometheus 3
    interval: 2m
    input_series:
      - series: facteur_imap_command_duration_seconds_count{job="facteur", instance="p1", command="noop"}
        values: 0+100x2600
      - series: facteur_imap_command_duration_seconds_bucket{job="facteur", instance="p1", command="noop", le="1.0"}
        values: 0+98x2200 215700+100x399
    promql_expr_test:
      - expr: ALERTS{alertname="CommandLatencyBurn", alertstate="firing"}
        eval_time: 3d
        exp_samples:
          - labels: ALERTS{alertname="CommandLatencyBurn", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="CommandLatencyBurn"}
        eval_time: 3d14h

  - name: CertificateExpires warns an hour after renewal was due, and resolves on renewal
    interval: 2m
    input_series:
      - series: facteur_certificate_expiry_seconds{job="facteur", instance="s1", use="storage"}
        values: 2678400x2600 31536000x1200
      - series: facteur_certificate_overdue_seconds{job="facteur", instance="s1", use="storage"}
        values: 86400x2600 28944000x1200
      - series: facteur_certificate_expiry_seconds{job="facteur", instance="s1", use="authority"}
        values: 630720000x3800
      - series: facteur_certificate_overdue_seconds{job="facteur", instance="s1", use="authority"}
        values: 628128000x3800
    promql_expr_test:
      - expr: ALERTS{alertname="CertificateExpires", alertstate="firing"}
        eval_time: 1d30m
      - expr: ALERTS{alertname="CertificateExpires", alertstate="firing"}
        eval_time: 3d
        exp_samples:
          - labels: ALERTS{alertname="CertificateExpires", alertstate="firing", severity="warning", job="facteur", instance="s1", use="storage"}
            value: 1
      - expr: ALERTS{alertname="CertificateExpires"}
        eval_time: 5d

  - name: TokenExpires warns once for the cluster, and resolves when the token is revoked
    interval: 5m
    input_series:
      - series: facteur_tokens_overdue{job="facteur", instance="s1"}
        values: 0x12 1x36 0x12
      - series: facteur_tokens_overdue{job="facteur", instance="p1"}
        values: 0x12 1x36 0x12
    promql_expr_test:
      - expr: ALERTS{alertname="TokenExpires", alertstate="firing"}
        eval_time: 3h
        exp_samples:
          - labels: ALERTS{alertname="TokenExpires", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="TokenExpires"}
        eval_time: 5h

  - name: AuthorityNotRetired fires a week into a CA rotation, and resolves on completion
    interval: 5m
    input_series:
      - series: facteur_certificate_authorities{job="facteur", instance="s1"}
        values: 1x200 2x2600 1x100
      - series: facteur_certificate_authorities{job="facteur", instance="p1"}
        values: 1x2900
    promql_expr_test:
      - expr: ALERTS{alertname="AuthorityNotRetired", alertstate="firing"}
        eval_time: 6d
      - expr: ALERTS{alertname="AuthorityNotRetired", alertstate="firing"}
        eval_time: 9d
        exp_samples:
          - labels: ALERTS{alertname="AuthorityNotRetired", alertstate="firing", severity="warning", job="facteur"}
            value: 1
      - expr: ALERTS{alertname="AuthorityNotRetired"}
        eval_time: 10d
