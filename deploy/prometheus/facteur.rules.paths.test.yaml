# Unit tests of the objectives of the users' paths: promtool test rules facteur.rules.paths.test.yaml
rule_files:
  - facteur.rules.yaml
evaluation_interval: 1m

tests:
  - name: each kind of request pages by itself, and a refusal does not
    interval: 1m
    input_series:
      - series: facteur_answers_total{job="imap", path="reading", request="imap", outcome="failed"}
        values: 0x10 20+20x10
      - series: facteur_answers_total{job="pop3", path="reading", request="pop3", outcome="failed"}
        values: 0x10 20+20x10
      - series: facteur_answers_total{job="managesieve", path="reading", request="managesieve", outcome="failed"}
        values: 0x10 20+20x10
      - series: facteur_answers_total{job="jmap", path="jmap", request="jmap", outcome="failed"}
        values: 0x10 20+20x10
      - series: facteur_answers_total{job="lmtp", path="receiving", request="lmtp", outcome="failed"}
        values: 0x10 20+20x10
      - series: facteur_answers_total{job="recipients", path="receiving", request="recipients", outcome="failed"}
        values: 0x10 20+20x10
      - series: facteur_answers_total{job="domains", path="receiving", request="domains", outcome="failed"}
        values: 0x10 20+20x10
      - series: facteur_answers_total{job="senders", path="sending", request="senders", outcome="failed"}
        values: 0x10 20+20x10
      - series: facteur_answers_total{job="policy", path="sending", request="policy", outcome="failed"}
        values: 0x10 20+20x10
      - series: facteur_answers_total{job="submission", path="sending", request="submission", outcome="failed"}
        values: 0x10 20+20x10
      - series: facteur_logins_total{job="sasl", protocol="submission", outcome="unavailable"}
        values: 0x10 20+20x10
      - series: facteur_logins_total{job="sasl", protocol="imaps", outcome="ok"}
        values: 0+100000x21
      - series: facteur_answers_total{job="policy", path="reading", request="imap", outcome="ok"}
        values: 0+100000x21
      - series: facteur_answers_total{job="spam", path="receiving", request="recipients", outcome="refused"}
        values: 0+1000x21
      - series: facteur_answers_total{job="spam", path="receiving", request="recipients", outcome="failed"}
        values: 0x21
    promql_expr_test:
      - expr: ALERTS{alertname=~".*Burn"}
        eval_time: 10m
      - expr: count by (job, path) (ALERTS{alertname=~".*Burn", alertstate="firing", severity="critical"})
        eval_time: 17m
        exp_samples:
          - {labels: '{job="imap", path="reading"}', value: 1}
          - {labels: '{job="pop3", path="reading"}', value: 1}
          - {labels: '{job="managesieve", path="reading"}', value: 1}
          - {labels: '{job="jmap", path="jmap"}', value: 1}
          - {labels: '{job="lmtp", path="receiving"}', value: 1}
          - {labels: '{job="recipients", path="receiving"}', value: 1}
          - {labels: '{job="domains", path="receiving"}', value: 1}
          - {labels: '{job="senders", path="sending"}', value: 1}
          - {labels: '{job="policy", path="sending"}', value: 1}
          - {labels: '{job="submission", path="sending"}', value: 1}
          - {labels: '{job="sasl", path="sending"}', value: 1}

  - name: an outage pages although hanging requests make its answers few
    interval: 1m
    input_series:
      - series: facteur_answers_total{job="facteur", path="receiving", request="lmtp", outcome="ok"}
        values: 0+6000x60 360000x10
      - series: facteur_answers_total{job="facteur", path="receiving", request="lmtp", outcome="failed"}
        values: 0x60 40+40x10
    promql_expr_test:
      - expr: count(ALERTS{alertname="PathErrorBurn", alertstate="firing"})
        eval_time: 68m
        exp_samples:
          - {labels: '{}', value: 1}

  - name: CertificateRejected ignores a burst
    interval: 1m
    input_series:
      - series: facteur_certificates_rejected_total{job="facteur", instance="n1"}
        values: 0+30x12
      - series: facteur_certificates_rejected_total{job="facteur", instance="n2"}
        values: 0x3 100x9
    promql_expr_test:
      - expr: count by (instance) (max_over_time(ALERTS{alertname="CertificateRejected", alertstate="firing"}[1h]))
        eval_time: 12m
        exp_samples:
          - {labels: '{instance="n1"}', value: 1}
