"""Properties that the manifests must have in every release. Each prevents a known deployment failure."""

from __future__ import annotations

import json
import re
import shutil
from functools import cache
from pathlib import Path

import helm_python
import kubernetes_validate
import pytest
import yaml

from .rendering import (
    CHART,
    CLUSTER,
    SECOND_SITE,
    SINGLE,
    Manifests,
    Object,
    Values,
    container,
    merged,
    render,
    texts,
    variables,
)
from .volumes import Secrets, files_of

ISSUER: Values = {"tls": {"clusterIssuer": {"name": "facteur-ca"}}}
MONITORING: Values = {"monitoring": {part: {"enabled": True} for part in ("serviceMonitor", "rules", "dashboards")}}
EVERYTHING: Values = {
    "hostName": "mail.example.org",
    "sieveScripts": {
        "before/10-spam.sieve": "keep;\n",
        "domains/example.org/after/x.sieve": '# "x"\r\nkeep;',
        "imap/Lists/rust.sieve": "keep;",
    },
    "image": {"digest": "sha256:" + "0" * 64, "pullSecrets": ["registry"]},
    "storage": {
        "replicas": 5,
        "storageClass": "fast",
        "nodeSelector": {"disk": "nvme"},
        "tolerations": [{"key": "mail", "operator": "Exists"}],
        "priorityClassName": "high",
        "podAnnotations": {"a": "b"},
    },
    "proxy": {"autoscaling": {"enabled": True}},
    "tls": {"mailIssuer": {"name": "letsencrypt"}},
    "settings": {
        "limits": {"view_messages_max": 8388608},
        "imap": {"hide_capabilities": ["QRESYNC", "MOVE"]},
        "submission": {"smarthost": "smtp.example.org:587"},
        "rspamd": {"url": "http://rspamd:11334/"},
        "passthrough": {"servers": ["imap.old.example.org"], "mail_port": 25},
        "backup": {"destination": "s3://mail/backup", "s3_endpoint": "https://minio.example.org:9000/"},
    },
    "service": {
        "pop3": True,
        "managesieve": True,
        "autoconfig": True,
        "mta": True,
        "loadBalancerClass": "metallb",
        "loadBalancerSourceRanges": ["192.0.2.0/24"],
    },
    "jmap": {"enabled": True, "port": 8443},
    "networkPolicy": {"extraEgress": [{"ports": [{"port": 4317}]}]},
}
MATRIX: dict[str, Values] = {
    "single": SINGLE,
    "single with a certificate": {"tls": {"mailSecret": "mail-tls"}},
    "single on a port of each machine": {"service": {"type": "NodePort"}, "networkPolicy": {"enabled": False}},
    "cluster of one": {"tls": {"clusterSecret": "facteur-tls"}},
    "cluster": CLUSTER,
    "cluster for a trial": merged(CLUSTER, {"storage": {"sharedMachines": True}, "service": {"type": "ClusterIP"}}),
    "cluster with an issuer": merged(CLUSTER, ISSUER, MONITORING),
    "second site": SECOND_SITE,
    "cluster with everything": merged(CLUSTER, EVERYTHING, MONITORING),
}
VERSIONS = [f"1.{minor}" for minor in range(29, 38)]
OWN_KINDS = ("cert-manager.io/", "monitoring.coreos.com/")

# All other fields of a StatefulSet spec are immutable.
CHANGEABLE = {
    "replicas",
    "ordinals",
    "template",
    "updateStrategy",
    "minReadySeconds",
    "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy",
}


def mail_ports(values: Values) -> dict[str, int]:
    """Client ports by name."""
    ports = {"imap": 143, "imaps": 993}
    optional = {
        "pop3": {"pop3": 110, "pop3s": 995},
        "managesieve": {"managesieve": 4190},
        "autoconfig": {"autoconfig": 443},
    }
    for switch, more in optional.items():
        if values.get("service", {}).get(switch):
            ports |= more
    if "jmap" in values:
        ports["jmap"] = values["jmap"]["port"]
    return ports


def agent_ports(values: Values) -> dict[str, int]:
    """MTA ports by name."""
    ports = {"lmtp": 24}
    return ports | {"lookup": 7724, "sasl": 7725} if values.get("service", {}).get("mta") else ports


@pytest.fixture(params=MATRIX, scope="module")
def values(request: pytest.FixtureRequest) -> Values:
    """Each installation variant."""
    return MATRIX[request.param]


