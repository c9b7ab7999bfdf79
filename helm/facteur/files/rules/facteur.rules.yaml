# Alerts and recording rules for Facteur. See docs/operate/monitoring.md for installation and for making the `runbook_url` paths
# absolute.
#
# Targets with the same `namespace` and `job` form one cluster; outside Kubernetes, `namespace` is simply absent.
# The two sites of a cluster may have a job each, so no rule may need the targets of both.
# With OTLP, `job` is `service.namespace/service.name`, and `instance` is `service.instance.id`.
# `severity: critical` means that users or their mail are or will soon be affected; `warning` can wait for working hours.
#
# The Helm chart adds its release's labels to every selector, which it recognises by `up` or `facteur_` in the name.
groups:
  # Each role is recognised by a gauge that only it exports. A proxy cannot serve until it has received the topology,
  # which includes the cluster's feature level.
  - name: facteur-availability
    rules:
      # OTLP has no `up` and no staleness markers, so a dead process's last samples stay visible for five minutes. A
      # process is silent if its export is 30 s overdue. The role's gauge is checked first, because a restarted process
      # omits it until it serves. Every alert on a gauge ignores silent processes, unless it waits 30 minutes or more:
      # there the last samples matter less than a short gap in the export, which would restart the wait.
      - record: instance:facteur_process:silent
        expr: >-
          group by (namespace, job, instance, pod) (
            last_over_time(facteur_telemetry_export_interval_seconds[1h])
            unless on (namespace, job, instance) up
            unless on (namespace, job, instance) max by (namespace, job, instance) (
              timestamp(facteur_groups_without_leader)
              or on (namespace, job, instance) timestamp(facteur_feature_level{kind="cluster"})
              or on (namespace, job, instance) timestamp(facteur_telemetry_export_interval_seconds)
            ) + max by (namespace, job, instance) (facteur_telemetry_export_interval_seconds) + 30 > time()
          )
      - record: job:facteur_processes:running
        labels:
          role: proxy
        expr: >-
          count by (namespace, job) (
            facteur_imap_commands_waiting and on (namespace, job, instance) facteur_feature_level{kind="cluster"}
            unless on (namespace, job, instance) instance:facteur_process:silent
          )
      - record: job:facteur_processes:running
        labels:
          role: storage
        expr: >-
          count by (namespace, job) (
            facteur_groups_without_leader unless on (namespace, job, instance) instance:facteur_process:silent
          )
      # Processes that export by OTLP and have run for five minutes. By then, one that they replace is no longer counted.
      - record: job:facteur_processes:established
        labels:
          role: proxy
        expr: >-
          count by (namespace, job) (
            group by (namespace, job, instance) (facteur_telemetry_export_interval_seconds)
            and on (namespace, job, instance) facteur_imap_commands_waiting
            and on (namespace, job, instance) time() - facteur_process_start_seconds > 300
            unless on (namespace, job, instance) instance:facteur_process:silent
          )
      - record: job:facteur_processes:established
        labels:
          role: storage
        expr: >-
          count by (namespace, job) (
            group by (namespace, job, instance) (facteur_telemetry_export_interval_seconds)
            and on (namespace, job, instance) facteur_groups_without_leader
            and on (namespace, job, instance) time() - facteur_process_start_seconds > 300
            unless on (namespace, job, instance) instance:facteur_process:silent
          )
      # The targets that have the role, or are down and had it. A cluster that is not scraped has no targets, and wants
      # the most processes that it had within a day. The Helm chart substitutes its replica counts, because a pod that
      # was never scheduled is no target.
      - record: job:facteur_processes:wanted
        labels:
          role: proxy
        expr: >-
          (max_over_time(job:facteur_processes:established{role="proxy"}[1d]) unless on (namespace, job) up)
          or on (namespace, job) count by (namespace, job) (
            facteur_imap_commands_waiting
            or up == 0 and on (namespace, job, instance) last_over_time(facteur_imap_commands_waiting[7d])
          )
      - record: job:facteur_processes:wanted
        labels:
          role: storage
        expr: >-
          (max_over_time(job:facteur_processes:established{role="storage"}[1d]) unless on (namespace, job) up)
          or on (namespace, job) count by (namespace, job) (
            facteur_groups_without_leader
            or up == 0 and on (namespace, job, instance) last_over_time(facteur_groups_without_leader[7d])
          )
      # The window covers targets that service discovery has dropped.
      - alert: NoProxy
        expr: >-
          group by (namespace, job) (last_over_time(job:facteur_processes:wanted{role="proxy"}[1d]))
          unless on (namespace, job) job:facteur_processes:running{role="proxy"}
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No proxy of {{ $labels.job }} is serving"
          description: >-
            Every proxy is down, has not reached a storage node since it started, or is unreachable from Prometheus.
            Users cannot log in, except at the proxies of another site.
          runbook_url: docs/runbooks/NoProxy.md
      - alert: NoStorage
        expr: >-
          group by (namespace, job) (last_over_time(job:facteur_processes:wanted{role="storage"}[1d]))
          unless on (namespace, job) job:facteur_processes:running{role="storage"}
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No storage node of {{ $labels.job }} is running"
          description: >-
            Every storage node is down, still starting or unreachable from Prometheus. Unless these are the nodes of a
            standby site, all accounts are unavailable, and mail is queuing at the MTAs.
          runbook_url: docs/runbooks/NoStorage.md
      # A rolling restart lacks a process at times, but not for this long without a break.
      - alert: ProcessesMissing
        expr: job:facteur_processes:wanted - job:facteur_processes:running > 0
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} is short of {{ $labels.role }} processes by {{ $value }}"
          description: >-
            Fewer {{ $labels.role }} processes or pods are running than are configured. The others carry their load, and
            the next failure may cause an outage.
          runbook_url: docs/runbooks/ProcessesMissing.md
      # A partitioned node knows no leaders either. It is excluded if it hears no peer while other nodes lead groups.
      # In another group, this rule could learn of a silent node one evaluation late, and fire on its last sample.
      - alert: NoLeader
        expr: >-
          max by (namespace, job) (
            facteur_groups_without_leader
            unless on (namespace, job, instance) instance:facteur_process:silent
            unless on (namespace, job, instance) (
              min by (namespace, job, instance) (facteur_peer_silence_seconds) > 0
              and on (namespace, job) sum by (namespace, job) (
                facteur_groups{role="leader"} unless on (namespace, job, instance) instance:facteur_process:silent
              ) > 0
            )
          ) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} Raft groups have no leader, and their accounts are unavailable"
          description: >-
            These groups of {{ $labels.job }} have lost quorum: a majority of their voters is down or partitioned.
            Commands for their accounts time out, and deliveries are deferred.
          runbook_url: docs/runbooks/NoLeader.md

  # Login error ratio: logins that failed because the service was unavailable. Wrong passwords are excluded from both
  # terms, so that password guessing neither counts as an error nor dilutes the ratio.
  - name: facteur-logins
    rules:
      - record: job:facteur_logins_wanted:rate5m
        expr: sum by (namespace, job) (rate(facteur_logins_total{outcome=~"ok|unavailable"}[5m]))
      - record: job:facteur_logins_failed:rate5m
        expr: >-
          sum by (namespace, job) (rate(facteur_logins_total{outcome="unavailable"}[5m]))
          or 0 * job:facteur_logins_wanted:rate5m
      - record: job:facteur_logins_failed:ratio5m
        expr: job:facteur_logins_failed:rate5m / (job:facteur_logins_wanted:rate5m > 0)
      - record: job:facteur_logins_failed:ratio30m
        expr: >-
          avg_over_time(job:facteur_logins_failed:rate5m[30m])
          / (avg_over_time(job:facteur_logins_wanted:rate5m[30m]) > 0)
      - record: job:facteur_logins_failed:ratio1h
        expr: >-
          avg_over_time(job:facteur_logins_failed:rate5m[1h])
          / (avg_over_time(job:facteur_logins_wanted:rate5m[1h]) > 0)
      - record: job:facteur_logins_failed:ratio6h
        expr: >-
          avg_over_time(job:facteur_logins_failed:rate5m[6h])
          / (avg_over_time(job:facteur_logins_wanted:rate5m[6h]) > 0)
      - record: job:facteur_logins_failed:ratio3d
        expr: >-
          avg_over_time(job:facteur_logins_failed:rate5m[3d])
          / (avg_over_time(job:facteur_logins_wanted:rate5m[3d]) > 0)

  # Ratio of interactive commands, whose cost should not depend on mailbox contents, that took over one second. FETCH,
  # SEARCH and COPY depend on response size and client speed, and a failed login is deliberately delayed by two seconds.
  # The bucket is labelled "1" in Prometheus 2 and "1.0" in Prometheus 3.
  - name: facteur-commands
    rules:
      - record: job:facteur_commands_quick:rate5m
        expr: >-
          sum by (namespace, job) (rate(facteur_imap_command_duration_seconds_count{command=~"append|close|create|delete|examine|expunge|list|noop|rename|select|status|store|uid expunge|uid store"}[5m]))
      - record: job:facteur_commands_late:rate5m
        expr: >-
          job:facteur_commands_quick:rate5m
          - sum by (namespace, job) (rate(facteur_imap_command_duration_seconds_bucket{command=~"append|close|create|delete|examine|expunge|list|noop|rename|select|status|store|uid expunge|uid store", le=~"1|1.0"}[5m]))
      - record: job:facteur_commands_late:ratio5m
        expr: job:facteur_commands_late:rate5m / (job:facteur_commands_quick:rate5m > 0)
      - record: job:facteur_commands_late:ratio30m
        expr: >-
          avg_over_time(job:facteur_commands_late:rate5m[30m])
          / (avg_over_time(job:facteur_commands_quick:rate5m[30m]) > 0)
      - record: job:facteur_commands_late:ratio1h
        expr: >-
          avg_over_time(job:facteur_commands_late:rate5m[1h])
          / (avg_over_time(job:facteur_commands_quick:rate5m[1h]) > 0)
      - record: job:facteur_commands_late:ratio6h
        expr: >-
          avg_over_time(job:facteur_commands_late:rate5m[6h])
          / (avg_over_time(job:facteur_commands_quick:rate5m[6h]) > 0)
      - record: job:facteur_commands_late:ratio3d
        expr: >-
          avg_over_time(job:facteur_commands_late:rate5m[3d])
          / (avg_over_time(job:facteur_commands_quick:rate5m[3d]) > 0)

  # Error ratios of receiving, sending, reading and JMAP, each of which may fail 0.1% of its answers. A client that cannot
  # log in asks nothing more, and IMAP's logins would hide those for sending and JMAP, so these count here too.
  - name: facteur-paths
    rules:
      - record: path:facteur_answers:rate5m
        expr: >-
          sum by (namespace, job, path) (
            rate(facteur_answers_total[5m])
            or label_replace(rate(facteur_logins_total{protocol="submission", outcome=~"ok|unavailable"}[5m]), "path", "sending", "", "")
            or label_replace(rate(facteur_logins_total{protocol="jmap", outcome=~"ok|unavailable"}[5m]), "path", "jmap", "", "")
          )
      - record: path:facteur_answers_failed:rate5m
        expr: >-
          sum by (namespace, job, path) (
            rate(facteur_answers_total{outcome="failed"}[5m])
            or label_replace(rate(facteur_logins_total{protocol="submission", outcome="unavailable"}[5m]), "path", "sending", "", "")
            or label_replace(rate(facteur_logins_total{protocol="jmap", outcome="unavailable"}[5m]), "path", "jmap", "", "")
          )
      - record: path:facteur_answers_failed:ratio5m
        expr: path:facteur_answers_failed:rate5m / (path:facteur_answers:rate5m > 0)
      - record: path:facteur_answers_failed:ratio30m
        expr: >-
          avg_over_time(path:facteur_answers_failed:rate5m[30m])
          / (avg_over_time(path:facteur_answers:rate5m[30m]) > 0)
      - record: path:facteur_answers_failed:ratio1h
        expr: >-
          avg_over_time(path:facteur_answers_failed:rate5m[1h])
          / (avg_over_time(path:facteur_answers:rate5m[1h]) > 0)
      - record: path:facteur_answers_failed:ratio6h
        expr: >-
          avg_over_time(path:facteur_answers_failed:rate5m[6h])
          / (avg_over_time(path:facteur_answers:rate5m[6h]) > 0)
      - record: path:facteur_answers_failed:ratio3d
        expr: >-
          avg_over_time(path:facteur_answers_failed:rate5m[3d])
          / (avg_over_time(path:facteur_answers:rate5m[3d]) > 0)
      # The burn rates are those of facteur-budgets.
      - alert: PathErrorBurn
        expr: >-
          (
            (path:facteur_answers_failed:ratio1h > 14.4 * 0.001 and path:facteur_answers_failed:ratio5m > 14.4 * 0.001)
            or
            (path:facteur_answers_failed:ratio6h > 6 * 0.001 and path:facteur_answers_failed:ratio30m > 6 * 0.001)
            or
            path:facteur_answers_failed:ratio5m > 0.25
          )
          and sum_over_time(path:facteur_answers_failed:rate5m[1h:1m]) * 60 > 10
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of the answers for {{ $labels.path }} are server errors"
          description: >-
            The 30-day error budget of {{ $labels.job }} for {{ $labels.path }} will be exhausted within days.
          runbook_url: docs/runbooks/PathErrorBurn.md
      - alert: PathErrorBurn
        expr: >-
          (path:facteur_answers_failed:ratio3d > 0.001 and path:facteur_answers_failed:ratio6h > 0.001)
          and sum_over_time(path:facteur_answers_failed:rate5m[6h:5m]) * 300 > 10
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of the answers for {{ $labels.path }} were server errors in three days"
          description: >-
            At this rate, {{ $labels.job }} will miss its 30-day objective of 99.9% for {{ $labels.path }}.
          runbook_url: docs/runbooks/PathErrorBurn.md
      # The work that reaches each path. Lookups go on while the MTA delivers nothing, so `receiving` counts recipients.
      # Rejected ones may be lookups too, such as Exim's callouts. The counter is absent until the first recipient.
      - record: path:facteur_work:rate5m
        expr: >-
          label_replace(
            sum by (namespace, job) (rate(facteur_lmtp_recipients_total{outcome!="rejected"}[5m])),
            "path", "receiving", "", ""
          )
          or sum by (namespace, job, path) (rate(facteur_answers_total{path!="receiving"}[5m]))
          or 0 * path:facteur_answers:rate5m
      # 1 if a path was busy for nine tenths of the last hour, otherwise 0.
      - record: path:facteur_answers:busy
        expr: >-
          quantile_over_time(0.1, path:facteur_work:rate5m{path="receiving"}[1h]) >= bool 0.05
          or quantile_over_time(0.1, path:facteur_work:rate5m[1h]) >= bool 1
      # 0 while a path has work. Otherwise 1 if it was busy in the hour around this time on each of the last seven days,
      # which include a weekend. Two days of history suffice. At other times there is no sample, so the last one holds.
      - record: path:facteur_work:missing
        expr: >-
          0 * (path:facteur_work:rate5m > 0)
          or (
            path:facteur_answers:busy offset 23h30m == 1
            and path:facteur_answers:busy offset 1d23h30m == 1
            unless path:facteur_answers:busy offset 2d23h30m == 0
            unless path:facteur_answers:busy offset 3d23h30m == 0
            unless path:facteur_answers:busy offset 4d23h30m == 0
            unless path:facteur_answers:busy offset 5d23h30m == 0
            unless path:facteur_answers:busy offset 6d23h30m == 0
          )
      # The windows keep the alert open through a night, and while the only proxy restarts. NoProxy covers a cluster
      # without proxies.
      - record: path:facteur_answers:silent
        expr: >-
          last_over_time(path:facteur_work:missing[12h]) == 1
          and on (namespace, job) last_over_time(job:facteur_processes:running{role="proxy"}[5m])
      - alert: PathSilent
        expr: path:facteur_answers:silent
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "No work for {{ $labels.path }} has arrived for 15 minutes"
          description: >-
            {{ $labels.job }} was busy with {{ $labels.path }} at this hour of earlier days, and its proxies are running.
            A firewall, a load balancer or the MTA probably keeps the work from reaching them.
          runbook_url: docs/runbooks/PathSilent.md

  # Multi-window burn rate alerts on 30-day error budgets: 0.1% of logins may fail and 1% of interactive commands may be
  # slow. `critical` fires if a budget would be exhausted in two days (burn rate 14.4) or five (6), `warning` at a burn
  # rate above 1. The short window resolves the alert promptly, and a minimum count ignores isolated errors.
  - name: facteur-budgets
    rules:
      - alert: LoginErrorBurn
        expr: >-
          (
            (job:facteur_logins_failed:ratio1h > 14.4 * 0.001 and job:facteur_logins_failed:ratio5m > 14.4 * 0.001)
            or
            (job:facteur_logins_failed:ratio6h > 6 * 0.001 and job:facteur_logins_failed:ratio30m > 6 * 0.001)
            or
            job:facteur_logins_failed:ratio5m > 0.25
          )
          and sum_over_time(job:facteur_logins_failed:rate5m[1h:1m]) * 60 > 10
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of logins fail with a server error"
          description: >-
            The proxies of {{ $labels.job }} are overloaded or cannot reach storage. The 30-day error budget for logins
            will be exhausted within days.
          runbook_url: docs/runbooks/LoginErrorBurn.md
      - alert: LoginErrorBurn
        expr: >-
          (job:facteur_logins_failed:ratio3d > 0.001 and job:facteur_logins_failed:ratio6h > 0.001)
          and sum_over_time(job:facteur_logins_failed:rate5m[6h:5m]) * 300 > 10
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of logins fail with a server error"
          description: >-
            Logins to {{ $labels.job }} have failed intermittently for days. At this rate, more than 0.1% will fail over
            30 days.
          runbook_url: docs/runbooks/LoginErrorBurn.md
      - alert: CommandLatencyBurn
        expr: >-
          (
            (job:facteur_commands_late:ratio1h > 14.4 * 0.01 and job:facteur_commands_late:ratio5m > 14.4 * 0.01)
            or
            (job:facteur_commands_late:ratio6h > 6 * 0.01 and job:facteur_commands_late:ratio30m > 6 * 0.01)
          )
          and sum_over_time(job:facteur_commands_late:rate5m[1h:1m]) * 60 > 10
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of interactive commands take over one second"
          description: >-
            Clients of {{ $labels.job }} are stalling. The 30-day error budget for latency will be exhausted within
            days.
          runbook_url: docs/runbooks/CommandLatencyBurn.md
      - alert: CommandLatencyBurn
        expr: >-
          (job:facteur_commands_late:ratio3d > 0.01 and job:facteur_commands_late:ratio6h > 0.01)
          and sum_over_time(job:facteur_commands_late:rate5m[6h:5m]) * 300 > 10
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanizePercentage }} of interactive commands take over one second"
          description: >-
            Commands on {{ $labels.job }} have been intermittently slow for days. At this rate, more than 1% will be
            slow over 30 days.
          runbook_url: docs/runbooks/CommandLatencyBurn.md
      - alert: AuthGuessing
        expr: >-
          (
            sum by (namespace, job) (rate(facteur_logins_total{outcome=~"credentials|throttled"}[5m])) * 60 > 30
          )
          > 0.1 * 60 * (
            sum by (namespace, job) (rate(facteur_logins_total{outcome="ok"}[5m]))
            or 0 * sum by (namespace, job) (rate(facteur_logins_total[5m]))
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} failed logins per minute"
          description: >-
            {{ $labels.job }} is under a password guessing attack, or a client keeps retrying an outdated password.
            There is more than one failed login for every ten successful ones.
          runbook_url: docs/runbooks/AuthGuessing.md

  - name: facteur-clients
    rules:
      # Mail for an over-quota account is also deferred repeatedly, but does not outnumber all other deliveries.
      - alert: DeliveryDeferred
        expr: >-
          sum by (namespace, job) (rate(facteur_lmtp_recipients_total{outcome="deferred"}[15m]))
          / sum by (namespace, job) (rate(facteur_lmtp_recipients_total[15m])) > 0.5
          and sum by (namespace, job) (increase(facteur_lmtp_recipients_total{outcome="deferred"}[15m])) > 30
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of deliveries are deferred"
          description: >-
            Incoming mail for {{ $labels.job }} is queuing at the MTAs. They retry for several days, but users do not
            receive it meanwhile.
          runbook_url: docs/runbooks/DeliveryDeferred.md
      - alert: HomeServerAway
        expr: >-
          sum by (namespace, job) (rate(facteur_forwarded_total{outcome="unanswered"}[5m]))
          / sum by (namespace, job) (rate(facteur_forwarded_total[5m])) > 0.1
          and sum by (namespace, job) (increase(facteur_forwarded_total{outcome="unanswered"}[5m])) > 10
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of passthrough logins and deliveries fail"
          description: >-
            A migration backend of {{ $labels.job }} is unavailable. Users who are not yet migrated cannot log in, and
            their mail is queuing at the MTAs.
          runbook_url: docs/runbooks/HomeServerAway.md
      # The gauge holds the duration, so the rule needs no `for`.
      - alert: OutgoingMailStalled
        expr: >-
          max by (namespace, job) (
            facteur_outgoing_stalled_seconds unless on (namespace, job, instance) instance:facteur_process:silent
          ) >= 900
        labels:
          severity: critical
        annotations:
          summary: "Outgoing mail has been stalled for {{ $value | humanizeDuration }}"
          description: >-
            The smarthost of {{ $labels.job }} is unreachable from a storage node, or defers or refuses all its mail.
            Messages from webmail, forwards, auto-replies and mail to team addresses stay queued, or bounce.
          runbook_url: docs/runbooks/OutgoingMailStalled.md
      - alert: ScriptMailWaits
        expr: >-
          max by (namespace, job) (
            facteur_outgoing_age_seconds unless on (namespace, job, instance) instance:facteur_process:silent
          ) > 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Outgoing mail has been queued for {{ $value | humanizeDuration }}"
          description: >-
            The smarthost of {{ $labels.job }} is not accepting some or all messages from webmail, forwards, auto-replies
            or mail to team addresses. They are retried for several days, then bounced.
          runbook_url: docs/runbooks/ScriptMailWaits.md
      - alert: OutgoingMailHeld
        expr: >-
          max by (namespace, job) (
            facteur_outgoing_held unless on (namespace, job, instance) instance:facteur_process:silent
          ) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Outgoing mail is held, because another cluster may send it"
          description: >-
            {{ $labels.job }} may be a copy, or was restored from a cluster that still ran. Its due mail waits for
            `facteur backup claim`.
          runbook_url: docs/runbooks/OutgoingMailHeld.md
      - alert: ScriptMailReturned
        expr: sum by (namespace, job) (increase(facteur_outgoing_returned_total[1h])) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} bounces could not be sent"
          description: >-
            The smarthost of {{ $labels.job }} rejects bounces for outgoing mail, or has been unreachable for
            days. The bounces were stored in the INBOX of the account owners instead.
          runbook_url: docs/runbooks/ScriptMailReturned.md
      - alert: WebhookBacklog
        expr: >-
          max by (namespace, job) (
            facteur_webhook_age_seconds unless on (namespace, job, instance) instance:facteur_process:silent
          ) > 300
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Webhook events have been queued for {{ $value | humanizeDuration }}"
          description: >-
            The webhook receiver of {{ $labels.job }} is unreachable, too slow, or rejects events. Mail is unaffected.
            Events are dropped after three days, or beyond 10,000 for an account.
          runbook_url: docs/runbooks/WebhookBacklog.md
      - alert: WebhookEventsDropped
        expr: sum by (namespace, job) (increase(facteur_webhook_dropped_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "About {{ $value | humanize }} webhook events were dropped in an hour"
          description: >-
            The webhook receiver of {{ $labels.job }} did not accept them before they expired or their queue was full.
            Mail is unaffected, but the receiver must read the affected accounts again.
          runbook_url: docs/runbooks/WebhookEventsDropped.md
      # A few users always have broken scripts, and are notified directly.
      - alert: ScriptsFail
        expr: >-
          sum by (namespace, job) (rate(facteur_script_failures_total[1h]))
          / sum by (namespace, job) (rate(facteur_lmtp_recipients_total{outcome="delivered"}[1h])) > 0.1
          and sum by (namespace, job) (increase(facteur_script_failures_total[1h])) > 30
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Sieve scripts fail for {{ $value | humanizePercentage }} of incoming mail"
          description: >-
            Many Sieve scripts on {{ $labels.job }} are failing. The messages are delivered unfiltered to INBOX; none is
            lost.
          runbook_url: docs/runbooks/ScriptsFail.md
      - alert: AccountLimitReached
        expr: sum by (namespace, job, limit) (increase(facteur_account_limit_reached_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "An account has reached the limit `{{ $labels.limit }}`"
          description: >-
            {{ $labels.job }} refused or delayed about {{ $value | humanize }} requests or script runs in the last hour.
            The storage nodes log the account; others are unaffected.
          runbook_url: docs/runbooks/AccountLimitReached.md
      - alert: UserSourceAway
        expr: >-
          max by (namespace, job, instance, pod, source) (facteur_identity_source_up) == 0
          unless on (namespace, job, instance) instance:facteur_process:silent
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Identity source `{{ $labels.source }}` is unreachable from {{ $labels.instance }}"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} is relying on cached lookups. Users without a cache entry cannot
            log in, and their mail is deferred.
          runbook_url: docs/runbooks/UserSourceAway.md
      # Refused calls are left out, so that clients can neither raise the alert nor hide failures with them.
      - alert: JmapCallsFail
        expr: >-
          sum by (namespace, job, instance, pod) (rate(facteur_jmap_calls_total{result=~"unavailable|internal"}[10m]))
          / sum by (namespace, job, instance, pod) (rate(facteur_jmap_calls_total{result!="refused"}[10m])) > 0.1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "JMAP calls to {{ $labels.instance }} fail"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} answers {{ $value | humanizePercentage }} of valid JMAP calls with
            a server error. Users of webmail and apps may be unable to read or send mail.
          runbook_url: docs/runbooks/JmapCallsFail.md
      # Only process-wide limits count. Per-address limits affect only the offending client. `cpu` is left to
      # UsersWaiting, which tolerates the burst of reconnections after a failover.
      - alert: ClientsRefused
        expr: >-
          sum by (namespace, job, instance, pod, limit) (
            rate(facteur_connections_refused_total{limit=~"connections|memory|storage-requests"}[5m])
          ) * 60 > 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} rejects {{ $value | humanize }} connections per minute"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} has reached the limit `{{ $labels.limit }}`, which applies to all
            clients of the process.
          runbook_url: docs/runbooks/ClientsRefused.md
      # The window is short, so that the burst of a failover leaves it before the alert fires. One command can have a
      # long wait every 5 s, or 12 per minute. The last clause holds once the condition of ClientsRefused has lasted
      # long enough to fire, so that the process pages once.
      - alert: UsersWaiting
        expr: >-
          sum by (namespace, job, instance, pod, resource) (rate(facteur_waits_total[2m])) * 60
          and (
            sum by (namespace, job, instance, pod, resource) (
              rate(facteur_waits_total{outcome=~"shed|timeout"}[2m])
            ) * 60 > 5
            or sum by (namespace, job, instance, pod, resource) (
              rate(facteur_waits_total{outcome="long"}[2m])
            ) * 60 > 15
          )
          unless on (namespace, job, instance) min_over_time(
            (
              sum by (namespace, job, instance, limit) (
                rate(facteur_connections_refused_total{limit=~"connections|memory|storage-requests"}[5m])
              ) * 60
            )[6m:1m]
          ) > 1
        for: 6m
        labels:
          severity: critical
        annotations:
          summary: "Users of {{ $labels.instance }} are waiting for `{{ $labels.resource }}`"
          description: >-
            On {{ $labels.instance }} {{ $labels.pod }}, {{ $value | humanize }} requests per minute are shed, time out
            or wait 5 seconds or more. The resource is overloaded or hung.
          runbook_url: docs/runbooks/UsersWaiting.md

  - name: facteur-replication
    rules:
      - alert: QuorumAtRisk
        expr: >-
          sum by (namespace, job) (
            facteur_groups_quorum_at_risk unless on (namespace, job, instance) instance:facteur_process:silent
          ) > 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} Raft groups lose quorum if one more node fails"
          description: >-
            A storage node of {{ $labels.job }} is unreachable from its peers. Service is unaffected, but another
            failure will make accounts unavailable.
          runbook_url: docs/runbooks/QuorumAtRisk.md
      # A replica that is moving lacks bodies too, but is an additional copy. Its node is excluded while it makes progress.
      - alert: UnderReplicated
        expr: >-
          sum by (namespace, job) (facteur_groups_missing_voters) > 0
          or sum by (namespace, job) (
            facteur_blobs_missing unless (
              resets(facteur_blobs_missing[10m]) > 0
              and on (namespace, job) facteur_layout_changes > 0
              unless on (namespace, job) facteur_groups_quorum_at_risk > 0
            )
          ) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Some mail is under-replicated"
          description: >-
            For 30 minutes, groups of {{ $labels.job }} have been short of voters, or replicas have been missing message
            bodies ({{ $value }}).
          runbook_url: docs/runbooks/UnderReplicated.md
      - alert: VotersShareZone
        expr: max by (namespace, job) (facteur_groups_zone_violations) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Voters of a group share a zone"
          description: >-
            {{ $value }} groups of {{ $labels.job }} have several voters in one zone although another zone could take
            one. An outage of that zone can cost them their quorum.
          runbook_url: docs/runbooks/VotersShareZone.md
      - alert: SplitStalled
        expr: max by (namespace, job) (facteur_split_stall_seconds) > 6 * 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A split has not advanced for {{ $value | humanizeDuration }}"
          description: >-
            A group of {{ $labels.job }} is being split, but no batch of its accounts completes. Mail is served, but the
            disks are not balanced until the split ends.
          runbook_url: docs/runbooks/SplitStalled.md
      - alert: ReplicaDiverged
        expr: >-
          facteur_groups_diverged > 0
          unless on (namespace, job, instance) instance:facteur_process:silent
        labels:
          severity: critical
        annotations:
          summary: "Replicas have stopped because their history differs"
          description: >-
            {{ $value }} replicas on {{ $labels.instance }} differ from their leaders, as after a node has run from an
            older copy of its data. They may hold acknowledged mail that the other nodes lack.
          runbook_url: docs/runbooks/ReplicaDiverged.md
      # Each move in progress accounts for up to one leadership transfer a minute.
      - alert: ElectionStorm
        expr: >-
          sum by (namespace, job) (increase(facteur_leader_changes_total[5m])) > 5
          unless sum by (namespace, job) (increase(facteur_leader_changes_total[5m]))
          <= 5 + 5 * max by (namespace, job) (max_over_time(facteur_layout_changes[5m]))
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Raft leaders are changing repeatedly"
          description: >-
            {{ $labels.job }} had {{ $value | humanize }} leader changes in five minutes, and has been unstable for 15
            minutes. Each election stalls users for a second or two.
          runbook_url: docs/runbooks/ElectionStorm.md
      - alert: FollowerLag
        expr: >-
          max by (namespace, job, peer) (
            facteur_replication_lag unless on (namespace, job, instance) instance:facteur_process:silent
          ) > 1000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.peer }} is {{ $value }} log entries behind"
          description: >-
            Replication to {{ $labels.peer }} of {{ $labels.job }} is slow or has stopped. The node provides no
            redundancy for new mail until it catches up.
          runbook_url: docs/runbooks/FollowerLag.md
      - alert: LinkBroken
        expr: facteur_link_broken == 1 unless on (namespace, job, instance) instance:facteur_process:silent
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} reaches {{ $labels.peer }} of {{ $labels.job }} only through another
            storage node. Requests of users are relayed, but replication is not.
          runbook_url: docs/runbooks/LinkBroken.md
      # Both sites report it. If the primary site is lost with its Prometheus, this is the standby site's first alert.
      # The wait covers the restart of a standby's node.
      - alert: SiteBehind
        expr: >-
          max by (namespace, job) (
            facteur_site_recovery_point_age_seconds unless on (namespace, job, instance) instance:facteur_process:silent
          ) > 60
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The standby site is {{ $value | humanizeDuration }} behind"
          description: >-
            The link between the sites of {{ $labels.job }} is down or too slow, or nodes of one site have failed. Changes
            since the recovery point exist only in the primary site, and would be lost with it.
          runbook_url: docs/runbooks/SiteBehind.md
      # Several nodes count the same group, so their values cannot be added.
      - alert: SiteUnfilled
        expr: max by (namespace, job) (facteur_site_groups_unfilled) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "At least {{ $value }} Raft groups have no filled standby"
          description: >-
            For an hour, the standby site of {{ $labels.job }} has lacked a complete copy of some groups. A loss of the
            primary site would lose all their mail that is not in the backup.
          runbook_url: docs/runbooks/SiteUnfilled.md

  - name: facteur-disks
    rules:
      # The forecast assumes that a move never ends. Balancing stops at 85% of the capacity, so after moves the alert waits for 90%.
      - alert: DiskFillsIn4h
        expr: >-
          predict_linear(facteur_disk_bytes{kind="free"}[1h], 4 * 3600)
          < ignoring (kind) facteur_disk_bytes{kind="reserve"}
          unless on (namespace, job, instance, directory) (
            facteur_disk_bytes{kind="free"} - ignoring (kind) facteur_disk_bytes{kind="reserve"}
            > ignoring (directory) group_left () 0.1 * facteur_disk_capacity_bytes
            and on (namespace, job) max_over_time(facteur_layout_changes[1h]) > 0
          )
          unless on (namespace, job, instance) instance:facteur_process:silent
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} has reached its reserve or will within four hours"
          description: >-
            The disk of {{ $labels.instance }} {{ $labels.pod }} is filling up. At the reserve, new mail is rejected;
            existing mail can still be read and deleted.
          runbook_url: docs/runbooks/DiskFillsIn4h.md
      - alert: DiskAtReserve
        expr: >-
          max by (namespace, job, instance, pod) (facteur_disk_at_reserve) > 0
          unless on (namespace, job, instance) instance:facteur_process:silent
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} has reached its reserve and accepts no new mail"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} transfers leadership to storage nodes that have free space. If a
            majority has none, new mail is rejected.
          runbook_url: docs/runbooks/DiskAtReserve.md
      # The window keeps one alert open across hangs that recur.
      - alert: DiskHung
        expr: max by (namespace, job, instance, pod) (max_over_time(facteur_disk_stall_seconds[5m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} did not complete a write for {{ $value }} seconds"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} leaves its groups to the other voters while its disk hangs. If
            they are no majority, writes wait for the disk.
          runbook_url: docs/runbooks/DiskHung.md
      - alert: FsyncSlow
        expr: >-
          histogram_quantile(0.99,
            sum by (namespace, job, instance, pod, le) (rate(facteur_wal_sync_duration_seconds_bucket[5m]))
          ) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The 99th percentile of fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: >-
            Log syncs on {{ $labels.instance }} {{ $labels.pod }} are slow. The other voters mask this as long as their
            own disks are fast.
          runbook_url: docs/runbooks/FsyncSlow.md
      - alert: ScrubCorruption
        expr: increase(facteur_blobs_damaged_total[6h]) > 0 or increase(facteur_snapshots_damaged_total[6h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} found corrupt data on its disk"
          description: >-
            The scrub on {{ $labels.instance }} {{ $labels.pod }} found about {{ $value | humanize }} corrupt bodies or
            snapshots in six hours. They are repaired automatically, but the disk is likely to fail again.
          runbook_url: docs/runbooks/ScrubCorruption.md

      # After three failures, only searches extend an index until an operator rebuilds it.
      - alert: TextIndexFails
        expr: increase(facteur_text_index_failures_total[6h]) > 2
        labels:
          severity: warning
        annotations:
          summary: "Full-text indexes on {{ $labels.instance }} fail repeatedly"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} discarded an index about {{ $value | humanize }} times in six
            hours. Search results are complete, but searches of large mailboxes are slow in the groups that this node
            leads.
          runbook_url: docs/runbooks/TextIndexFails.md

      # Twice the configured interval, plus an hour for a long run.
      - alert: BackupTooOld
        expr: >-
          facteur_backup_age_seconds > 2 * facteur_backup_interval_seconds + 3600
          unless on (namespace, job, instance) instance:facteur_process:silent
        labels:
          severity: warning
        annotations:
          summary: "The latest backup of the groups led by {{ $labels.instance }} is {{ $value | humanizeDuration }} old"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} has not backed up all {{ $labels.saved }} since then. Newer data
            cannot be restored if all replicas are lost.
          runbook_url: docs/runbooks/BackupTooOld.md

      - alert: BackupFailing
        expr: >-
          facteur_backup_healthy == 0
          unless on (namespace, job, instance) instance:facteur_process:silent
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "Backups are failing on {{ $labels.instance }}"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} cannot write to the backup destination, or does not share it with the other
            storage nodes. `facteur cluster status` names the cause.
          runbook_url: docs/runbooks/BackupFailing.md

      - alert: CatchUpPending
        expr: max by (namespace, job) (facteur_backup_catch_up_pending) > 0
        for: 1h
        labels:
          severity: critical
        annotations:
          summary: "Accounts or changes have yet to return from the backup"
          description: >-
            For an hour, {{ $labels.job }} has had an unfinished catch-up or restore, which defers mail, or
            conflicts that nobody has seen. `facteur doctor` names the command to run.
          runbook_url: docs/runbooks/CatchUpPending.md

      # After a failure of the bucket, the next attempt is an hour later.
      - alert: OffloadFailing
        expr: facteur_offload_healthy == 0
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: "Offloading is failing on {{ $labels.instance }}"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} has been unable to offload, delete or repair old mail for two hours.
            `facteur offload status` names the cause.
          runbook_url: docs/runbooks/OffloadFailing.md
      # A share, because a busy node always has a few requests that time out. The wait outlasts the repair of an object.
      - alert: OffloadedMailUnreadable
        expr: >-
          sum by (namespace, job, instance, pod) (rate(facteur_offload_reads_total{outcome="failed"}[10m]))
          / sum by (namespace, job, instance, pod) (rate(facteur_offload_reads_total[10m])) > 0.1
        for: 20m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot read offloaded mail"
          description: >-
            {{ $value | humanizePercentage }} of the reads from the bucket fail on {{ $labels.instance }} {{ $labels.pod }}.
            Users get a temporary error when they open old messages.
          runbook_url: docs/runbooks/OffloadedMailUnreadable.md

  - name: facteur-processes
    rules:
      - alert: ProcessRestarts
        expr: changes(facteur_process_start_seconds[30m]) > 2
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is restarting repeatedly"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} has started {{ $value }} times in 30 minutes. Each restart drops
            its connections, and the next one may fail.
          runbook_url: docs/runbooks/ProcessRestarts.md
      # The gauge holds the duration, so the rule needs no `for`. It leaves out what BackupFailing, CatchUpPending and
      # OffloadFailing cover. The windows let such a job retry after the repair, before this alert takes over.
      - alert: BackgroundJobFailing
        expr: >-
          max by (namespace, job, instance, pod, name) (facteur_job_failing_seconds) >= 600
          unless on (namespace, job, instance) instance:facteur_process:silent
          unless on (namespace, job, instance, name) (
            facteur_job_failing_seconds{name=~"backup_.+|catch_up"}
            and on (namespace, job, instance) min_over_time(facteur_backup_healthy[10m]) == 0
            or facteur_job_failing_seconds{name="catch_up"}
            and on (namespace, job, instance) max_over_time(facteur_backup_catch_up_pending[10m]) > 0
            or facteur_job_failing_seconds{name=~"offload_.+"}
            and on (namespace, job, instance) min_over_time(facteur_offload_healthy[10m]) == 0
          )
        labels:
          severity: warning
        annotations:
          summary: "The background job {{ $labels.name }} keeps failing on {{ $labels.instance }}"
          description: >-
            On {{ $labels.instance }} {{ $labels.pod }}, {{ $labels.name }} has been failing or hanging for
            {{ $value | humanizeDuration }}, so its work is delayed. `facteur doctor` shows the last error.
          runbook_url: docs/runbooks/BackgroundJobFailing.md
      # Anonymous memory only: the page cache fills any limit, and the kernel reclaims it.
      - alert: MemoryNearBudget
        expr: >-
          max by (namespace, job, instance, pod) (facteur_process_anonymous_bytes)
          / max by (namespace, job, instance, pod) (facteur_memory_budget_bytes) > 0.85
          unless on (namespace, job, instance) instance:facteur_process:silent
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory budget"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} is outgrowing its memory. Reads get slower as the page cache
            shrinks, and at the limit of its cgroup the process is killed.
          runbook_url: docs/runbooks/MemoryNearBudget.md
      - alert: TelemetryExportFailing
        expr: sum by (namespace, job, instance, pod) (rate(facteur_telemetry_export_failures_total[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} fails to export telemetry"
          description: >-
            The OTLP collector is unreachable from {{ $labels.instance }} {{ $labels.pod }}, or rejects its batches.
            Exported traces, metrics or logs have gaps. Mail is unaffected.
          runbook_url: docs/runbooks/TelemetryExportFailing.md
      - alert: AuditLinesLost
        expr: sum by (namespace, job, instance, pod) (increase(facteur_audit_lost_lines_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "The audit log of {{ $labels.instance }} may have gaps"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} lost about {{ $value | humanize }} log lines in an hour, because
            their destination was full or too slow. Administrative actions may be unrecorded.
          runbook_url: docs/runbooks/AuditLinesLost.md
      # Client errors are left out, so that they can neither raise the alert nor hide failures.
      - alert: ApiRequestsFail
        expr: >-
          sum by (namespace, job, instance, pod) (rate(facteur_api_requests_total{result="failed"}[10m]))
          / sum by (namespace, job, instance, pod) (rate(facteur_api_requests_total{result=~"ok|failed"}[10m])) > 0.1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The REST API of {{ $labels.instance }} fails"
          description: >-
            {{ $labels.instance }} {{ $labels.pod }} answers {{ $value | humanizePercentage }} of valid requests with a
            server error. Provisioning and password changes fail.
          runbook_url: docs/runbooks/ApiRequestsFail.md
      # How long before its expiry a certificate is overdue.
      - record: instance:facteur_certificate_notice:seconds
        expr: >-
          min by (namespace, job, instance, pod, use) (facteur_certificate_expiry_seconds)
          - min by (namespace, job, instance, pod, use) (facteur_certificate_overdue_seconds)
      - alert: CertificateExpires
        expr: >-
          min by (namespace, job, instance, pod, use) (facteur_certificate_expiry_seconds) - time()
          < instance:facteur_certificate_notice:seconds * 14 / 30
          unless on (namespace, job, instance) instance:facteur_process:silent
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "The {{ $labels.use }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            The certificate has not been renewed. After it expires, clients (for `mail`) or cluster peers (for all
            others) will reject connections with {{ $labels.instance }} {{ $labels.pod }}.
          runbook_url: docs/runbooks/CertificateExpires.md
      # The wait covers a renewal right at the deadline. A six-day certificate is critical 19 hours after it.
      - alert: CertificateExpires
        expr: >-
          min by (namespace, job, instance, pod, use) (facteur_certificate_expiry_seconds) - time()
          < instance:facteur_certificate_notice:seconds >= instance:facteur_certificate_notice:seconds * 14 / 30
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.use }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            Automatic renewal is overdue. Find the cause, or renew the certificate manually.
          runbook_url: docs/runbooks/CertificateExpires.md
      - alert: CertificateRejected
        expr: sum by (namespace, job, instance, pod) (increase(facteur_certificates_rejected_total[3m])) > 5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} and a peer reject each other's certificates"
          description: >-
            Handshakes of {{ $labels.instance }} {{ $labels.pod }} within the cluster keep failing. Open connections
            still work, so each restart makes it worse. `facteur doctor` names the peer and the cause.
          runbook_url: docs/runbooks/CertificateRejected.md
      # The wait lets an operator finish an edit.
      - alert: RestartBlocked
        expr: facteur_restart_blocked == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} would not work after a restart"
          description: >-
            The settings, certificates or other files of {{ $labels.instance }} {{ $labels.pod }} have changed and are
            unusable. It works until it restarts. `facteur doctor` names the file.
          runbook_url: docs/runbooks/RestartBlocked.md
      - alert: AuthorityNotRetired
        expr: max by (namespace, job) (facteur_certificate_authorities) > 1
        for: 7d
        labels:
          severity: warning
        annotations:
          summary: "Two CAs have been trusted for a week"
          description: >-
            A CA rotation on {{ $labels.job }} was started but not completed. Keys issued by the old CA still
            authenticate as cluster members.
          runbook_url: docs/runbooks/AuthorityNotRetired.md
      - alert: TokenExpires
        expr: max by (namespace, job) (facteur_tokens_overdue) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} API tokens expire soon, or have expired"
          description: >-
            The REST API of {{ $labels.job }} refuses an expired token, and all that were issued with it.
            `facteur doctor` names the tokens.
          runbook_url: docs/runbooks/TokenExpires.md
      - alert: VersionSkew
        expr: >-
          count by (namespace, job) (count by (namespace, job, version) (facteur_build_info)) > 1
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} versions are running concurrently"
          description: >-
            A rolling upgrade of {{ $labels.job }} has been incomplete for two hours. The versions are compatible, but
            new features are unavailable until all nodes are upgraded.
          runbook_url: docs/runbooks/VersionSkew.md
      # A target counts if its job exported Facteur metrics within the last day. `absent` covers the loss of all
      # targets.
      - alert: TargetAbsent
        expr: >-
          up == 0 and on (namespace, job) group by (namespace, job) (last_over_time(facteur_build_info[1d]))
          or
          absent(facteur_build_info)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot scrape {{ with $labels.instance }}{{ . }}{{ else }}any Facteur process{{ end }}"
          description: >-
            The process is down, hung or unreachable from Prometheus. No other alert can report on it meanwhile.
          runbook_url: docs/runbooks/TargetAbsent.md
