"""Expressions that several dashboards share."""

import re

# Interactive commands, whose cost does not depend on mailbox contents, as CommandLatencyBurn counts them.
QUICK = "append|close|create|delete|examine|expunge|list|noop|rename|select|status|store|uid expunge|uid store"

# Commands that are slow by design: the client ends IDLE, and a failed login is delayed by two seconds.
UNTIMED = "idle|login|authenticate"

# Labels that identify a process. `pod` exists only in Kubernetes.
PROCESS = "instance, pod"
# The model adds the label `who` to a query whose legend or table uses it.
PROCESS_HEADINGS = {"who": "Process"}
PROCESS_LEGEND = "{{who}}"

# The recording rule for processes whose OTLP export is overdue.
SILENT = "instance:facteur_process:silent{$cluster}"


def live(gauge: str) -> str:
    """Returns a gauge of the cluster, without the last samples of processes that have stopped exporting by OTLP."""
    return f"{gauge}{{$cluster}} unless on (namespace, job, instance) {SILENT}"


def copied(expression: str, source: str, target: str) -> str:
    """Returns an expression with one label copied to another, where it exists."""
    return f'label_replace({expression}, "{target}", "$1", "{source}", "(.+)")'


def with_tasks(expression: str) -> str:
    """Renames the label `name` of background jobs to `task`, because `with_names` overwrites it with the process's."""
    return f'label_replace({copied(expression, "name", "task")}, "name", "", "name", ".+")'


def with_names(expression: str, window: str) -> str:
    """Replaces the labels of a process with `who`: its name within the window, or else the pod or the address.

    Proxies that share a certificate share their name too, as in the chart, so it is not used for them. A pod that has
    restarted with another address keeps one series.
    """
    known = f"group by ({PROCESS}, name) (last_over_time(facteur_node_info{{$cluster}}[{window}]))"
    storage = f"last_over_time(facteur_groups_without_leader{{$cluster}}[{window}])"
    outside = f'last_over_time(facteur_node_info{{$cluster, pod=""}}[{window}])'
    own = f"{known} and on ({PROCESS}) {storage} or {known} and on (name) count by (name) ({outside}) == 1"
    names = f"topk by ({PROCESS}) (1, {own})"
    joined = f"({expression}) * on ({PROCESS}) group_left (name) {names} or ignoring (name) ({expression})"
    for label in ("instance", "pod", "name"):
        joined = copied(joined, label, "who")
    return f"max without ({PROCESS}, name) ({joined})"


def without_predecessors(expression: str) -> str:
    """Restricts every instant selector of a process's metric to the latest process of each pod.

    A pod that is recreated has a new address, and the last samples of the old one can stay visible for five minutes.
    """
    started = f'max by (namespace, {PROCESS}) (last_over_time(facteur_process_start_seconds{{$cluster, pod!=""}}[10m]))'
    earlier = f"{started} unless topk by (namespace, pod) (1, {started})"
    selector = r"(?<![\w:])(up|facteur_\w+)\{[^}]*\}(?!\[)"
    return re.sub(selector, rf"(\g<0> unless on ({PROCESS}) ({earlier}))", expression)


def of_running_nodes(expression: str) -> str:
    """Drops the values of dead storage nodes, which refuse requests faster than others serve them."""
    unheard = f"min by (peer) ({live('facteur_peer_silence_seconds')}) > 3"
    gone = f"last_over_time(facteur_node_info{{$cluster}}[1d]) unless on (name) ({live('facteur_node_info')})"
    return f"({expression} unless on (node) ({copied(unheard, 'peer', 'node')} or {copied(gone, 'name', 'node')}))"


def while_serving(share: str) -> str:
    """Hides a share while no proxy runs, because its window still holds the successes from before."""
    return f"({share}) and on () ({live('facteur_imap_commands_waiting')})"


def path_served(path: str) -> str:
    """Returns the share of a path's answers in the last five minutes that were no server errors."""
    return f'1 - max(path:facteur_answers_failed:ratio5m{{$cluster, path="{path}"}})'


def zero_if_silent(path: str, share: str) -> str:
    """Returns a path's share, or 0 if it was busy and has fallen silent."""
    return f'0 * max(path:facteur_answers:silent{{$cluster, path="{path}"}}) or ({share})'


def rpc_latency(selector: str, labels: str, service: str = ".+") -> str:
    """Returns the 95th percentile of the RPCs served for the matching services, by labels.

    A ServiceMonitor sets `service` to the Kubernetes Service, and renames the metric's label to `exported_service`.
    """
    rates = "rate(facteur_rpc_serve_duration_seconds_bucket{%s}[$__rate_interval])"
    own = rates % f'{selector}, service=~"{service}", exported_service=""'
    renamed = copied(rates % f'{selector}, exported_service=~"{service}"', "exported_service", "service")
    return f"histogram_quantile(0.95, sum by ({labels}, le) ({own} or {renamed}))"


def share_running() -> str:
    """Returns the fraction of its wanted processes that each cluster is running."""
    wanted = "job:facteur_processes:wanted{$cluster}"
    running = f"job:facteur_processes:running{{$cluster}} or 0 * {wanted}"
    return f"clamp_max(sum by (namespace, job) ({running}) / sum by (namespace, job) ({wanted}), 1)"


def rate(series: str, labels: str = "") -> str:
    """Returns the per-second rate, in total or by labels."""
    return f"sum{by(labels)} (rate({series}[$__rate_interval]))"


def quantile(share: float, histogram: str, selector: str, labels: str = "") -> str:
    """Returns a quantile of a histogram."""
    grouped = f"{labels}, le" if labels else "le"
    return f"histogram_quantile({share}, sum by ({grouped}) (rate({histogram}_bucket{{{selector}}}[$__rate_interval])))"


def by(labels: str) -> str:
    """Returns the clause that keeps these labels."""
    return f" by ({labels})" if labels else ""


def logins_served(window: str) -> str:
    """Returns the login success ratio, excluding wrong passwords."""
    served = f'sum(increase(facteur_logins_total{{$cluster, outcome="ok"}}[{window}]))'
    return f'{served} / sum(increase(facteur_logins_total{{$cluster, outcome=~"ok|unavailable"}}[{window}]))'


def commands_in_time(window: str) -> str:
    """Returns the ratio of interactive commands completed within one second."""
    quick = f'facteur_imap_command_duration_seconds_%s{{$cluster, command=~"{QUICK}"%s}}[{window}]'
    in_time = quick % ("bucket", ', le=~"1|1.0"')
    return f"sum(increase({in_time})) / sum(increase({quick % ('count', '')}))"


def budget_left(share: str, objective: float) -> str:
    """Returns the remaining error budget: 1 if unused, 0 if exhausted, negative if exceeded."""
    return f"1 - (1 - {share}) / (1 - {objective})"


def waits(selector: str, labels: str) -> str:
    """Returns the requests per minute that were shed, timed out or waited long, by labels."""
    return f"{rate(f'facteur_waits_total{{{selector}}}', labels)} * 60"


def memory_budget_used() -> str:
    """Returns each process's anonymous memory as a share of its budget."""
    used = f"max by ({PROCESS}) (facteur_process_anonymous_bytes{{$where}})"
    return f"{used} / max by ({PROCESS}) (facteur_memory_budget_bytes{{$where}})"