@pytest.fixture(scope="module")
def manifests(values: Values) -> Manifests:
    """The manifests of that variant."""
    return render(values)


def immutable(stateful_set: Object) -> Object:
    """The part of a StatefulSet that an upgrade cannot change."""
    return {key: value for key, value in stateful_set["spec"].items() if key not in CHANGEABLE}


@cache
def validate(manifest: str, version: str) -> None:
    """Validates an object against a Kubernetes version's schema. Cached, because most objects repeat."""
    kubernetes_validate.validate(json.loads(manifest), version, strict=True)


@pytest.mark.parametrize("version", VERSIONS)
def test_manifests_match_kubernetes_schema(manifests: Manifests, version: str) -> None:
    for each in manifests.objects:
        if not each["apiVersion"].startswith(OWN_KINDS):
            validate(json.dumps(each), version)


def test_lint_is_clean(values: Values) -> None:
    report = helm_python.lint(CHART, values, strict=True)
    assert not report["errors"], report
    assert all(message["severity"] < 2 for message in report["messages"]), report


def test_rendering_is_deterministic(values: Values) -> None:
    assert texts(values) == texts(values)


def test_new_version_changes_no_immutable_field(values: Values, manifests: Manifests, tmp_path: Path) -> None:
    later = tmp_path / "facteur"
    shutil.copytree(CHART, later)
    about = yaml.safe_load((later / "Chart.yaml").read_text())
    about.update(version="9.9.9", appVersion="9.9.9")
    (later / "Chart.yaml").write_text(yaml.safe_dump(about))
    after = render(values, later)
    assert immutable(after.one("StatefulSet")) == immutable(manifests.one("StatefulSet"))
    assert [each["spec"]["selector"] for each in after.of_kind("Deployment")] == [
        each["spec"]["selector"] for each in manifests.of_kind("Deployment")
    ]


def test_immutable_fields_match_first_release(request: pytest.FixtureRequest) -> None:
    """Changing this file would break upgrades from the first release."""
    fixed = yaml.safe_load((Path(__file__).parent / "fixed.yaml").read_text())
    now = {name: immutable(render(each).one("StatefulSet")) for name, each in (("one", SINGLE), ("three", CLUSTER))}
    # The API server compares the claims after it has added these defaults.
    for fields in fixed.values():
        [claim] = fields["volumeClaimTemplates"]
        claim |= {"apiVersion": "v1", "kind": "PersistentVolumeClaim"}
        claim["spec"]["volumeMode"] = "Filesystem"
    assert now == fixed


def test_storage_nodes_start_in_parallel_and_discover_each_other(manifests: Manifests) -> None:
    spec = manifests.one("StatefulSet")["spec"]
    assert spec["podManagementPolicy"] == "Parallel"
    headless = manifests.one("Service", spec["serviceName"])
    assert headless["spec"]["clusterIP"] == "None"
    early = [each for each in manifests.of_kind("Service") if each["spec"].get("publishNotReadyAddresses")]
    assert early == [headless]


def test_selectors_and_claims_contain_no_version(manifests: Manifests) -> None:
    spec = manifests.one("StatefulSet")["spec"]
    fixed = [spec["selector"], spec["volumeClaimTemplates"]]
    fixed += [each["spec"]["selector"] for each in manifests.of_kind("Deployment") + manifests.of_kind("Service")]
    assert not re.search(r"helm\.sh/chart|/version|managed-by", str(fixed))


def test_volumes_are_retained(manifests: Manifests) -> None:
    policy = manifests.one("StatefulSet")["spec"]["persistentVolumeClaimRetentionPolicy"]
    assert policy == {"whenDeleted": "Retain", "whenScaled": "Retain"}


def test_grace_period_covers_shutdown(manifests: Manifests) -> None:
    for kind, spec in manifests.pod_specs():
        if kind != "Pod":
            delay, timeout = (
                int(variables(spec)[f"FACTEUR_SERVER__SHUTDOWN_{part}"].removesuffix("s"))
                for part in ("DELAY", "TIMEOUT")
            )
            assert spec["terminationGracePeriodSeconds"] >= delay + 2 * timeout + 30


def test_quorum_loss_does_not_fail_liveness(manifests: Manifests) -> None:
    for kind, spec in manifests.pod_specs():
        if kind != "Pod":
            only = container(spec)
            assert only["readinessProbe"]["httpGet"]["path"] == "/readyz"
            assert only["livenessProbe"]["httpGet"]["path"] == "/livez"
            assert only.get("startupProbe", {}).get("httpGet", {}).get("path") != "/readyz"


