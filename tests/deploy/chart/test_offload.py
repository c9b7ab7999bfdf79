"""Offloading of old mail to a volume or a bucket."""

from __future__ import annotations

import helm_python
import pytest

from .manual import examples
from .rendering import CLUSTER, SINGLE, Manifests, Object, Values, container, merged, render, variables

BACKUP: Values = {"storage": {"backupClaim": "backups"}}
CLAIM: Values = {"storage": {"offloadClaim": "old-mail"}}


def bucket(**options: str) -> Values:
    """Values that offload to S3."""
    return {"settings": {"offload": {"destination": "s3://old-mail", **options}}}


def storage_pod(manifests: Manifests) -> Object:
    """The spec of a storage pod."""
    return manifests.one("StatefulSet")["spec"]["template"]["spec"]


@pytest.mark.parametrize("values", [SINGLE, merged(CLUSTER, BACKUP), {"storage": {"offloadClaim": None}}], ids=str)
def test_offloading_is_off_by_default(values: Values) -> None:
    assert "offload" not in str(render(values).objects).lower()


@pytest.mark.parametrize("base", [SINGLE, CLUSTER], ids=str)
def test_claim_is_mounted_at_the_destination(base: Values) -> None:
    manifests = render(merged(base, BACKUP, CLAIM))
    spec = storage_pod(manifests)
    claims = {each["name"]: each.get("persistentVolumeClaim") for each in spec["volumes"]}
    assert (claims["backup"], claims["offload"]) == ({"claimName": "backups"}, {"claimName": "old-mail"})
    mount = {"name": "offload", "mountPath": variables(spec)["FACTEUR_OFFLOAD__DESTINATION"]}
    assert mount in container(spec)["volumeMounts"]
    assert "offload" not in str([each for each in manifests.objects if each["kind"] != "StatefulSet"]).lower()


def test_settings_keep_their_names() -> None:
    options = {"after": "30d", "cache_bytes": "1GiB", "s3_ca_file": "/etc/facteur/secrets/s3/ca.pem"}
    env = variables(storage_pod(render(merged(BACKUP, bucket(**options), {"storage": {"secretFiles": ["s3"]}}))))
    assert options.items() <= {name.removeprefix("FACTEUR_OFFLOAD__").lower(): env[name] for name in env}.items()


@pytest.mark.parametrize(("endpoint", "port"), [("", 443), ("http://seaweedfs:8333", 8333)])
def test_storage_nodes_reach_only_the_bucket(endpoint: str, port: int) -> None:
    plain, manifests = render(merged(CLUSTER, BACKUP)), render(merged(CLUSTER, BACKUP, bucket(s3_endpoint=endpoint)))
    (policy,) = [each["spec"] for each in manifests.of_kind("NetworkPolicy") if each not in plain.objects]
    assert policy["egress"] == [{"ports": [{"port": port, "protocol": "TCP"}]}]
    assert policy["podSelector"] == plain.one("StatefulSet")["spec"]["selector"]


def test_each_destination_reaches_its_own_credentials() -> None:
    backup: Values = {"settings": {"backup": {"destination": "s3://backups", "s3_credentials": "web-identity"}}}
    offload = bucket(s3_credentials="web-identity", s3_credentials_endpoint="https://sts.example.org:8443")
    manifests = render(merged(backup, offload))
    for name, port in (("-backup-credentials", 443), ("-offload-credentials", 8443)):
        assert manifests.one("NetworkPolicy", name)["spec"]["egress"] == [
            {"ports": [{"port": port, "protocol": "TCP"}]}
        ]


REFUSED: list[tuple[Values, str]] = [
    (CLAIM, "storage.offloadClaim: nothing is offloaded without a backup: set storage.backupClaim"),
    (bucket(), "settings.offload.destination: nothing is offloaded without a backup"),
    (merged(BACKUP, CLAIM, {"settings": {"backup": {"destination": ""}}}), "without a backup"),
    (merged(BACKUP, {"storage": {"offloadClaim": "backups"}}), "use another claim than storage.backupClaim"),
    (merged(BACKUP, bucket(s3_secret_file="/etc/facteur/secrets/s3/key")), "add the Secret s3"),
    (merged(BACKUP, bucket(after="3 months")), "/settings/offload/after"),
    ({"storage": {"extraVolumes": [{"name": "offload"}]}}, "the chart uses the name offload"),
]


@pytest.mark.parametrize(("values", "fix"), REFUSED, ids=str)
def test_unsafe_values_are_rejected_with_a_fix(values: Values, fix: str) -> None:
    with pytest.raises(helm_python.HelmError, match=fix):
        render(values)


def test_documented_values_extend_those_of_backups() -> None:
    (offload,) = examples("Offloading old mail")
    for backup in examples("Backups"):
        env = variables(storage_pod(render(merged(CLUSTER, backup, offload))))
        assert env["FACTEUR_OFFLOAD__DESTINATION"].startswith("s3://")
        assert "FACTEUR_BACKUP__DESTINATION" in env
