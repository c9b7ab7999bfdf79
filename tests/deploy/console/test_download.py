"""A user downloads their mail through the manual's reverse proxy, and an operator exports the same archive."""

import json
import subprocess
import zipfile
from pathlib import Path

import pytest
import requests

from .server import PASSWORD, Server
from .visitor import Visitor

LOGIN = PASSWORD.encode()


def extract(archive: Path) -> dict[str, bytes]:
    """Unpacks and verifies an archive as its reader would, and returns the messages by their paths."""
    directory = archive.with_suffix("")
    subprocess.run(["unzip", "-q", archive, "-d", directory], check=True, env={"LC_ALL": "C.UTF-8", "PATH": "/usr/bin"})
    subprocess.run(["sha256sum", "--check", "--strict", "--quiet", "SHA256SUMS"], cwd=directory, check=True)
    with zipfile.ZipFile(archive) as opened:
        assert opened.testzip() is None and opened.namelist()[-1] == "SHA256SUMS"
        listed = [message["file"] for message in json.loads(opened.read("account.json"))["messages"]]
        assert sorted(listed) == sorted(name for name in opened.namelist() if name.endswith(".eml"))
        return {name: (directory / name).read_bytes() for name in listed}


def ask(server: Server, address: str) -> requests.Response:
    """Asks for the token of a download with the password."""
    url = f"{server.origin}/v1/me/archive/token"
    return requests.post(url, auth=(address.encode(), LOGIN), verify=server.trusted, timeout=60)


def download(server: Server, token: str) -> requests.Response:
    """Posts a token, and reads only the head of the response."""
    url = f"{server.origin}/v1/me/archive"
    return requests.post(url, data={"token": token}, verify=server.trusted, timeout=60, stream=True)


def test_user_downloads_what_an_operator_exports(
    visitor: Visitor, server: Server, proxy: str, anna: str, tmp_path: Path
) -> None:
    server.lose_message(anna, "regretted")
    large = b"Subject: =?utf-8?q?=C3=89t=C3=A9?=: photos?\r\n\r\n" + b"a line of a large message\r\n" * 50_000
    with server.imap(anna) as imap:
        imap.create("Re&AOc-us")
        imap.append("Re&AOc-us", r"(\Seen)", '"09-Sep-2001 01:46:40 +0000"', large)
    visitor.origin = f"https://{proxy}"
    visitor.log_in_user(anna)
    visitor.task("Download my mail")
    with visitor.page.expect_download() as started:
        visitor.press("Download")
    started.value.save_as(tmp_path / "own.zip")
    visitor.sees("All your mail in one ZIP file")

    own = extract(tmp_path / "own.zip")
    notice, photos = sorted(own)
    assert "Your mail is being downloaded" in notice
    assert (photos, own[photos]) == ("Mail/Reçus/2001-09-09 Été_ photos_ (1).eml", large)
    assert (tmp_path / "own" / photos).stat().st_mtime == 1_000_000_000
    visitor.task("Where did my mail go?")
    visitor.sees("download of all mail started")

    command = [server.program, "export", anna, "--data-dir", server.directory, "--to"]
    (tmp_path / "piped.zip").write_bytes(subprocess.check_output([*command, "zip:-"]))
    assert extract(tmp_path / "piped.zip") == own
    saved = tmp_path / "saved.zip"
    saved.write_text("precious")
    assert subprocess.run([*command, f"zip:{saved}"], check=False).returncode != 0
    assert saved.read_text() == "precious"


def test_token_of_a_download_and_a_ticket_do_not_replace_each_other(server: Server, anna: str) -> None:
    path = "/me/archive/token"
    staff_ticket = server.call("POST", "/ticket")["ticket"]
    url = f"{server.origin}/v1/me/ticket"
    ticket = requests.post(url, auth=(anna.encode(), LOGIN), verify=server.trusted, timeout=60).json()["ticket"]
    token = server.with_ticket(ticket, "POST", path).json()["token"]
    refused = [
        server.request(server.site_token, "POST", path),
        server.with_ticket(staff_ticket, "POST", path),
        server.with_ticket(token, "POST", path),
        server.with_ticket(token, "GET", "/me"),
        server.with_ticket(token, "GET", "/whoami"),
        *(download(server, other) for other in (ticket, staff_ticket, server.site_token, "")),
    ]
    server.call("DELETE", f"/accounts/{anna}/sessions")
    refused += [server.with_ticket(ticket, "POST", path), download(server, token)]
    assert [response.status_code for response in refused] == [401] * len(refused)
    assert server.messages(anna) == 0


def test_suspension_breaks_a_download_off(server: Server, anna: str) -> None:
    with server.imap(anna) as imap:
        imap.append("INBOX", "", "", b"Subject: large\r\n\r\n" + b"a line of a large message\r\n" * 20_000)
        imap.select()
        for _ in range(6):
            imap.copy("1:*", "INBOX")
    with download(server, ask(server, anna).json()["token"]) as response:
        assert (response.status_code, response.headers["x-accel-buffering"]) == (200, "no")
        assert ask(server, anna).json()["reason"] == "download_running"
        server.call("POST", f"/accounts/{anna}/suspend")
        with pytest.raises(requests.exceptions.ChunkedEncodingError):
            for _ in response.iter_content(1 << 16):
                pass