def test_termination_message_falls_back_to_logs(manifests: Manifests) -> None:
    """With an invalid setting, Helm reports only a timeout."""
    for kind, spec in manifests.pod_specs():
        assert kind == "Pod" or container(spec)["terminationMessagePolicy"] == "FallbackToLogsOnError"


def test_disruption_budgets_allow_node_drain(manifests: Manifests) -> None:
    budgets = manifests.of_kind("PodDisruptionBudget")
    assert [each["spec"]["maxUnavailable"] for each in budgets] == [1] * len(budgets)
    of_storage = manifests.one("PodDisruptionBudget", "-storage")["spec"]
    assert "unhealthyPodEvictionPolicy" not in of_storage


def test_storage_has_no_cpu_limit(manifests: Manifests) -> None:
    resources = container(manifests.one("StatefulSet")["spec"]["template"]["spec"])["resources"]
    assert "cpu" not in resources["limits"]
    assert resources["limits"]["memory"] == resources["requests"]["memory"]


def test_pods_meet_restricted_security_standard(manifests: Manifests) -> None:
    for _, spec in manifests.pod_specs():
        pod, only = spec["securityContext"], container(spec)
        assert pod["runAsNonRoot"] and pod["runAsUser"] > 0
        assert pod["seccompProfile"] == {"type": "RuntimeDefault"}
        assert pod["fsGroupChangePolicy"] == "OnRootMismatch"
        own = only["securityContext"]
        assert own == {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        }
        assert all(port["containerPort"] > 1023 for port in only.get("ports", []))
        assert spec["automountServiceAccountToken"] is False
        assert not any("hostPath" in volume for volume in spec.get("volumes", []))


def test_service_links_are_disabled(manifests: Manifests) -> None:
    """A release called `facteur` would get `FACTEUR_PORT` and the like."""
    assert all(spec["enableServiceLinks"] is False for _, spec in manifests.pod_specs())


def test_renewed_certificates_reach_running_pods(manifests: Manifests) -> None:
    """A `subPath` mount is never updated, and a checksum annotation would restart the pods."""
    for _, spec in manifests.pod_specs():
        assert all("subPath" not in mount for mount in container(spec).get("volumeMounts", []))
    assert "checksum/" not in str(manifests.objects)


def test_client_service_preserves_source_addresses(manifests: Manifests, values: Values) -> None:
    spec = manifests.one("Service", "-facteur")["spec"]
    if values.get("service", {}).get("type") != "ClusterIP":
        assert spec["externalTrafficPolicy"] == "Local"
    assert {port["name"]: port["port"] for port in spec["ports"]} == mail_ports(values)
    assert {port["appProtocol"] for port in spec["ports"]} == {"tcp"}


def test_mta_has_a_separate_service(manifests: Manifests, values: Values) -> None:
    ports = manifests.one("Service", "-lmtp")["spec"]["ports"]
    assert {port["name"]: port["port"] for port in ports} == agent_ports(values)


def test_service_ports_match_pod_ports(manifests: Manifests) -> None:
    pods = [each["spec"]["template"] for each in manifests.of_kind("StatefulSet") + manifests.of_kind("Deployment")]
    for service in manifests.of_kind("Service"):
        wanted = service["spec"]["selector"].items()
        chosen = [pod for pod in pods if wanted <= pod["metadata"]["labels"].items()]
        assert chosen, service["metadata"]["name"]
        for port in service["spec"]["ports"]:
            for pod in chosen:
                known = container(pod["spec"])["ports"]
                target = port.get("targetPort", port["port"])
                is_there = any(target in (each["name"], each["containerPort"]) for each in known)
                assert is_there or (port["name"] == "rpc" and len(pods) == 1), (service["metadata"]["name"], port)


