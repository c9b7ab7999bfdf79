"""Invalid values and their error messages."""

from __future__ import annotations

import helm_python
import pytest

from .rendering import CLUSTER, Values, container, merged, render

UNKNOWN: list[tuple[Values, str]] = [
    ({"replicas": 3}, "replicas"),
    ({"storage": {"replica": 3}}, "replica"),
    ({"storage": {"replicas": "three"}}, "/storage/replicas"),
    ({"storage": {"initialNodes": 5}}, "/storage/initialNodes"),
    ({"storage": {"size": "20 GB"}}, "/storage/size"),
    ({"storage": {"size": 20}}, "/storage/size"),
    ({"storage": {"stopped": ["node-1"]}}, "/storage/stopped/0"),
    ({"storage": {"stopped": [0]}}, "/storage/stopped/0"),
    ({"service": {"externalTrafficPolicy": "local"}}, "/service/externalTrafficPolicy"),
    ({"settings": {"imap": {"idle_keepaliv": "1m"}}}, "idle_keepaliv"),
    ({"settings": {"imap": {"compress": "yes"}}}, "/settings/imap/compress"),
    ({"settings": {"smtp": {}}}, "smtp"),
    ({"monitoring": {"rules": {"runbookBaseUrl": "wiki page"}}}, "/monitoring/rules/runbookBaseUrl"),
    ({"podSecurity": {"runAsUser": 0}}, "/podSecurity/runAsUser"),
    ({"proxy": {"podLabels": {"tier": 1}}}, "/proxy/podLabels/tier"),
    ({"proxy": {"affinity": {"nodeSelector": {}}}}, "nodeSelector"),
    ({"storage": {"extraEnv": [{"name": "A", "value": 1}]}}, "/storage/extraEnv/0/value"),
    ({"storage": {"extraVolumeMounts": [{"name": "a"}]}}, "mountPath"),
    ({"networkPolicy": {"lmtpFrom": [{"podSelector": {"matchLabel": {"a": "b"}}}]}}, "matchLabel"),
    ({"networkPolicy": {"metricsFrom": [{"podSelectors": {}}]}}, "podSelectors"),
]

CLIENT_CA: Values = {"settings": {"tls": {"client_ca_file": "/etc/facteur/secrets/clients/ca.pem"}}}

UNSAFE: list[tuple[Values, str]] = [
    ({"storage": {"replicas": 2}}, "storage.replicas: 2 storage nodes tolerate no failure"),
    ({"storage": {"replicas": 3}}, "tls.clusterSecret: 3 storage nodes need certificates: run `facteur pki secret"),
    ({"storage": {"replicas": 3}, "hostName": "mail.example.org"}, "--host-name mail.example.org | kubectl apply"),
    (
        merged(CLUSTER, {"storage": {"replicas": 5, "decommissioned": [5]}}),
        "Only otherwise, first delete its old volume with `kubectl delete pvc -n post data-mail-facteur-storage-5`",
    ),
    (merged(CLUSTER, {"storage": {"stopped": [4]}}), "storage.stopped: there is no pod mail-facteur-storage-4"),
    ({"storage": {"salvageClaim": "a", "extraVolumes": [{"name": "salvage"}]}}, "the chart uses the name salvage"),
    (merged(CLUSTER, {"storage": {"replicas": 10}}), "--set tls.storageNodes=20"),
    ({"tls": {"clusterIssuer": {"name": "ca"}}}, "under the key cluster.secret"),
    ({"tls": {"mailIssuer": {"name": "le"}, "mailSecret": "a"}}, "set only one of them"),
    ({"tls": {"mailIssuer": {"name": "le"}}}, "set hostName"),
    ({"settings": {"server": {"host_name": "a"}}}, "settings.server.host_name: this setting is managed by the chart"),
    ({"settings": {"listen": {"imap": "0.0.0.0:143"}}}, "remove it"),
    ({"settings": {"tls": {"ca_dir": "/tls"}}}, "use tls.clusterSecret"),
    ({"settings": {"telemetry": {"otlp_endpoint": "collector:4317"}}}, "must start with http:// or https://"),
    ({"proxy": {"podLabels": {"app.kubernetes.io/component": "storage"}}}, "proxy.podLabels: the chart selects"),
    ({"storage": {"extraEnv": [{"name": "FACTEUR_CLUSTER__NODES"}]}}, "configure Facteur in `settings`"),
    ({"storage": {"extraEnv": [{"name": "POD_NAME"}]}}, "storage.extraEnv: POD_NAME is managed by the chart"),
    ({"storage": {"extraVolumes": [{"name": "data"}]}}, "the chart uses the name data"),
    ({"storage": {"extraVolumeMounts": [{"name": "a", "mountPath": "/data/facteur"}]}}, "a path outside /data"),
    (CLIENT_CA, "storage.secretFiles: storage nodes would not start"),
    (
        {"settings": {"submission": {"password_file": "/etc/facteur/secrets/smarthost/password"}}},
        "without settings.submission.password_file: add the Secret smarthost",
    ),
    (merged(CLUSTER, CLIENT_CA, {"proxy": {"secretFiles": ["clients"]}}), "storage.secretFiles: storage nodes"),
    (merged(CLUSTER, CLIENT_CA, {"storage": {"secretFiles": ["clients"]}}), "add the Secret clients"),
    (
        merged(CLUSTER, {"settings": {"passthrough": {"master_password_file": "/etc/facteur/secrets/old/password"}}}),
        "proxy.secretFiles: proxies would not start without settings.passthrough.master_password_file",
    ),
]


@pytest.mark.parametrize(("values", "named"), UNKNOWN, ids=str)
def test_schema_rejects_invalid_values(values: Values, named: str) -> None:
    with pytest.raises(helm_python.HelmError) as refused:
        render(values)
    assert named in str(refused.value)


def test_secret_files_are_mounted_where_needed() -> None:
    files: Values = {"secretFiles": ["clients"]}
    single = merged(CLIENT_CA, {"storage": files})
    for values, pods in ((single, 1), (merged(CLUSTER, single, {"proxy": files}), 2)):
        specs = [spec for kind, spec in render(values).pod_specs() if kind != "Pod"]
        mounts = [mount["mountPath"] for spec in specs for mount in container(spec)["volumeMounts"]]
        assert mounts.count("/etc/facteur/secrets/clients") == pods


@pytest.mark.parametrize(("values", "fix"), UNSAFE, ids=str)
def test_unsafe_values_are_rejected_with_a_fix(values: Values, fix: str) -> None:
    with pytest.raises(helm_python.HelmError) as refused:
        render(values)
    message = str(refused.value)
    assert fix in message
    assert "\n" not in message.strip()
