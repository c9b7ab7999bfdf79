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

  - name: PathSilent pages 15 minutes after a busy path falls silent, and ends when requests return
    interval: 1m
    input_series:
      - series: facteur_answers_total{job="a", path="receiving", request="lmtp", outcome="ok"}
        values: 0+30x70 2100x29 2130+30x5
      - series: facteur_lmtp_recipients_total{job="a", outcome="delivered"}
        values: 0+6x70 420x35
      - series: facteur_answers_total{job="a", path="sending", request="policy", outcome="ok"}
        values: 0+120x70 8400x29 8520+120x5
      - series: facteur_answers_total{job="a", path="reading", request="imap", outcome="ok"}
        values: 0+600x70 42000x29 42600+600x5
      - series: facteur_connections{job="a", protocol="imaps", state="authenticated"}
        values: 200x70 0x35
      - series: facteur_answers_total{job="a", path="jmap", request="jmap", outcome="ok"}
        values: 0+600x70 42000x29 42600+600x5
      - series: facteur_jmap_calls_total{job="a", method="Email/set", result="ok"}
        values: 0+10x70 700x35
      # The only proxy restarts during the outage.
      - series: job:facteur_processes:running{job="a", role="proxy"}
        values: 1x89 stale _ 1x15
    promql_expr_test:
      - expr: ALERTS{alertname="PathSilent", alertstate="firing"}
        eval_time: 83m
      - expr: sum by (path, severity) (count_over_time(ALERTS{alertname="PathSilent", alertstate="firing"}[14m30s]))
        eval_time: 100m
        exp_samples:
          - {labels: '{path="receiving", severity="critical"}', value: 15}
          - {labels: '{path="sending", severity="critical"}', value: 15}
          - {labels: '{path="reading", severity="critical"}', value: 15}
          - {labels: '{path="jmap", severity="critical"}', value: 15}
      - expr: ALERTS{alertname="PathSilent"}
        eval_time: 101m

  - name: PathSilent ignores a small site's night, an evening's decline and a burst
    interval: 1m
    input_series:
      - series: facteur_answers_total{job="small", path="receiving", request="lmtp", outcome="ok"}
        values: 0+8x70 560x30
      - series: facteur_lmtp_recipients_total{job="small", outcome="delivered"}
        values: 0+2x70 140x30
      - series: job:facteur_processes:running{job="small", role="proxy"}
        values: 1x100
      - series: facteur_answers_total{job="evening", path="sending", request="policy", outcome="ok"}
        values: 0+120x60 7210+10x15 7360x25
      - series: job:facteur_processes:running{job="evening", role="proxy"}
        values: 1x100
      - series: facteur_answers_total{job="burst", path="receiving", request="lmtp", outcome="ok"}
        values: 0x40 6000+6000x29 180000x30
      - series: facteur_lmtp_recipients_total{job="burst", outcome="delivered"}
        values: 0x40 1000+1000x29 30000x30
      - series: job:facteur_processes:running{job="burst", role="proxy"}
        values: 1x100
      - series: facteur_answers_total{job="new", path="sending", request="policy", outcome="ok"}
        values: _x50 0+6000x20 120000x30
      - series: job:facteur_processes:running{job="new", role="proxy"}
        values: 1x100
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="PathSilent", alertstate="firing"}[2h])
        eval_time: 100m

  - name: PathSilent ignores one client that stops synchronising or retrying
    interval: 1m
    input_series:
      - series: facteur_answers_total{job="desktop", path="reading", request="imap", outcome="ok"}
        values: 0+3000x70 210000x30
      - series: facteur_connections{job="desktop", protocol="imaps", state="authenticated"}
        values: 5x70 0x30
      - series: job:facteur_processes:running{job="desktop", role="proxy"}
        values: 1x100
      - series: facteur_answers_total{job="app", path="jmap", request="jmap", outcome="failed"}
        values: 0+300x70 21000x30
      - series: facteur_jmap_calls_total{job="app", method="Email/set", result="internal"}
        values: 0+300x70 21000x30
      - series: job:facteur_processes:running{job="app", role="proxy"}
        values: 1x100
      - series: facteur_answers_total{job="phone", path="sending", request="policy", outcome="refused"}
        values: 0+36x70 2520x30
      - series: facteur_answers_total{job="phone", path="receiving", request="domains", outcome="ok"}
        values: 0+24x70 1680x30
      - series: facteur_lmtp_recipients_total{job="phone", outcome="delivered"}
        values: 0x100
      - series: job:facteur_processes:running{job="phone", role="proxy"}
        values: 1x100
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="PathSilent", alertstate="firing"}[2h])
        eval_time: 100m

  - name: PathSilent ignores a restart, and leaves a cluster without proxies to NoProxy
    interval: 1m
    input_series:
      - series: facteur_answers_total{job="restart", instance="old", path="sending", request="policy", outcome="ok"}
        values: 0+600x70 stale
      - series: facteur_answers_total{job="restart", instance="new", path="sending", request="policy", outcome="ok"}
        values: _x78 0x3 600+600x20
      - series: facteur_answers_total{job="restart", instance="s1", path="sending", request="policy", outcome="ok"}
        values: 0x100
      - series: job:facteur_processes:running{job="restart", role="proxy"}
        values: 1x70 stale _x6 1x25
      - series: facteur_answers_total{job="down", instance="p1", path="sending", request="policy", outcome="ok"}
        values: 0+600x70 stale
      - series: facteur_answers_total{job="down", instance="s1", path="sending", request="policy", outcome="ok"}
        values: 0x100
      - series: job:facteur_processes:running{job="down", role="proxy"}
        values: 1x70 stale
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="PathSilent", alertstate="firing"}[2h])
        eval_time: 100m