def test_network_policies_allow_required_traffic(manifests: Manifests, values: Values) -> None:
    policies = manifests.of_kind("NetworkPolicy")
    if not values.get("networkPolicy", {}).get("enabled", True):
        assert not policies
        return
    mail = manifests.one("NetworkPolicy", "-mail")["spec"]["ingress"]
    assert mail[0] == {"ports": [{"port": name, "protocol": "TCP"} for name in mail_ports(values)]}
    assert mail[1]["ports"] == [{"port": name, "protocol": "TCP"} for name in agent_ports(values)] and mail[1]["from"]
    egress = manifests.one("NetworkPolicy", "-facteur")["spec"]["egress"]
    assert egress[0] == {"ports": [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]}
    assert egress[1]["ports"] == [{"port": 7700, "protocol": "TCP"}]
    if "submission" in values.get("settings", {}):
        for name, port in (("-smarthost", 587), ("-rspamd", 11334), ("-backup", 9000)):
            policy = manifests.one("NetworkPolicy", name)["spec"]
            assert policy["egress"] == [{"ports": [{"port": port, "protocol": "TCP"}]}]
            assert policy["podSelector"]["matchLabels"]["app.kubernetes.io/component"] == "storage"
        (rule,) = manifests.one("NetworkPolicy", "-forwarding")["spec"]["egress"]
        assert rule == {"ports": [{"port": port, "protocol": "TCP"} for port in (993, 995, 4190, 25)]}
    if "clusterSecret" in values.get("tls", {}):
        (rule,) = manifests.one("NetworkPolicy", "-storage")["spec"]["ingress"]
        assert rule["ports"] == [{"port": "rpc", "protocol": "TCP"}] and rule["from"]


def test_scaling_up_restarts_no_pod() -> None:
    """New nodes join through seeds. Listing all nodes in the settings would restart the running ones."""

    def template(replicas: int) -> Object:
        grown = merged(CLUSTER, ISSUER, {"storage": {"replicas": replicas}})
        return render(grown).one("StatefulSet")["spec"]["template"]

    assert template(3) == template(5) == template(9)


def test_grown_cluster_does_not_bootstrap_again() -> None:
    values = merged(CLUSTER, {"storage": {"initialNodes": 1}})
    told = variables(render(values).one("StatefulSet")["spec"]["template"]["spec"])
    assert "FACTEUR_CLUSTER__NODES" not in told
    assert told["FACTEUR_CLUSTER__SEEDS"] == "mail-facteur-nodes:7700"


def test_new_cluster_replaces_lost_volumes_unless_told_otherwise() -> None:
    for settings, expected in [({}, "true"), ({"cluster": {"replace_lost_volume": False}}, "false")]:
        pod = render(merged(CLUSTER, {"settings": settings})).one("StatefulSet")["spec"]["template"]["spec"]
        assert variables(pod)["FACTEUR_CLUSTER__REPLACE_LOST_VOLUME"] == expected


def test_proxies_mount_no_storage_keys() -> None:
    for values in (CLUSTER, merged(CLUSTER, ISSUER)):
        volumes = render(values).one("Deployment")["spec"]["template"]["spec"]["volumes"]
        assert not re.search(r"node-\d|cluster\.secret|ca\.key", str(volumes))


def test_settings_become_variables() -> None:
    told = variables(render(merged(CLUSTER, EVERYTHING)).one("Deployment")["spec"]["template"]["spec"])
    assert told["FACTEUR_LIMITS__VIEW_MESSAGES_MAX"] == "8388608"
    assert told["FACTEUR_IMAP__HIDE_CAPABILITIES"] == "QRESYNC,MOVE"


def test_sieve_scripts_are_mounted_in_scripts_dir() -> None:
    made = render(merged(SINGLE, EVERYTHING, {"storage": {"replicas": 1}, "tls": {"mailIssuer": {"name": ""}}}))
    spec = made.one("StatefulSet")["spec"]["template"]["spec"]
    (volume,) = [each for each in spec["volumes"] if each["name"] == "sieve"]
    (mount,) = [each for each in container(spec)["volumeMounts"] if each["name"] == "sieve"]
    scripts = made.one("ConfigMap", volume["configMap"]["name"])["data"]
    shown = {item["path"]: scripts[item["key"]] for item in volume["configMap"]["items"]}
    assert (mount["mountPath"], shown) == ("/etc/facteur/sieve", EVERYTHING["sieveScripts"])


def test_backups_go_to_the_claim_or_to_a_bucket() -> None:
    claim: Values = {"storage": {"backupClaim": "backups"}}
    for values in (claim, merged(CLUSTER, claim)):
        spec = render(values).one("StatefulSet")["spec"]["template"]["spec"]
        assert {"name": "backup", "persistentVolumeClaim": {"claimName": "backups"}} in spec["volumes"]
        (mount,) = [each for each in container(spec)["volumeMounts"] if each["name"] == "backup"]
        assert variables(spec)["FACTEUR_BACKUP__DESTINATION"].startswith(mount["mountPath"])
    for endpoint, port in (("", 443), ("http://minio", 80)):
        bucket: Values = {"settings": {"backup": {"destination": "s3://mail", "s3_endpoint": endpoint}}}
        assert render(bucket).one("NetworkPolicy", "-backup")["spec"]["egress"] == [
            {"ports": [{"port": port, "protocol": "TCP"}]}
        ]


