"""The webhook's settings and signing secret."""

from __future__ import annotations

import helm_python
import pytest

from .manual import examples
from .rendering import CLUSTER, SINGLE, Values, container, merged, render, variables
from .test_customisation import storage_spec

SECRET_FILE = "/etc/facteur/secrets/webhook/secret"


def webhook(**options: object) -> Values:
    """Values with a receiver and its Secret."""
    settings = {"url": "https://push.example.org/mail", "secret_file": SECRET_FILE, **options}
    return {"settings": {"webhook": settings}, "storage": {"secretFiles": ["webhook"]}}


@pytest.mark.parametrize("base", [SINGLE, CLUSTER], ids=str)
def test_webhook_is_off_by_default(base: Values) -> None:
    assert "webhook" not in str(render(base).objects).lower()


@pytest.mark.parametrize("base", [SINGLE, CLUSTER], ids=str)
def test_documented_secret_is_mounted_so_that_it_rotates(base: Values) -> None:
    """The kubelet updates a Secret's files, unless they are mounted with `subPath`."""
    (values,) = examples("Webhooks")
    spec = storage_spec(merged(base, values))
    (volume,) = [each["name"] for each in spec["volumes"] if each.get("secret", {}).get("secretName") == "webhook"]
    directory = variables(spec)["FACTEUR_WEBHOOK__SECRET_FILE"].removesuffix("/secret")
    assert {"name": volume, "mountPath": directory, "readOnly": True} in container(spec)["volumeMounts"]


def test_proxies_do_not_mount_the_secret() -> None:
    spec = render(merged(CLUSTER, webhook())).one("Deployment")["spec"]["template"]["spec"]
    assert "webhook" not in str(spec["volumes"])


def test_settings_keep_their_names() -> None:
    ca_file = "/etc/facteur/secrets/webhook/ca.pem"
    env = variables(storage_spec(webhook(events=["MessageNew", "MessageRead"], include_headers=True, ca_file=ca_file)))
    assert {name.removeprefix("FACTEUR_WEBHOOK__"): env[name] for name in env if "WEBHOOK" in name} == {
        "URL": "https://push.example.org/mail",
        "SECRET_FILE": SECRET_FILE,
        "EVENTS": "MessageNew,MessageRead",
        "INCLUDE_HEADERS": "true",
        "CA_FILE": ca_file,
    }


@pytest.mark.parametrize("url", ["", "http://127.0.0.1:8080/", "http://localhost/mail", "http://[::1]:8080"])
def test_loopback_or_no_receiver_needs_no_tls(url: str) -> None:
    assert variables(storage_spec(webhook(url=url)))["FACTEUR_WEBHOOK__URL"] == url


REFUSED: list[tuple[Values, str]] = [
    (webhook(url="http://push.mail.svc:8080/"), "settings.webhook.url: .* https://"),
    (webhook(url="http://localhost.example.org/"), "settings.webhook.url: .* https://"),
    (webhook(url="push.example.org"), "settings.webhook.url: .* https://"),
    (webhook(secret_file=""), "settings.webhook.secret_file: storage nodes would not start"),
    (webhook(secret_file="/etc/facteur/secrets/other/secret"), "add the Secret other"),
    (webhook(ca_file="/etc/facteur/secrets/ca/ca.pem"), "add the Secret ca"),
    (webhook(includeHeaders=True), "includeHeaders"),
]


@pytest.mark.parametrize(("values", "fix"), REFUSED, ids=str)
def test_unusable_values_are_rejected_with_a_fix(values: Values, fix: str) -> None:
    with pytest.raises(helm_python.HelmError, match=fix):
        render(values)