def test_a_metadata_address_is_reachable_only_when_the_settings_select_it() -> None:
    def rendered(**options: str) -> Manifests:
        return render({"settings": {"backup": {"destination": "s3://mail", **options}}})

    def egress(**options: str) -> object:
        return rendered(**options).one("NetworkPolicy", "-backup-credentials")["spec"]["egress"]

    assert not [each for each in rendered().of_kind("NetworkPolicy") if "169.254" in str(each)]
    assert egress(s3_credentials="web-identity") == [{"ports": [{"port": 443, "protocol": "TCP"}]}]
    assert "169.254.170.23/32" in str(egress(s3_credentials="pod-identity"))
    metadata = [{"ports": [{"port": 80, "protocol": "TCP"}], "to": [{"ipBlock": {"cidr": "169.254.169.254/32"}}]}]
    assert egress(s3_credentials="instance-role") == metadata
    own = egress(s3_credentials="web-identity", s3_credentials_endpoint="https://sts.example.org:8443/sts")
    assert own == [{"ports": [{"port": 8443, "protocol": "TCP"}]}]


def test_storage_nodes_get_a_service_account_on_request() -> None:
    def account_of(manifests: Manifests) -> object:
        return manifests.one("StatefulSet")["spec"]["template"]["spec"].get("serviceAccountName")

    assert account_of(render(SINGLE)) is None
    assert account_of(render({"storage": {"serviceAccount": {"name": "own"}}})) == "own"
    role = {"eks.amazonaws.com/role-arn": "arn:aws:iam::123456789012:role/backup"}
    manifests = render({"storage": {"serviceAccount": {"create": True, "annotations": role}}})
    created = manifests.one("ServiceAccount")["metadata"]
    assert (created["name"], created["annotations"]) == (account_of(manifests), role)


def test_pods_derive_their_memory_budget_unless_it_is_set() -> None:
    def budget(values: Values, kind: str) -> str | None:
        told = variables(render(values).one(kind)["spec"]["template"]["spec"])
        assert "FACTEUR_LIMITS__BUFFERED_BYTES_MAX" not in told
        return told.get("FACTEUR_SERVER__MEMORY_BUDGET_BYTES")

    budgets: Values = {"storage": {"memoryBudget": "768MiB"}, "proxy": {"memoryBudget": "3GiB"}}
    pods = [(SINGLE, "StatefulSet"), (CLUSTER, "StatefulSet"), (CLUSTER, "Deployment")]
    assert [budget(values, kind) for values, kind in pods] == [None] * 3
    assert [budget(merged(values, budgets), kind) for values, kind in pods] == ["768MiB", "768MiB", "3GiB"]


@pytest.mark.parametrize("base", [SINGLE, CLUSTER], ids=["single", "cluster"])
def test_storage_nodes_use_fjall_unless_another_engine_is_set(base: Values) -> None:
    def engine(values: Values) -> str:
        spec = render(merged(base, values)).one("StatefulSet")["spec"]["template"]["spec"]
        return variables(spec)["FACTEUR_STORAGE__ENGINE"]

    assert engine({}) == "fjall"
    assert engine({"storage": {"engine": "sled"}}) == "sled"
    assert engine({"settings": {"storage": {"engine": "sled"}}}) == "sled"


def test_certificate_paths_do_not_depend_on_issuer() -> None:
    pair = {"tls.crt": b"", "tls.key": b""}
    issued = {f"mail-facteur-{name}-tls": {**pair, "ca.crt": b""} for name in ("node-1", "node-3", "proxy", "lmtp")}
    names = [
        f"{role}.{ending}"
        for role in ("storage-node-1", "storage-node-3", "proxy-proxy", "lmtp-proxy", "server")
        for ending in ("pem", "key")
    ]
    printed = {"facteur-tls": dict.fromkeys([*names, "ca.pem", "cluster.secret"], b"")}

    def seen(values: Values, kind: str, secrets: dict[str, dict[str, bytes]]) -> set[str]:
        volumes = render(values).one(kind)["spec"]["template"]["spec"]["volumes"]
        (tls,) = [volume for volume in volumes if volume["name"] == "tls"]
        return set(files_of(tls, Secrets(secrets)))

    with_issuer = merged(CLUSTER, ISSUER)
    issued["facteur-tls"] = {"cluster.secret": b""}
    storage = {"ca.pem", "cluster.secret", *(name for name in names if name.startswith("storage"))}
    assert seen(CLUSTER, "StatefulSet", printed) == storage == seen(with_issuer, "StatefulSet", issued)
    proxies = seen(CLUSTER, "Deployment", printed)
    assert proxies - {"server.pem", "server.key"} == seen(with_issuer, "Deployment", issued)
    assert proxies == {"ca.pem", "server.pem", "server.key"} | {
        f"{role}-mail-facteur.{ending}" for role in ("proxy", "lmtp") for ending in ("pem", "key")
    }


def test_autoscaler_owns_replica_count() -> None:
    deployment = render(merged(CLUSTER, EVERYTHING)).one("Deployment")
    assert "replicas" not in deployment["spec"]


def test_each_pod_is_scraped_at_one_address() -> None:
    assert render(CLUSTER).one("Service", "-metrics")["spec"]["ipFamilyPolicy"] == "SingleStack"


def test_dashboards_leave_room_in_the_annotation_of_kubectl_apply() -> None:
    maps = render(merged(CLUSTER, MONITORING)).of_kind("ConfigMap")
    files = list((CHART / "files/dashboards").glob("*.json"))
    assert files
    for file in files:
        (found,) = (each for each in maps if file.name in each.get("data", {}))
        assert json.loads(found["data"][file.name]) == json.loads(file.read_text())
        assert len(json.dumps(found, separators=(",", ":"))) < 256 * 1024 * 2 // 3, file.name


def test_cert_manager_issues_required_identities() -> None:
    certificates = render(merged(CLUSTER, ISSUER)).of_kind("Certificate")
    identities = {uri for each in certificates for uri in each["spec"].get("uris", [])}
    nodes = {f"facteur://storage/node-{number}" for number in (1, 2, 3)}
    assert identities == nodes | {"facteur://proxy/proxy", "facteur://lmtp/proxy"}
    for each in certificates:
        if "uris" in each["spec"]:
            assert {"server auth", "client auth"} <= set(each["spec"]["usages"])


def test_monitoring_objects_are_rendered_when_enabled(tmp_path: Path) -> None:
    """They are rendered without checking for the CRDs, which `helm template` cannot do."""
    chart = tmp_path / "facteur"
    shutil.copytree(CHART, chart)
    for path, text in (
        ("rules/facteur.rules.yaml", "groups: []\n"),
        ("dashboards/facteur-some.json", '{"a": "{{b}}"}'),
    ):
        (chart / "files" / path).parent.mkdir(parents=True, exist_ok=True)
        (chart / "files" / path).write_text(text)
    made = render(MONITORING, chart)
    monitor = made.one("ServiceMonitor")["spec"]
    metrics = made.one("Service", "-metrics")
    assert monitor["selector"]["matchLabels"].items() <= metrics["metadata"]["labels"].items()
    assert monitor["endpoints"][0]["port"] == metrics["spec"]["ports"][0]["name"]
    assert made.one("PrometheusRule", "-rules")["spec"] == {"groups": []}
    dashboard = made.one("ConfigMap", "-some")
    assert dashboard["metadata"]["labels"]["grafana_dashboard"] == "1"
    assert dashboard["data"] == {"facteur-some.json": '{"a":"{{b}}"}'}
    assert [each["metadata"]["name"] for each in render(SINGLE, chart).of_kind("ConfigMap")] == ["mail-facteur-stopped"]


def test_works_as_subchart(tmp_path: Path, version: str) -> None:
    """Helm passes `global` to every subchart, and `enabled` is the usual name of a dependency condition."""
    (tmp_path / "charts").mkdir()
    shutil.copytree(CHART, tmp_path / "charts/facteur")
    dependency = {"name": "facteur", "version": version, "condition": "facteur.enabled"}
    about = {"apiVersion": "v2", "name": "office", "version": "1.0.0", "dependencies": [dependency]}
    (tmp_path / "Chart.yaml").write_text(yaml.safe_dump(about))
    values = {"global": {"imageRegistry": "example.org"}, "facteur": merged({"enabled": True}, CLUSTER)}
    assert render(values, tmp_path).one("StatefulSet")["spec"]["replicas"] == 3


def test_chart_can_be_packaged(tmp_path: Path) -> None:
    archive = helm_python.package(CHART, destination=tmp_path)
    assert render(SINGLE, Path(archive)).one("StatefulSet")
